package docs

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func eraseSubject(db *gorm.DB, tenant, subject string) (done bool, err error) {
	filter := outbox.Filter{TenantID: tenant, Header: outbox.Header{Name: "subject", Value: subject}}
	if _, err := outbox.Redact(db, outbox.CancelOptions{Filter: filter}); err != nil {
		return false, err
	}
	left, err := outbox.Remaining(db, filter)
	return err == nil && left.Total() == 0, err
}

func mentions(db *gorm.DB, address string) (ids []int64, err error) {
	search := outbox.SearchOptions{Text: address, Payloads: true}
	for {
		found, err := outbox.Search(db, search)
		if err != nil {
			return nil, err
		}
		for _, r := range found.Records {
			if slices.Contains(found.Matches[r.ID], "payload") && !slices.Contains(ids, r.ID) {
				ids = append(ids, r.ID)
			}
		}
		if search.After = found.Next; search.After.ID == 0 {
			return ids, nil
		}
	}
}

func TestMentionsRemainAfterAnErasureByRecipient(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		const accountant = "ana@example.test"
		inCc := outbox.Message{Topic: "email", Recipient: "bo@example.test", Payload: map[string]any{"cc": []string{accountant}}}
		rig.Enqueue(t, db, outbox.Message{Topic: "email", Recipient: accountant, Payload: accountant}, rig.Mail("other"))
		var want []int64
		for _, r := range rig.Enqueue(t, db, slices.Repeat([]outbox.Message{inCc}, 60)...) {
			want = append(want, r.ID)
		}
		_, err := outbox.Redact(db, outbox.CancelOptions{Filter: outbox.Filter{Recipient: accountant}})
		require.NoError(t, err)
		found, err := mentions(db, accountant)
		require.NoError(t, err)
		require.ElementsMatch(t, want, found)
	})
}

func fallBackWithSubject(tx *gorm.DB, r outbox.Record) error {
	sms := outbox.Message{Topic: "sms", TenantID: r.TenantID, Recipient: r.Recipient, Payload: r.Payload}
	sms.Headers = map[string]string{"subject": fmt.Sprint(r.Headers["subject"])}
	_, err := outbox.Enqueue(tx, sms)
	return err
}

// alsoToAudit copies each email to a topic that no processor delivers.
func alsoToAudit(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
	if m.Topic != "email" {
		return []outbox.Message{m}, nil
	}
	audit := m
	audit.Topic = "audit"
	return []outbox.Message{m, audit}, nil
}

func TestErasureBySubject(t *testing.T) {
	for _, engine := range rig.Engines {
		t.Run(engine.Name, func(t *testing.T) { erasesBySubject(t, engine.Open(t, gorm.Config{})) })
	}
}

func erasesBySubject(t *testing.T, db *gorm.DB) {
	require.NoError(t, db.Use(outbox.Plugin{Route: alsoToAudit}))
	about := func(subject, name, topic string) outbox.Message {
		return outbox.Message{
			Topic: topic, Recipient: "doctor", Payload: name, Headers: map[string]string{"subject": subject},
		}
	}
	mentions := func(name string) (n int) {
		for _, r := range rig.Records(t, db) {
			n += strings.Count(string(r.Payload), name)
		}
		return n
	}
	erased := func() bool {
		done, err := eraseSubject(db, "", "77")
		assert.NoError(t, err)
		return done
	}
	reject := func(context.Context, outbox.Delivery) (string, error) {
		return "", policy.Failure{Category: policy.CategoryNumber}
	}
	eraseInFlight := func(context.Context, outbox.Delivery) (string, error) {
		assert.False(t, erased())
		assert.False(t, erased(), "this message is still in flight")
		return "", nil
	}
	p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{Topics: map[string]outbox.TopicConfig{
		"email":    {Transport: &rig.Mailbox{}},
		"whatsapp": {Transport: outbox.TransportFunc(reject), DeadLetter: fallBackWithSubject},
		"webhook":  {Transport: outbox.TransportFunc(eraseInFlight)},
	}})
	rig.Enqueue(t, db, about("77", "Ana", "email"), about("77", "Ana", "whatsapp"),
		about("770", "Bea", "sms"), about("077", "Bea", "sms"), outbox.Message{Topic: "sms", Payload: "Bea"})
	p.ProcessAll(t.Context())
	_, err := outbox.SendAgain(db, outbox.RedriveOptions{Filter: outbox.Filter{Topic: "email", Many: true}})
	require.NoError(t, err)
	p.ProcessAll(t.Context())
	require.Equal(t, 5, mentions("Ana"), "two messages, a routed copy, a resend and a fallback")

	rig.Enqueue(t, db, about("77", "Ana", "webhook"))
	require.Equal(t, 1, p.ProcessAll(t.Context()).Sent)
	require.Equal(t, 1, mentions("Ana"))
	rig.Await(t, "the erasure is complete", erased)
	require.Zero(t, mentions("Ana"))
	require.Equal(t, 3, mentions("Bea"))
}

func TestErasureBySubjectStaysInItsTenant(t *testing.T) {
	rig.EachEngine(t, gorm.Config{}, func(t *testing.T, db *gorm.DB) {
		for _, tenant := range []string{"north", "", "south"} {
			rig.Enqueue(t, db, outbox.Message{
				Topic: "email", TenantID: tenant, Headers: map[string]string{"subject": "77"},
			})
		}
		_, err := eraseSubject(db, "", "77")
		require.ErrorContains(t, err, "several tenants")
		done, err := eraseSubject(db, "north", "77")
		require.NoError(t, err)
		require.True(t, done)
		for _, r := range rig.Records(t, db) {
			require.Equal(t, r.TenantID == "north", r.RedactedAt != nil, r.TenantID)
			require.Equal(t, r.TenantID != "north", r.Status == outbox.StatusPending, r.TenantID)
		}
	})
}
