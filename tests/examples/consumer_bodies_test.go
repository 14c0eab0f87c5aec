package examples

import (
	"fmt"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/gorm-outbox/outbox/transports/wire"
	"github.com/stretchr/testify/require"
)

// Only the next deploy handles the type of order 1, and it starts while the old replica still runs.
func keepsANewType(w *warehouse) {
	w.start("TYPE=placed")
	old, event := w.consumer, placed(1)
	event.Type = "returned"
	w.publish(event)
	old.prints(`"1" of type "returned" failed`)
	old.prints(`remedy="deploy a handler for the type`)
	w.broker.awaitDead(1)
	w.start("TYPE=returned")
	w.stopReplica(old)
	w.broker.revive()
	w.finish(0, 1)
}

func skipsATypeByName(w *warehouse) {
	w.start("TYPE=placed", "FALLBACK=1")
	event := placed(1)
	event.Type = "paid"
	w.publish(event, placed(2))
	w.finish(0, 2)
}

// Each order is replayed without its envelope.
func opensOurEnvelopes(w *warehouse) {
	structured, err := wire.StructuredCloudEvents("/shop")
	require.NoError(w, err)
	w.start()
	for i, format := range []wire.Format{wire.Envelope, wire.StandardWebhooks, structured} {
		event := placed(7 + i)
		event.EnqueuedAt = time.Now()
		encoded, err := wire.Encode(format, event)
		require.NoError(w, err)
		event.Payload = encoded.Body
		w.publish(event)
		w.awaitReservations(i + 1)
		w.publish(placed(7 + i))
	}
	w.finish(0, 7, 8, 9)
}

func keepsAnotherProducersEnvelope(member string) func(*warehouse) {
	return keepsAnEventUnder(member, "payload/envelope", "unwrap it in Convert")
}

// keepsAnEventUnder publishes an event inside an object, which only the next deploy unwraps.
func keepsAnEventUnder(member, failure, remedy string) func(*warehouse) {
	return func(w *warehouse) {
		w.start()
		w.publish(withBody(7, `{"pattern": "order", %q: {"order": 7}}`, member))
		w.consumer.prints(failure)
		w.consumer.prints(remedy)
		w.broker.awaitDead(1)
		w.stop()
		require.Zero(w, rig.Scalar[int](w, w.DB, "SELECT count(*) FROM outbox_processed"))

		w.start("UNWRAP=" + member)
		w.broker.revive()
		w.finish(0, 7)
	}
}

func handlesEventsThatLookLikeEnvelopes(w *warehouse) {
	w.start()
	w.publish(withBody(1, `{"order": 1, "data": {"order": 6}}`),
		withBody(2, `{"order": 2, "payload": %q}`, `{"order": 6}`))
	w.finish(0, 1, 2)
}

func keepsALargeInteger(w *warehouse) {
	const order = 616581622363398142
	w.start("UNTYPED=1")
	w.publish(withBody(1, `{"order": %d, "items": 2}`, order))
	w.finish(0, order)
}

func withBody(order int, format string, args ...any) outbox.Delivery {
	event := placed(order)
	event.Payload = fmt.Appendf(nil, format, args...)
	return event
}
