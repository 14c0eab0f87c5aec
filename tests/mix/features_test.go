package mix

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// This file has the features that act before a message is due or after it has died.

// sharedID is the MessageID of all messages if config.OwnIDs is set.
const sharedID = "016f5e66-e800-7000-8000-000000000001"

// checkContent checks that a message keeps its id, its payload and its provider key, and that no
// other message has that key.
func (p *provider) checkContent(m *message, d outbox.Delivery) {
	if other := p.providerKeys[d.ProviderKey]; other != m && (other != nil || m.called) {
		p.problem("provider key: %v has a new one, or that of %v", m, other)
	}
	if p.OwnIDs && d.MessageID != sharedID {
		p.problem("message id: %v has %s", m, d.MessageID)
	}
	if got, _ := outbox.Decode[outbox.Bytes](d); p.Bytes && !reflect.DeepEqual(got, m.Payload) {
		p.problem("payload: %v has %v", m, got)
	}
	p.providerKeys[d.ProviderKey], m.called = m, true
}

// copiesTopic gets a copy of each regular message if config.Route is set.
const copiesTopic = "copies"

func route(_ *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
	if m.Type != "receipt" {
		return []outbox.Message{m}, nil
	}
	return []outbox.Message{m, {Topic: copiesTopic, TenantID: m.TenantID}}, nil
}

func (p *provider) acceptCopy(_ context.Context, d outbox.Delivery) (string, error) {
	p.locked(func() { p.routed[d.ProviderKey] = true })
	return "", nil
}

func (r *run) checkCopies() {
	require.Eventually(r.t, func() (all bool) {
		r.locked(func() { all = len(r.routed) == waves*waveSize })
		return all
	}, patience, poll, "route: every regular message has a copy that arrives")
}

// replaceUpdates enqueues an update for each wave, and replaces it. Only the second may arrive.
func (r *run) replaceUpdates() {
	for wave := range waves {
		update := outbox.Message{
			Topic: topic, Type: "update", TenantID: "tenant-0", OrderingKey: fmt.Sprint("price-", wave),
			ScheduledFor: r.waveTime(wave),
		}
		stale := &message{name: fmt.Sprint("stale update ", wave), withdrawn: true, Message: update}
		update.Replace = true
		latest := &message{name: fmt.Sprint("update ", wave), Message: update}
		r.enqueue(stale, latest)
	}
}

// noteDeath is the DeadLetter function.
func noteDeath(tx *gorm.DB, r outbox.Record) error {
	return tx.Exec("INSERT INTO deaths (id, at) VALUES (?, ?)", r.ID, r.DeadAt.UnixMicro()).Error
}

// checkDeaths checks that DeadLetter has committed once for each record that is dead now, and never
// for one that was dropped or replaced.
func (r *run) checkDeaths() {
	var records []outbox.Record
	require.NoError(r.t, r.app.Where("topic = ? AND dead_at IS NOT NULL", topic).Find(&records).Error)
	for _, record := range records {
		want := 1
		if record.Status == outbox.StatusCancelled || record.LastErrorCategory != nil && *record.LastErrorCategory == "suppressed" {
			want = 0
		}
		calls := func() int {
			return rig.Scalar[int](r.t, r.app, "SELECT count(*) FROM deaths WHERE id = ? AND at = ?", record.ID, record.DeadAt.UnixMicro())
		}
		for deadline := time.Now().Add(patience); calls() < want && time.Now().Before(deadline); {
			time.Sleep(poll)
		}
		require.Equal(r.t, want, calls(), "dead letter: commits for record %d, which is %s", record.ID, record.Status)
	}
}
