//go:build !(go1.27 && goexperiment.jsonv2)

package jsoncheck

import "encoding/json"

// marshal leaves invalid UTF-8 to the scanner, which finds the escape that replaces it. The
// experimental encoder of Go 1.26 writes no such escape, but has no stable API either.
func marshal(v any) ([]byte, error) { return json.Marshal(v) }
