package appointments

import (
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// sendEmailInstead enqueues an email in place of a reminder that WhatsApp has not delivered.
func sendEmailInstead(tx *gorm.DB, r outbox.Record) error {
	if r.ExpiresAt == nil || r.ExpiresAt.Before(time.Now()) {
		return nil // the appointment has begun
	}
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic:          "reminder_email",
		Type:           r.Type,
		TenantID:       r.TenantID,
		Recipient:      r.Recipient,
		Payload:        r.Payload,
		IdempotencyKey: fmt.Sprintf("fallback:%d:%s", r.ID, r.MessageID), // even after a redrive
		ExpiresAt:      *r.ExpiresAt,
	})
	return err
}
