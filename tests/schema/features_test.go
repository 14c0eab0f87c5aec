package schema

import (
	"context"
	"testing"
	"time"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/policy"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/plugin/dbresolver"
)

const chosenID = "8a59f4f5-d4a5-4f9f-835f-a0a58f99e2f2"

// typedTenants has a tenant for each type of column, as its column returns it.
var typedTenants = map[string]string{
	"uuid": "f47ac10b-58cc-4372-8567-0e02b2c3d479", "bigint": "-9223372036854775808",
}

// toRefusingToo copies messages of the type price to the topic refusing. It reads the name from the
// database, as a route to endpoints does.
func toRefusingToo(tx *gorm.DB, m outbox.Message) ([]outbox.Message, error) {
	if m.Type != "price" {
		return []outbox.Message{m}, nil
	}
	other := m
	err := tx.Raw("SELECT 'refusing'").Scan(&other.Topic).Error
	return []outbox.Message{m, other}, err
}

// enqueueJoined commits a message in a transaction of database/sql.
func enqueueJoined(t *testing.T, db *gorm.DB, m outbox.Message) outbox.Receipt {
	t.Helper()
	pool, err := db.DB()
	require.NoError(t, err)
	tx, err := pool.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	receipt, err := outbox.Enqueue(outbox.Join(db, tx), m)
	require.NoError(t, err)
	require.NoError(t, tx.Commit())
	return receipt
}

// combineFeatures takes Bytes with a MessageID through Join, the route toRefusingToo, Replace and
// a DeadLetter function.
func combineFeatures(t *testing.T, db *gorm.DB, tenant string) {
	box := &rig.Mailbox{}
	refuse := outbox.TransportFunc(func(context.Context, outbox.Delivery) (string, error) {
		return "", policy.Failure{Category: policy.CategoryTemplate}
	})
	fallBack := func(tx *gorm.DB, r outbox.Record) error {
		_, err := outbox.Enqueue(tx, outbox.Message{
			Topic: "email", Type: "after " + r.MessageID, TenantID: r.TenantID, Payload: r.Payload,
		})
		return err
	}
	p := (&rig.Rig{TB: t}).Processor(db, outbox.ProcessorConfig{
		Topics: map[string]outbox.TopicConfig{
			"email": {Transport: box}, "refusing": {Transport: refuse, DeadLetter: fallBack},
		},
	})
	m := rig.Keyed("price", tenant, "")
	m.OrderingKey, m.Replace, m.Delay = "product:1", true, time.Hour
	enqueueJoined(t, db, m)
	enqueueJoined(t, db, m) // a delayed message looks up the due time of those that it replaces
	latest := outbox.Bytes{ContentType: "application/avro", Data: []byte{0, 255}}
	m.MessageID, m.Payload, m.Delay = chosenID, latest, 0
	first := enqueueJoined(t, db, m)
	require.Equal(t, rig.Repeat(first), enqueueJoined(t, db, m))

	want := outbox.Summary{Claimed: 3, Sent: 2, Rejected: 1}
	require.Equal(t, want, rig.Counts(p.ProcessAll(t.Context())))
	require.Zero(t, rig.Counts(p.ProcessAll(t.Context())))
	require.Equal(t, []string{"price", "after " + chosenID}, box.Types())
	for _, d := range box.Deliveries() {
		got, err := outbox.Decode[outbox.Bytes](d)
		require.NoError(t, err)
		require.Equal(t, latest, got)
		require.Equal(t, tenant, d.TenantID)
	}
	f := outbox.Filter{TenantID: tenant, MessageID: chosenID}
	redacted, err := outbox.Redact(db, outbox.CancelOptions{Filter: f})
	require.NoError(t, err)
	require.EqualValues(t, 2, redacted)
}

// withEmptyReplica returns a database whose replica has no tables, and what the replica is asked.
func withEmptyReplica(t *testing.T, cfg gorm.Config) (*gorm.DB, *rig.StatementLog) {
	replica, asked := rig.OpenRecorded(t, rig.Cluster(t).CreateSchema(t), gorm.Config{})
	db := rig.OpenGorm(t, rig.PostgresSchema(t), cfg)
	require.NoError(t, db.Use(dbresolver.Register(dbresolver.Config{
		Replicas: []gorm.Dialector{postgres.New(postgres.Config{Conn: replica.ConnPool})},
	})))
	return db, asked
}

func TestPlugin_FeaturesCombineWithTypedTenantsAndReplicas(t *testing.T) {
	t.Parallel()
	for kind, tenant := range typedTenants {
		p := outbox.Plugin{
			Tenant: outbox.TenantColumn{Name: "account", Type: kind}, Route: toRefusingToo,
		}
		for _, engine := range rig.Engines {
			t.Run(kind+"/"+engine.Name, func(t *testing.T) {
				db := engine.Open(t, gorm.Config{})
				require.NoError(t, db.Use(p))
				combineFeatures(t, db, tenant)
			})
		}
		for name, prepared := range map[string]bool{"replica": false, "prepared replica": true} {
			t.Run(kind+"/"+name, func(t *testing.T) {
				db, asked := withEmptyReplica(t, gorm.Config{PrepareStmt: prepared})
				require.NoError(t, db.Use(p))
				combineFeatures(t, db, tenant)
				require.Empty(t, asked.Take())
			})
		}
	}
}
