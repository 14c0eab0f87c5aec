package main

import (
	"encoding/json"
	"fmt"

	"github.com/gorm-outbox/outbox"
	"gorm.io/gorm"
)

// Chat is a message to a customer.
type Chat struct {
	ID         int64  // primary key
	OutboxID   int64  `gorm:"index"` // the outbox's record
	CustomerID int64  // its conversation
	Phone      string // with a plus sign
	Status     string // empty, "read" or "failed"
}

func enqueueChat(tx *gorm.DB, m *Chat, request any) error {
	receipt, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "chat", Recipient: m.Phone, Payload: request,
		// A phone number also works as the key, but would remain after you redact the message.
		OrderingKey: fmt.Sprint("customer:", m.CustomerID),
	})
	if err != nil {
		return err
	}
	m.OutboxID = receipt.ID
	return tx.Save(m).Error
}

func chatFailed(tx *gorm.DB, r outbox.Record) error {
	if err := askToReply(tx, r); err != nil {
		return err
	}
	return tx.Model(&Chat{}).Where("outbox_id = ?", r.ID).Update("status", "failed").Error
}

func findChat(db *gorm.DB, m *Chat, providerID string) error {
	const sentAs = "outbox_id IN (SELECT id FROM outbox WHERE external_id = ?)"
	return db.Take(m, sentAs, providerID).Error
}

// askToReply sends a template if the 24-hour window has closed, once a day for each customer.
func askToReply(tx *gorm.DB, r outbox.Record) error {
	reported := r.ReportCode != nil && *r.ReportCode == "131047"
	refused := r.DeadAt != nil && r.LastErrorCategory != nil && *r.LastErrorCategory == "window"
	if r.OrderingKey == nil || !reported && !refused {
		return nil
	}
	_, err := outbox.Enqueue(tx, outbox.Message{
		Topic: "chat", TenantID: r.TenantID, Recipient: r.Recipient,
		IdempotencyKey: "ask:" + *r.OrderingKey + r.CreatedAt.UTC().Format(":2006-01-02"),
		Payload: json.RawMessage(`{"type": "template",
			"template": {"name": "please_reply", "language": {"code": "en"}}}`),
	})
	return err
}
