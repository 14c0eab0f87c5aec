package contender

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// PayloadSize is the size of every payload in bytes.
const PayloadSize = 200

// template is the number of the message that Background copies. No ledger contains it.
const template = -1

// noNumber is the result of [Number] for a payload without a number.
const noNumber = -2

var padding = strings.Repeat("abcdefghij ", PayloadSize/11+1)

// Payload returns message n as JSON.
func Payload(n int) []byte {
	head := fmt.Sprintf(`{"n":%d,"note":"`, n)
	return []byte(head + padding[:PayloadSize-len(head)-2] + `"}`)
}

// providerID returns an id such as a provider gives to a message: 32 random hexadecimal digits.
// Random ids cost an index more than ascending ones.
func providerID() string {
	var bits [16]byte
	binary.LittleEndian.PutUint64(bits[:], rand.Uint64())
	binary.LittleEndian.PutUint64(bits[8:], rand.Uint64())
	var digits [2 * len(bits)]byte
	hex.Encode(digits[:], bits[:])
	return string(digits[:])
}

var numberKey = []byte(`"n":`)

// Number returns the number in a payload. It does not decode the JSON, because the cost of a
// decoder would hide the differences between contenders. It allows the space that jsonb adds after
// the colon.
func Number(payload []byte) int {
	i := bytes.Index(payload, numberKey)
	if i < 0 {
		return noNumber
	}
	rest := bytes.TrimLeft(payload[i+len(numberKey):], " ")
	end := bytes.IndexAny(rest, ",} ")
	if end < 0 {
		return noNumber
	}
	n, err := strconv.Atoi(string(rest[:end]))
	if err != nil {
		return noNumber
	}
	return n
}

// message is a payload for contenders that marshal values themselves. It is encoded and decoded
// without changes.
type message struct{ payload json.RawMessage }

func (m message) MarshalJSON() ([]byte, error) { return m.payload, nil }

func (m *message) UnmarshalJSON(text []byte) error {
	m.payload = append(json.RawMessage(nil), text...) // the decoder reuses its buffer
	return nil
}
