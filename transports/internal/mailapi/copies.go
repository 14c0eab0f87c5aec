package mailapi

import (
	"net/mail"

	"github.com/gorm-outbox/outbox/internal/address"
)

// WithoutRepeats returns the copies that do not repeat an earlier address of their email.
func WithoutRepeats(to mail.Address, cc, bcc []mail.Address) (_, _ []mail.Address) {
	seen := map[string]bool{address.Canonical(to.Address): true}
	unseen := func(copies []mail.Address) (kept []mail.Address) {
		for _, mailbox := range copies {
			if key := address.Canonical(mailbox.Address); !seen[key] {
				seen[key] = true
				kept = append(kept, mailbox)
			}
		}
		return kept
	}
	cc = unseen(cc)
	return cc, unseen(bcc)
}
