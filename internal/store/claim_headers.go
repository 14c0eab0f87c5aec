package store

import (
	"encoding/json"
	"strings"
)

// decodeHeaders returns the headers of a row. It ignores JSON that is not an object, because a row
// written by hand must not stop the claim of a batch. A value that is not a string is returned as
// its JSON text.
func decodeHeaders(text string) map[string]string {
	if text == "" {
		return nil
	}
	if headers := decodePlainHeaders(text); headers != nil {
		return headers
	}
	var values map[string]any
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber() // a float would turn a long ID into that of somebody else
	if !json.Valid([]byte(text)) || decoder.Decode(&values) != nil || len(values) == 0 {
		return nil
	}
	headers := make(map[string]string, len(values))
	for name, value := range values {
		headers[name] = headerText(value)
	}
	return headers
}

// headerText returns a string itself and any other value as JSON.
func headerText(value any) string {
	if s, ok := value.(string); ok {
		return s
	}
	if n, ok := value.(json.Number); ok && strings.ContainsAny(string(n), ".eE") {
		value, _ = n.Float64() // a numeric column can write the ID 77 as 77.00
	}
	text, _ := json.Marshal(value) // cannot fail for a value that was decoded from JSON
	return string(text)
}

// decodePlainHeaders decodes an object of strings without escapes, in an eighth of the time of
// encoding/json. It returns nil for any other text.
func decodePlainHeaders(text string) map[string]string {
	if strings.Contains(text, `\`) {
		return nil
	}
	headers := map[string]string{}
	for before := "{"; ; before = "," {
		sign, rest, more := strings.Cut(text, `"`)
		if !more {
			if before == "{" || !isJust(sign, "}") {
				return nil
			}
			return headers
		}
		name, rest, _ := strings.Cut(rest, `"`)
		colon, rest, _ := strings.Cut(rest, `"`)
		value, rest, closed := strings.Cut(rest, `"`)
		if !closed || !isJust(sign, before) || !isJust(colon, ":") {
			return nil
		}
		headers[name] = value
		text = rest
	}
}

// isJust reports whether text consists of sign and optional white space.
func isJust(text, sign string) bool { return strings.TrimSpace(text) == sign }
