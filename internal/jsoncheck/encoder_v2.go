//go:build go1.27 && goexperiment.jsonv2

package jsoncheck

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"io"
)

// marshal is like json.Marshal, but returns errReplaced for invalid UTF-8. From Go 1.27 on, the
// scanner could not tell the replacement from a real U+FFFD.
func marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err == nil && bytes.Contains(text, []byte("\ufffd")) && hasInvalidUTF8(v) {
		return nil, errReplaced
	}
	return text, err
}

// hasInvalidUTF8 encodes v again, with an encoder that refuses invalid UTF-8.
func hasInvalidUTF8(v any) bool {
	e, ok := errors.AsType[*json.SyntaxError](jsonv2.MarshalWrite(io.Discard, v, strict))
	return ok && e.Error() == "invalid UTF-8" // encoding/json does not export this error
}

// strict skips the types that write their own JSON, because a method may consume what it encodes.
var strict = jsonv2.JoinOptions(
	json.DefaultOptionsV1(),
	jsontext.AllowInvalidUTF8(false),
	jsonv2.WithMarshalers(jsonv2.JoinMarshalers(
		jsonv2.MarshalToFunc(skip[json.Marshaler]),
		jsonv2.MarshalToFunc(skip[jsonv2.MarshalerTo]),
	)),
)

// skip writes an empty string in place of a value. Unlike null, that is also valid as a key.
func skip[T any](e *jsontext.Encoder, _ T) error { return e.WriteToken(jsontext.String("")) }
