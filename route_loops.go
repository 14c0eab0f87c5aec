package outbox

import (
	"maps"
	"slices"
	"strings"

	"github.com/gorm-outbox/outbox/internal/dbconn"
	"github.com/gorm-outbox/outbox/internal/keys"
	"gorm.io/gorm"
)

// A fallback is a message that a DeadLetter or Undelivered function enqueues. If a Route sent it
// back to where it failed, it would fail again and cause another fallback, without end. The loop
// can span several topics, so each fallback stores where all of its predecessors have failed.

// failedChannels has a keys.Channel for each topic and type that a fallback must not return to.
type failedChannels []string

// passUndelivered calls a DeadLetter or Undelivered function for a record.
func (in *installation) passUndelivered(
	tx *gorm.DB, r Record, handle func(*gorm.DB, Record) error,
) error {
	earlier, _ := r.Headers[keys.FailedHeader].(string)
	failed := failedChannels(strings.Fields(earlier))
	if !failed.has(r.Topic, r.Type) {
		failed = append(failed, keys.Channel(r.Topic, r.Type))
	}
	// The transaction is the key, because the function may give its handle another context.
	if id := dbconn.Identity(tx); id != nil {
		in.fallbacks.Store(id, failed)
		defer in.fallbacks.Delete(id)
	}
	return handle(tx, r)
}

// failedIn returns nil unless the messages that tx enqueues are fallbacks.
func (in *installation) failedIn(tx *gorm.DB) failedChannels {
	stored, _ := in.fallbacks.Load(dbconn.Identity(tx))
	failed, _ := stored.(failedChannels)
	return failed
}

func (f failedChannels) has(topic, kind string) bool {
	return slices.Contains(f, keys.Channel(topic, kind))
}

// restrict returns the routed copies of the fallback m that are written. A route that returns to a
// failed channel is fanning m out like the original, whose other destinations have their copies
// already. It then keeps only the copies on m's own topic, if there are any.
func (f failedChannels) restrict(m Message, routed []Message) []Message {
	returns := func(c Message) bool {
		unchanged := c.Topic == m.Topic && c.Type == m.Type && c.Recipient == m.Recipient &&
			c.TenantID == m.TenantID
		return !unchanged && f.has(c.Topic, c.Type)
	}
	kept := slices.DeleteFunc(slices.Clone(routed), returns)
	named := func(c Message) bool { return c.Topic == m.Topic }
	if len(kept) < len(routed) && slices.ContainsFunc(kept, named) {
		kept = slices.DeleteFunc(kept, func(c Message) bool { return !named(c) })
	}
	for i := range kept {
		headers := map[string]string{}
		maps.Copy(headers, kept[i].Headers)
		headers[keys.FailedHeader] = strings.Join(f, " ")
		kept[i].Headers = headers
	}
	return kept
}
