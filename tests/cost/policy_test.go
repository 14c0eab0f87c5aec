package cost

import (
	"slices"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"gorm.io/gorm"
)

// underPolicy returns a layout whose calls run under row-level security, but see every record.
func underPolicy(l layout) layout {
	prepare := l.prepare
	l.prepare = func(d *database, t *testing.T, db *gorm.DB) {
		prepare(d, t, db)
		rig.Exec(t, db, `ALTER TABLE outbox ENABLE ROW LEVEL SECURITY;
			CREATE POLICY tenants ON outbox USING (tenant_id <> current_user);
			GRANT ALL ON ALL TABLES IN SCHEMA public TO pg_monitor;
			GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO pg_monitor;
			SET ROLE pg_monitor`)
	}
	return l
}

// Under a policy, PostgreSQL searches an index only for terms that cannot leak a hidden row.
func TestRowLevelSecurityKeepsTheRangesOfIndexes(t *testing.T) {
	rig.Long(t, "large tables")
	create := postgresEngine.start(t)
	measure := func(l layout) []result {
		d := &database{engine: postgresEngine, dsn: create(t), scale: factor}
		d.addPast(t, d.connect(t, l.plugin, nil), justNow, l.plugin.DeleteSent)
		return d.measure(t, l)
	}
	for _, l := range []layout{
		{"beside bursts", outbox.Plugin{}, fillWithBursts, slices.Concat(lookups(), besideBursts)},
		{"in bulk", outbox.Plugin{}, addOld, inBulk},
		{
			"delivery", outbox.Plugin{Fair: true, DeleteSent: true}, arrive(manyTenants, ownKeys),
			[]entry{drain(2*burst, accepting)},
		},
	} {
		without, with := measure(l), measure(underPolicy(l))
		for i, entry := range l.entries {
			t.Run(l.name+"/"+entry.name, func(t *testing.T) { checkNear(t, without[i], with[i], 0) })
		}
	}
}
