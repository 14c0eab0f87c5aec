package outbox

import (
	"time"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"gorm.io/gorm"
)

// ConsumeOnce runs fn only once for each consumer and message, even if the message is delivered
// again. It is the inbox that matches the outbox. It stores a marker in the same transaction as the
// changes of fn. If the process crashes, neither is committed. If the message is delivered again,
// ConsumeOnce finds the marker and does not call fn:
//
//	err := db.Transaction(func(tx *gorm.DB) error {
//		_, err := outbox.ConsumeOnce(tx, "credits", delivery.MessageID, func(tx *gorm.DB) error {
//			return grantCredits(tx, delivery)
//		})
//		return err
//	})
//
// ran reports whether fn ran successfully. If fn returns an error or panics, ConsumeOnce rolls back
// the marker and the changes of fn to a savepoint, and returns the error or lets the panic
// continue. The rest of the transaction stays usable, unless the savepoint is lost, as it is after
// a deadlock on MySQL. ConsumeOnce then rolls back the whole transaction, so that later statements
// and the commit fail. If two calls for the same message run at the same time, one waits for the
// other.
//
// ConsumeOnce returns [ErrNoTransaction] if tx is not a transaction, and [ErrInvalid] if consumer
// or messageID is empty or longer than 200 characters. Markers are kept until
// [Retention].Consumed or [PurgeConsumed] deletes them.
func ConsumeOnce(
	tx *gorm.DB, consumer, messageID string, fn func(tx *gorm.DB) error,
) (ran bool, err error) {
	return Plugin{}.ConsumeOnce(tx, consumer, messageID, fn)
}

// ConsumeOnce is like the function [ConsumeOnce], for the plugin's outbox.
func (p Plugin) ConsumeOnce(
	tx *gorm.DB, consumer, messageID string, fn func(tx *gorm.DB) error,
) (ran bool, err error) {
	in, err := p.findInTransaction(tx)
	if err != nil {
		return false, err
	}
	return in.consumeOnce(tx, "", consumer, messageID, fn)
}

// ConsumeOnceFor is like [ConsumeOnce] for a message of a tenant. Two tenants can use the same
// messageID for different messages. An empty tenantID stands for any tenant: a message counts as
// consumed for all of them after ConsumeOnce, and for ConsumeOnce after any of them.
//
// A message of a tenant has two markers. On a sharded server they are on the shard with the
// tenant's rows, so that they commit together with the changes of fn, and markers without a tenant
// do not count.
func ConsumeOnceFor(
	tx *gorm.DB, tenantID, consumer, messageID string, fn func(tx *gorm.DB) error,
) (ran bool, err error) {
	return Plugin{}.ConsumeOnceFor(tx, tenantID, consumer, messageID, fn)
}

// ConsumeOnceFor is like the function [ConsumeOnceFor], for the plugin's outbox.
func (p Plugin) ConsumeOnceFor(
	tx *gorm.DB, tenantID, consumer, messageID string, fn func(tx *gorm.DB) error,
) (ran bool, err error) {
	in, err := p.findInTransaction(tx)
	if err != nil {
		return false, err
	}
	if err := check.Text("tenantID", tenantID, maxName); err != nil {
		return false, err
	}
	return in.consumeOnce(tx, tenantID, consumer, messageID, fn)
}

func (in *installation) consumeOnce(
	tx *gorm.DB, tenantID, consumer, messageID string, fn func(tx *gorm.DB) error,
) (ran bool, err error) {
	if err := checkConsumption(consumer, messageID, fn); err != nil {
		return false, err
	}
	inner := tx.Session(&gorm.Session{NewDB: true, Context: tx.Statement.Context})
	err = store.Savepoint(inner, func() error {
		ran, err = in.store.MarkConsumed(inner, consumer, messageID, tenantID)
		if err != nil || !ran {
			return wrap("mark message as consumed", err)
		}
		return fn(inner)
	})
	return ran && err == nil, err
}

// checkConsumption validates the arguments of [ConsumeOnce].
func checkConsumption(consumer, messageID string, fn func(tx *gorm.DB) error) error {
	for name, text := range map[string]string{"consumer": consumer, "messageID": messageID} {
		if text == "" {
			return check.Invalid("%s is empty", name)
		}
		if err := check.Text(name, text, maxName); err != nil {
			return err
		}
	}
	if fn == nil {
		return check.Invalid("fn is nil")
	}
	return nil
}

// PurgeConsumed deletes the markers of [ConsumeOnce] that are older than olderThan and returns
// their number. It works in short transactions and stops when the context of the handle ends.
//
// Keep markers longer than any redelivery can take, including a redrive and a restored backup. A
// message that arrives after its marker has been deleted is consumed again.
func PurgeConsumed(db *gorm.DB, olderThan time.Duration) (int64, error) {
	return Plugin{}.PurgeConsumed(db, olderThan)
}

// PurgeConsumed is like the function [PurgeConsumed], for the plugin's outbox.
func (p Plugin) PurgeConsumed(db *gorm.DB, olderThan time.Duration) (int64, error) {
	in, err := p.find(db)
	if err != nil {
		return 0, err
	}
	if olderThan <= 0 {
		return 0, check.Invalid("the age of markers to purge is %v, must be above 0", olderThan)
	}
	n, err := in.store.PurgeConsumed(db, olderThan)
	return n, wrap("purge consumed markers", err)
}
