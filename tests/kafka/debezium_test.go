//go:build kafka

package kafka_test

import (
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/kafkatest"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

// TestConnector checks docs/debezium.md. Its parts share a worker, and mostly wait, so more of them
// run at once than -parallel would allow on a small machine.
func TestConnector(t *testing.T) {
	w := connectWorker(t)
	var parts sync.WaitGroup
	running := make(chan struct{}, 6)
	for _, part := range []struct {
		name string
		test func(*testing.T, *kafkatest.Connect)
	}{
		{"promotion", testPromotion},
		{"lost slot", testLostSlot},
		{"slot lost while running", testSlotLostWhileRunning},
		{"retained WAL", testRetainedWAL},
		{"restart after a commit", testRestartAfterCommit},
		{"restart after a heartbeat", testRestartAfterHeartbeat},
		{"restart between transactions", testRestartBetweenTransactions},
		{"first start", testFirstStart},
		{"slot of another connector", testSlotOfAnotherConnector},
		{"heartbeat beside another connector", testHeartbeatBesideAnotherConnector},
		{"another schema", testAnotherSchema},
		{"move from the transport", testMoveFromTheTransport},
		{"overtaking", testOvertaking},
		{"missing topics", testMissingTopics},
		{"invalid topic", testInvalidTopic},
		{"large payload", testLargePayload},
		{"renamed UUID tenant", testRenamedTenant},
		{"bigint tenant", testBigintTenant},
		{"deliveries", testDeliveries},
		{"default converter", testDefaultConverter},
		{"order and keys", testOrderAndKeys},
	} {
		running <- struct{}{}
		parts.Go(func() {
			defer func() { <-running }()
			t.Run(part.name, func(t *testing.T) { part.test(t, w) })
		})
	}
	parts.Wait()
}

func testFirstStart(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	open := rig.Begin(t, p.db)
	rig.Exec(t, open, "CREATE TABLE other ()")
	p.register(p.topics()...)
	p.awaitSQL("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'transactionid'")
	var status struct{ Connector struct{ State string } }
	require.NoError(t, p.Call(http.MethodGet, "/status", nil, &status))
	require.Equal(t, "RUNNING", status.Connector.State)
	early := p.sendTest()
	p.enqueue("too early")

	require.NoError(t, open.Commit().Error)
	p.awaitTest()
	require.False(t, p.arrived(early))
	p.enqueue("in time")
	require.Len(t, rig.Records(t, p.db), 2, "a test message was left in the table")
	p.expect("in time")
}

func testDeliveries(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	p.start()
	binary := outbox.Bytes{ContentType: "application/x-protobuf", Data: []byte{0, 0xff, '\n'}}
	messages := []outbox.Message{
		{
			Topic: p.Name, Type: "full", TenantID: "acmé", OrderingKey: "order:7",
			Payload: map[string]string{"name": "Zoë"}, Headers: map[string]string{"request": "1"},
		},
		{Topic: p.Name},
		{Topic: p.Name, Type: "binary", TenantID: "acme", Payload: binary},
		{Topic: p.Name, Type: "delayed", Payload: "text", Delay: time.Hour},
	}
	receipts := rig.Enqueue(t, p.db, messages...)
	p.expect("full", "", "binary", "delayed")

	got, stored := p.published(), rig.Records(t, p.db)
	for i, m := range messages {
		d := got[i]
		require.Equal(t, []string{receipts[i].MessageID, m.Topic, m.TenantID, m.OrderingKey},
			[]string{d.MessageID, d.Topic, d.TenantID, d.OrderingKey})
		require.JSONEq(t, string(stored[i].Payload), string(d.Payload))
		require.NotContains(t, d.Headers, "request")
	}
	require.Nil(t, p.consumed[2].Key, "unlike with the transport, the tenant is not the key")
	decoded, err := outbox.Decode[outbox.Bytes](got[2])
	require.NoError(t, err)
	require.Equal(t, binary, decoded)
}

// The worker's converter is that of Kafka's sample configuration, and wraps the payload as a string.
func testDefaultConverter(t *testing.T, w *kafkatest.Connect) {
	type placed struct{ Order int }
	type optional struct{ Order *int } // which only the envelope's marker protects
	p := newPipeline(t, w, outbox.Plugin{})
	delete(p.Settings, "value.converter")
	p.start()
	rig.Enqueue(t, p.db, outbox.Message{Topic: p.Name, Type: "placed", Payload: placed{7}})
	p.awaitType("placed")
	d := p.published()[0]
	_, err := outbox.Decode[optional](d)
	require.ErrorContains(t, err, "payload/envelope", "%s", d.Payload)

	var handled []placed
	handler := outbox.Define[placed](p.Name, "placed").Consume(p.db, "warehouse",
		func(_ *gorm.DB, v placed, _ outbox.Delivery) error {
			handled = append(handled, v)
			return nil
		})
	_, err = handler.Send(t.Context(), d)
	require.ErrorContains(t, err, "payload/envelope", "%s", d.Payload)

	wrapper, err := outbox.Decode[struct{ Payload string }](d)
	require.NoError(t, err)
	d.Payload = []byte(wrapper.Payload)
	_, err = handler.Send(t.Context(), d)
	require.NoError(t, err)
	require.Equal(t, []placed{{7}}, handled, "the inbox does not skip the corrected replay")
}

func testBigintTenant(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{Tenant: outbox.TenantColumn{Type: "bigint"}})
	p.start()
	const tenant = "9007199254740993" // which a float would round
	rig.Enqueue(t, p.db, outbox.Message{Topic: p.Name, Type: "placed", TenantID: tenant})
	p.awaitType("placed")
	require.Equal(t, tenant, p.published()[0].TenantID)
}

func testOrderAndKeys(t *testing.T, w *kafkatest.Connect) {
	p := newPipeline(t, w, outbox.Plugin{})
	p.start()
	slow, quick, undone := rig.Begin(t, p.db), rig.Begin(t, p.db), rig.Begin(t, p.db)
	for _, n := range []string{"1", "2"} {
		p.enqueueIn(slow, "slow "+n)
		p.enqueueIn(undone, "undone "+n)
		p.enqueueIn(quick, "quick "+n)
	}
	require.NoError(t, quick.Commit().Error)
	require.NoError(t, undone.Rollback().Error)
	require.NoError(t, slow.Commit().Error)

	keyed := func(kind string) outbox.Receipt {
		return rig.Enqueue(t, p.db, outbox.Message{Topic: p.Name, Type: kind, IdempotencyKey: "7"})[0]
	}
	first := keyed("keyed")
	keyed("repeated")
	require.NoError(t, p.db.Transaction(func(tx *gorm.DB) error {
		_, err := outbox.Cancel(tx, outbox.Filter{IDs: []int64{first.ID}})
		return err
	}))
	second := keyed("after Cancel")

	processor, err := outbox.NewProcessor(p.db, outbox.ProcessorConfig{
		Transports: map[string]outbox.Transport{p.Name: &rig.Mailbox{}},
	})
	require.NoError(t, err)
	require.Equal(t, 5, processor.ProcessAll(t.Context()).Sent)
	keyed("repeated after it was sent")
	_, err = outbox.SendAgain(p.db, outbox.RedriveOptions{Filter: outbox.Filter{IDs: []int64{second.ID}}})
	require.NoError(t, err)
	p.expect("quick 1", "quick 2", "slow 1", "slow 2", "keyed", "after Cancel", "after Cancel")
}
