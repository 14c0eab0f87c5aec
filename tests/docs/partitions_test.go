package docs

import (
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

// partitionByTenant replaces the empty table by one with two partitions and the same indexes.
const partitionByTenant = `DO $$
DECLARE
	indexes text[] := ARRAY(
		SELECT indexdef FROM pg_indexes WHERE tablename = 'outbox' AND indexname <> 'outbox_pkey');
	definition text;
BEGIN
	CREATE TABLE parted (LIKE outbox, PRIMARY KEY (id, tenant_id)) PARTITION BY HASH (tenant_id);
	DROP TABLE outbox;
	ALTER TABLE parted RENAME TO outbox;
	CREATE SEQUENCE outbox_id_seq OWNED BY outbox.id;
	ALTER TABLE outbox ALTER id SET DEFAULT nextval('outbox_id_seq');
	CREATE TABLE outbox_0 PARTITION OF outbox FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE outbox_1 PARTITION OF outbox FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	FOREACH definition IN ARRAY indexes LOOP
		EXECUTE definition;
	END LOOP;
END $$`

func TestAPartitionedTableNeedsSkipMigrate(t *testing.T) {
	dsn := rig.CreateDatabase(t)
	open := func() *gorm.DB { return rig.OpenGorm(t, postgres.Open(dsn), gorm.Config{}) }
	require.NoError(t, open().Use(outbox.Plugin{}))
	db := open()
	rig.Exec(t, db, partitionByTenant)
	require.ErrorContains(t, open().Use(outbox.Plugin{}), "outbox: migrate")

	require.NoError(t, db.Use(outbox.Plugin{SkipMigrate: true}))
	rig.Enqueue(t, db, rig.Keyed("welcome", "north", "welcome:1"),
		outbox.Message{Topic: "email", TenantID: "south", OrderingKey: "user:1"})
	require.Equal(t, 2, rig.Drain(t, db, &rig.Mailbox{}).Sent)
}
