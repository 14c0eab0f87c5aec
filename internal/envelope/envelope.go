// Package envelope recognizes a wrapped payload that a handler would miss.
package envelope

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// envelopes describes the formats of package wire that wrap a payload.
var envelopes = []struct{ prefix, marker, member string }{
	{`{"id":"`, `,"occurredAt":"`, "payload"},
	{`{"type":"`, `,"timestamp":"`, "data"},
	{`{"specversion":"`, `,"source":"`, "data"},
}

// Wrapped returns the name of the member that would hold the payload, if a body begins like one of
// the envelopes of package wire. It does not parse the body, so it is cheap.
func Wrapped(body []byte) (member string, ok bool) {
	for _, e := range envelopes {
		if bytes.HasPrefix(body, []byte(e.prefix)) && bytes.Contains(body, []byte(e.marker)) {
			return e.member, true
		}
	}
	return "", false
}

// MeantFor reports whether T describes a member of a JSON object rather than the object: it reads
// something from the member's value, but has no field for the member itself.
func MeantFor[T any](body []byte, member string) bool {
	var object map[string]json.RawMessage
	if json.Unmarshal(body, &object) != nil {
		return false
	}
	alone, _ := json.Marshal(map[string]json.RawMessage{member: object[member]})
	return reads[T](object[member]) && !reads[T](alone)
}

// reads reports whether a T gets more from data than from an empty object.
func reads[T any](data []byte) bool {
	var empty, v T
	return json.Unmarshal([]byte("{}"), &empty) == nil && json.Unmarshal(data, &v) == nil &&
		!reflect.DeepEqual(empty, v)
}
