//go:build go1.27 && goexperiment.jsonv2

package jsoncheck

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func init() {
	const method = "the MarshalJSON or MarshalText method of Go type "
	reworded = map[string]string{
		"method that fails":           method + "*jsoncheck.failing failed",
		"inner method that fails":     method + "*jsoncheck.failing failed",
		"method with no JSON":         method + "*jsoncheck.selfMade failed",
		"RawMessage within, no JSON":  method + "*jsontext.Value failed",
		"text method that fails":      method + "*jsoncheck.textKey failed",
		"text method that fails, key": method + "*jsoncheck.textKey failed",
		"number that is none":         method + "*json.Number failed",
	}
}

type streaming func(*jsontext.Encoder) error

func (s streaming) MarshalJSONTo(e *jsontext.Encoder) error { return s(e) }

// An encoder refuses a key whose options for UTF-8 differ from its own.
func TestMarshalCallsAStreamingMethodOnceWithTheUsualOptions(t *testing.T) {
	calls := 0
	got, err := Marshal(streaming(func(e *jsontext.Encoder) error {
		calls++
		return errors.Join(
			e.WriteToken(jsontext.BeginObject),
			jsonv2.MarshalEncode(e, "key", json.DefaultOptionsV1()),
			jsonv2.MarshalEncode(e, "\ufffd"),
			e.WriteToken(jsontext.EndObject),
		)
	}), roomy)
	require.NoError(t, err)
	require.Equal(t, "{\"key\":\"\ufffd\"}", string(got))
	require.Equal(t, 1, calls)
}
