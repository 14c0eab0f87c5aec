// Package word finds what somebody searches for in keys and payloads. It decides in Go, so that all
// databases return the same results.
package word

import (
	"bytes"
	"encoding/json"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Word is a string to search for. It matches in any case, unless a letter or a digit continues it.
type Word struct{ folded string }

// New returns the word for a string, which must not be empty.
func New(s string) Word { return Word{fold(s)} }

// fold converts to lower case. The few other letters whose lower case is in ASCII stay as they are,
// because a database would not find them by [Word.Parts].
func fold(s string) string {
	return strings.Map(func(r rune) rune {
		if lower := unicode.ToLower(r); r < utf8.RuneSelf || lower >= utf8.RuneSelf {
			return lower
		}
		return r
	}, s)
}

// Parts returns the runs of ASCII letters and digits in the word, in lower case. Every match
// contains them in this order, even in JSON, where other characters may be escaped.
func (w Word) Parts() []string {
	return strings.FieldsFunc(w.folded, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < '0' || r > '9')
	})
}

// In reports whether s contains the word.
func (w Word) In(s string) bool {
	s = fold(s)
	first, size := utf8.DecodeRuneInString(w.folded)
	last, _ := utf8.DecodeLastRuneInString(w.folded)
	for at := 0; at < len(s); at += size {
		i := strings.Index(s[at:], w.folded)
		if i < 0 {
			break
		}
		at += i
		before, _ := utf8.DecodeLastRuneInString(s[:at])
		after, _ := utf8.DecodeRuneInString(s[at+len(w.folded):])
		if !(joins(before) && joins(first)) && !(joins(last) && joins(after)) {
			return true
		}
	}
	return false
}

// joins reports whether a character forms one word with another such character beside it. In
// scripts that are written without spaces, a word can begin anywhere.
func joins(r rune) bool {
	return unicode.In(r, unicode.Letter, unicode.Digit, unicode.Mark) &&
		!unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Thai)
}

// InJSON reports whether a string or a number in a JSON document contains the word. The names of
// fields do not count.
func (w Word) InJSON(document []byte) bool {
	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()
	var value any
	return decoder.Decode(&value) == nil && w.inValue(value)
}

func (w Word) inValue(value any) bool {
	switch v := value.(type) {
	case string:
		return w.In(v)
	case json.Number:
		return w.In(string(v))
	case []any:
		for _, element := range v {
			if w.inValue(element) {
				return true
			}
		}
	case map[string]any:
		for _, field := range v {
			if w.inValue(field) {
				return true
			}
		}
	}
	return false
}
