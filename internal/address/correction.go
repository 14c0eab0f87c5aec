package address

import (
	"net/url"
	"regexp"
	"strings"
	"unicode"
)

// number matches what people write as a phone number, even if it is not a valid one.
var number = regexp.MustCompile(`^\+?[ ()./-]*\d[\d ()./-]*$`)

// Expected describes the recipient that may replace old, such as "one email address". It returns ""
// if corrected is such a recipient. Only a transport knows what is valid, so the old recipient
// decides: an email address, a number and a URL must each be replaced by another. Anything may
// replace a recipient of no known kind, which includes most malformed ones.
func Expected(old, corrected string) string {
	_, wasEmail := intendedMailbox(old)
	_, isEmail := Mailbox(corrected)
	scheme, _, wasURL := strings.Cut(Trim(old), "://")
	switch {
	case wasURL && !isURL(corrected, scheme):
		return "one URL, such as https://example.com/hooks"
	case wasEmail && !isEmail:
		return "one email address, such as ana@example.com"
	case !number.MatchString(plain(old)) || mayReplaceNumber(old, corrected):
		return ""
	case HasPlus(old):
		return "one phone number with its country code, such as +14155550100"
	case strings.ContainsFunc(corrected, unicode.IsLetter): // old may be a customer's ID
		return "a number"
	case isShorter(corrected, old):
		return "a number that is as long as the old one, or has a + and a country code if it " +
			"is a phone number. The old one may be a phone number, and a shorter one may " +
			"have lost its country code"
	}
	return "a number, with a + and a country code if it is a phone number"
}

// isShorter reports whether corrected is a number without a plus sign that has fewer digits than
// the phone number old.
func isShorter(corrected, old string) bool {
	was, wasPhone := Phone(old)
	digits := strings.Join(strings.FieldsFunc(plain(corrected), unicode.IsPunct), "")
	digits = strings.ReplaceAll(digits, " ", "")
	return wasPhone && number.MatchString(digits) && !HasPlus(corrected) && len(digits) < len(was)
}

// isURL reports whether text is an absolute URL for HTTP, or with the given scheme.
func isURL(text, scheme string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Hostname() != "" && !strings.ContainsFunc(text, blank) &&
		(u.Scheme == "https" || u.Scheme == "http" || strings.EqualFold(u.Scheme, scheme))
}

// mayReplaceNumber reports whether corrected is a number that has not lost the country code of old.
// Only a plus sign shows that a number has one. If neither has that sign, they may also be the IDs
// of users, so corrected only must not be shorter.
func mayReplaceNumber(old, corrected string) bool {
	was, wasPhone := Phone(old)
	is, isPhone := Phone(corrected)
	switch {
	case IsFloat(corrected):
		return false
	case HasPlus(corrected):
		return isPhone
	case HasPlus(old):
		return false
	case wasPhone:
		return len(is) >= len(was)
	}
	return number.MatchString(plain(corrected))
}
