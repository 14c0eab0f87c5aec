//go:build go1.27 && goexperiment.jsonv2

package jsoncheck

func init() {
	const method = "the MarshalJSON or MarshalText method of Go type "
	reworded = map[string]string{
		"invalid UTF-8 in a method":   "invalid UTF-8",
		"lone surrogate in a method":  method + "*jsoncheck.selfMade failed",
		"method that fails":           method + "*jsoncheck.failing failed",
		"inner method that fails":     method + "*jsoncheck.failing failed",
		"method with no JSON":         method + "*jsoncheck.selfMade failed",
		"RawMessage within, no JSON":  method + "*jsontext.Value failed",
		"text method that fails":      method + "*jsoncheck.textKey failed",
		"text method that fails, key": method + "*jsoncheck.textKey failed",
		"number that is none":         method + "*json.Number failed",
	}
}
