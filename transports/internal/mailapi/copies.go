package mailapi

import (
	"net/mail"
	"strings"
)

// WithoutRepeats returns the copies that do not repeat an earlier address of their email.
func WithoutRepeats(to mail.Address, cc, bcc []mail.Address) (_, _ []mail.Address) {
	seen := map[string]bool{Canonical(to.Address): true}
	unseen := func(copies []mail.Address) (kept []mail.Address) {
		for _, mailbox := range copies {
			if key := Canonical(mailbox.Address); !seen[key] {
				seen[key] = true
				kept = append(kept, mailbox)
			}
		}
		return kept
	}
	cc = unseen(cc)
	return cc, unseen(bcc)
}

// Canonical returns a bare address in lower case, with its domain in ASCII.
func Canonical(bare string) string {
	local, domain, _ := strings.Cut(bare, "@")
	if ascii, err := ASCIIDomain(domain); err == nil {
		domain = ascii
	}
	return strings.ToLower(local + "@" + domain)
}
