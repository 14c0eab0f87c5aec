package jsoncheck

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

type (
	label       struct{ text string }
	marshaling  func() ([]byte, error)
	quotedField struct {
		S string `json:",string"`
	}
)

func (l label) MarshalText() ([]byte, error)      { return []byte(l.text), nil }
func (m marshaling) MarshalJSON() ([]byte, error) { return m() }

func TestMarshalTellsInvalidUTF8FromItsReplacement(t *testing.T) {
	for name, around := range map[string]func(string) any{
		"field":            func(s string) any { return &struct{ S string }{s} },
		"header":           func(s string) any { return map[string]string{"name": s} },
		"nested":           func(s string) any { return map[string]any{"a": []any{s}} },
		"key":              func(s string) any { return map[string]any{s: 1, "b": 2} },
		"text method":      func(s string) any { return label{s} },
		"text method, key": func(s string) any { return map[label]int{{s}: 1, {"b"}: 2} },
		"after a real one": func(s string) any { return []string{"\ufffd", s} },
		"after methods": func(s string) any {
			return []any{time.Time{}, (*time.Time)(nil), map[time.Time]int{{}: 1}, s}
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Marshal(around(secret+"\xff"), roomy)
			requireRefusal(t, err, "a Go string contained invalid UTF-8")

			want, err := json.Marshal(around("\ufffd"))
			require.NoError(t, err)
			got, err := Marshal(around("\ufffd"), roomy)
			require.NoError(t, err)
			require.Equal(t, string(want), string(got))
		})
	}
}

func TestMarshalIgnoresInvalidUTF8ThatIsNotEncoded(t *testing.T) {
	got, err := Marshal(struct {
		Shown   string
		Omitted string `json:"-"`
	}{"\ufffd", "\xff"}, roomy)
	require.NoError(t, err)
	require.Equal(t, "{\"Shown\":\"\ufffd\"}", string(got))
}

func TestMarshalAcceptsAnyStringWithTheStringOption(t *testing.T) {
	v := quotedField{"\xff"}
	want, err := json.Marshal(v)
	require.NoError(t, err)
	got, err := Marshal(v, roomy)
	require.NoError(t, err)
	require.Equal(t, string(want), string(got))
}

// A method may consume what it encodes, such as a reader or a channel.
func TestMarshalCallsAMethodOnce(t *testing.T) {
	for _, neighbor := range []any{"valid", "\ufffd", quotedField{"\xff"}} {
		calls := 0
		_, err := Marshal([]any{marshaling(func() ([]byte, error) {
			calls++
			return []byte("1"), nil
		}), neighbor}, roomy)
		require.NoError(t, err)
		require.Equal(t, 1, calls, "beside %+q", neighbor)
	}
}

func TestMarshalLocatesAFaultInANestedRawMessage(t *testing.T) {
	for _, text := range []string{`"\ud800"`, "\"\xff\""} {
		_, err := Marshal([]any{json.RawMessage(text), "\ufffd"}, roomy)
		requireRefusal(t, err, "at byte 2")
	}
}
