// Package address decides which recipients are the same. The email and WhatsApp transports parse
// recipients with it, so erasure and search find every spelling that these deliver to.
package address

import (
	"net/mail"
	"strings"
	"unicode"
)

// Mailbox parses one email address, with or without a display name.
func Mailbox(recipient string) (parsed mail.Address, ok bool) {
	found, err := mail.ParseAddress(recipient)
	if err != nil {
		return mail.Address{}, false
	}
	return *found, true
}

// The number of digits in the international form of a phone number (E.164).
const (
	minDigits = 7
	maxDigits = 15
)

// Phone returns the digits of a number in international form. The number may have a plus sign and
// common punctuation. A number that begins with 0 is refused: it is a national number or has a
// dialling prefix, and Phone does not guess the country.
func Phone(recipient string) (digits string, ok bool) {
	if len(recipient) > 4*maxDigits {
		return "", false
	}
	digits = strings.Map(func(r rune) rune {
		if strings.ContainsRune(" -.()/", r) {
			return -1
		}
		return r
	}, strings.TrimPrefix(strings.TrimSpace(recipient), "+"))
	if len(digits) < minDigits || len(digits) > maxDigits || digits[0] == '0' ||
		strings.Trim(digits, "0123456789") != "" {
		return "", false
	}
	return digits, true
}

// Same reports whether two recipients are equal, or are spellings of one email address or phone
// number. Email addresses match in any case. One of two phone numbers must have a plus sign,
// because 12/34567 and 123/4567 could be the IDs of different users.
func Same(a, b string) bool {
	if a == b {
		return true
	}
	a, b = strings.TrimSpace(a), strings.TrimSpace(b)
	if x, ok := Mailbox(a); ok {
		y, ok := Mailbox(b)
		return ok && strings.EqualFold(x.Address, y.Address)
	}
	x, ok := Phone(a)
	y, _ := Phone(b)
	return ok && x == y && (a[0] == '+' || b[0] == '+')
}

// Patterns lets a database find the candidates for [Same]. Every spelling of recipient contains the
// strings of at least one pattern, in order and ignoring ASCII case. Patterns returns nil if
// recipient has no other spellings.
func Patterns(recipient string) [][]string {
	recipient = strings.TrimSpace(recipient)
	if digits, ok := Phone(recipient); ok {
		return [][]string{strings.Split(digits, "")}
	}
	mailbox, ok := Mailbox(recipient)
	if !ok {
		return nil
	}
	at := strings.LastIndexByte(mailbox.Address, '@')
	domain := ascii(mailbox.Address[at+1:])
	return [][]string{
		append(ascii(mailbox.Address[:at]), domain...), // quotes and spaces can surround the @
		append([]string{`\`}, domain...),               // between quotes, any character can be escaped
	}
}

// ascii returns the ASCII parts of s. Databases disagree about the case of other letters.
func ascii(s string) []string {
	return strings.FieldsFunc(s, func(r rune) bool { return r > unicode.MaxASCII })
}
