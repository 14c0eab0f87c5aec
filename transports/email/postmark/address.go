package postmark

import (
	"bufio"
	"bytes"
	"net/http"
	"net/mail"
	"net/url"
	"strings"

	"golang.org/x/text/unicode/norm"
)

var quote = strings.NewReplacer(`\`, `\\`, `"`, `\"`)

// mailboxes formats a list of addresses. Postmark encodes the names that are not ASCII.
func mailboxes(list ...mail.Address) string {
	texts := make([]string, len(list))
	for i, a := range list {
		texts[i] = a.Address
		if a.Name != "" {
			texts[i] = `"` + quote.Replace(a.Name) + `" <` + a.Address + ">"
		}
	}
	return strings.Join(texts, ", ")
}

// punycode converts a domain to ASCII. The core does not depend on x/net/idna, and the standard
// library exposes its own copy only by encoding the Host of a request, so this function writes one
// to memory. That encoder does not normalize the domain.
func punycode(domain string) (string, error) {
	domain = norm.NFC.String(strings.ToLower(norm.NFKD.String(domain)))
	request := http.Request{Host: strings.ReplaceAll(domain, "。", "."), URL: &url.URL{}}
	var text bytes.Buffer
	if err := request.Write(&text); err != nil {
		return "", err
	}
	written, err := http.ReadRequest(bufio.NewReader(&text))
	if err != nil {
		return "", err
	}
	return written.Host, nil
}
