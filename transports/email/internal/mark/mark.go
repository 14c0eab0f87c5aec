// Package mark tells the delivery reports about an email's copies from those about its recipient.
//
// Providers report on each address of an email, and return the same reference each time. An email
// with copies therefore carries a mark of its main recipient beside the reference. The record could
// not serve instead, because its recipient may be a user's ID.
package mark

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/gorm-outbox/outbox/internal/address"
	"github.com/gorm-outbox/outbox/transports/email"
	"github.com/gorm-outbox/outbox/transports/internal/mailapi"
)

// Name is the name under which providers return the mark in their webhooks.
const Name = "outbox_to"

// Of returns the mark of an email, or "" if it has no other address than its main recipient.
func Of(e email.Email) string {
	if cc, bcc := mailapi.WithoutRepeats(e.To, e.Cc, e.Bcc); len(cc)+len(bcc) == 0 {
		return ""
	}
	return OfMailbox(e.To.Address)
}

// OfMailbox returns a hash that all spellings of a mailbox share. Unlike the address, it fits into
// every provider's tags.
func OfMailbox(mailbox string) string {
	if parsed, ok := address.Mailbox(mailbox); ok {
		mailbox = parsed.Address
	}
	sum := sha256.Sum256([]byte(address.Canonical(mailbox)))
	return hex.EncodeToString(sum[:8])
}

// AboutCopy reports whether an email has a mark, and none of the addresses that its report names is
// that recipient. It does not look for the copies, because a Bcc can be an alias whose bounce names
// a member.
func AboutCopy(mark string, named ...string) bool {
	isRecipient := func(mailbox string) bool { return OfMailbox(mailbox) == mark }
	return mark != "" && !slices.ContainsFunc(named, isRecipient)
}
