package mailapi

import (
	"errors"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/net/idna"
)

var domains = idna.New(idna.MapForLookup(), idna.BidiRule(), idna.VerifyDNSLength(true))

// maxDomain is the most bytes that a domain can have in UTF-8. The releases of x/net that support
// Go 1.25 take quadratic time to refuse a longer one.
const maxDomain = 253 * utf8.UTFMax

// ASCIIDomain returns the form of a domain that DNS uses: bücher.example becomes
// xn--bcher-kva.example. Every sender uses it, so that an address reaches the same domain with each
// of them. An ASCII domain is returned as it is.
func ASCIIDomain(domain string) (string, error) {
	if IsASCII(domain) {
		return domain, nil
	}
	if len(domain) > maxDomain {
		return "", errors.New("the domain is too long")
	}
	return domains.ToASCII(visible(domain))
}

// visible drops the invisible characters of a pasted domain, some of which IDNA refuses. Persian
// and Indic domains need the two joiners, so those stay unless they follow ASCII.
func visible(domain string) string {
	var last rune
	return strings.Map(func(r rune) rune {
		joins := unicode.Is(unicode.Join_Control, r) && last > unicode.MaxASCII
		if !joins && unicode.In(r, invisible...) {
			return -1
		}
		last = r
		return r
	}, domain)
}

var invisible = []*unicode.RangeTable{
	unicode.Cf, unicode.Variation_Selector, unicode.Other_Default_Ignorable_Code_Point,
}
