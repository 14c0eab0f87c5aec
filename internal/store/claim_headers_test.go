package store

import (
	"encoding/json"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
)

func TestDecodeHeaders(t *testing.T) {
	for text, want := range map[string]map[string]string{
		``:                             nil,
		`null`:                         nil,
		`{}`:                           nil,
		`[1]`:                          nil,
		`{"a": "b"}`:                   {"a": "b"},
		` { "a" :"b" , "c":"{d: 1}"} `: {"a": "b", "c": "{d: 1}"},
		`{"a": "say \"b\"", "c": ""}`:  {"a": `say "b"`, "c": ""},
		`{`:                            nil,
		`{"a": 1, "c": ["d", "e"]}`:    {"a": "1", "c": `["d","e"]`},
		`{"a": "b", "c": null}`:        {"a": "b", "c": "null"},
		`{"a": 1541815603606036481}`:   {"a": "1541815603606036481"},
		`{"a": 77.00, "b": 1e3}`:       {"a": "77", "b": "1000"},
		`{"a": 1} x`:                   nil,
		`{"a": "b" "c": "d"}`:          nil,
	} {
		require.Equal(t, want, decodeHeaders(text), text)
	}
}

// The short way accepts only what encoding/json decodes to the same headers.
func FuzzDecodePlainHeaders(f *testing.F) {
	for _, text := range []string{`{"a": "b"}`, `{"a":"b","c":"d"}`, `{"a" "b"}`, `{"a": 1}`, `""""`} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var want map[string]string
		headers := decodePlainHeaders(text)
		if headers != nil && utf8.ValidString(text) && json.Unmarshal([]byte(text), &want) == nil {
			require.Equal(t, want, headers)
		}
	})
}

func BenchmarkDecodeHeaders(b *testing.B) {
	text := `{"traceparent": "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"}`
	b.ReportAllocs()
	for range b.N {
		decodeHeaders(text)
	}
}
