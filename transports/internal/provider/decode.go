package provider

import (
	"encoding/json"
	"errors"
	"time"
)

// Decode unmarshals an event, and leaves out the fields that have an unexpected type. Providers
// write an empty object as [] or "", and an event must not be lost for a field that it does not
// need.
func Decode(text []byte, event any) error {
	err := json.Unmarshal(text, event)
	if wrong := new(json.UnmarshalTypeError); errors.As(err, &wrong) && wrong.Field != "" {
		return nil
	}
	return err
}

// Time returns the time in an RFC 3339 string, or zero for any other string.
func Time(text string) time.Time {
	t, _ := time.Parse(time.RFC3339, text)
	return t
}
