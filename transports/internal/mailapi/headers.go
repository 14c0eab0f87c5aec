package mailapi

import "strings"

// CheckControlHeaders rejects an email in which two headers begin with the prefix and differ only
// in case. They would set the same field of the request, and one value would be lost.
func CheckControlHeaders(headers map[string]string, prefix string) error {
	seen := map[string]bool{}
	for name := range headers {
		name = strings.ToUpper(name)
		if seen[name] && strings.HasPrefix(name, strings.ToUpper(prefix)) {
			return Unsendable("duplicate_header")
		}
		seen[name] = true
	}
	return nil
}

// HeaderName returns a name as headers spells it, or "" if it is missing.
func HeaderName(headers map[string]string, name string) string {
	for spelled := range headers {
		if strings.EqualFold(spelled, name) {
			return spelled
		}
	}
	return ""
}
