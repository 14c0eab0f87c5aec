//go:build go1.27 && goexperiment.jsonv2

package jsoncheck

import (
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"strings"
)

var strict = jsonv2.JoinOptions(json.DefaultOptionsV1(), jsontext.AllowInvalidUTF8(false))

// marshal is like json.Marshal, but returns errReplaced for invalid UTF-8. From Go 1.27 on, the
// scanner could not tell the replacement from a real U+FFFD.
func marshal(v any) ([]byte, error) {
	const invalid = "invalid UTF-8" // encoding/json does not export this error
	text, err := jsonv2.Marshal(v, strict)
	if e, ok := errors.AsType[*json.SyntaxError](err); ok && e.Error() == invalid {
		return nil, errReplaced
	}
	// This is a field with the option ",string", which is accepted with every version of Go.
	if e, ok := err.(*json.UnsupportedValueError); ok && strings.Contains(e.Str, invalid) {
		return json.Marshal(v)
	}
	return text, err
}
