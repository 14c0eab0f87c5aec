//go:build citus

package citus

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/stretchr/testify/require"
	"gorm.io/gorm"
)

func TestThePlanRepairsAnInterruptedIndexBuild(t *testing.T) {
	c := connect(t)
	schema := c.createSchema(t)
	db := rig.OpenGorm(t, c.open(settings{"search_path": schema}), gorm.Config{})
	require.NoError(t, db.Use(outbox.Plugin{}))
	rig.Enqueue(t, db, rig.Mail("x"))
	require.Empty(t, warnings(t, db))
	rig.Exec(t, db, "DROP INDEX outbox_dead")

	writer := rig.Begin(t, db)
	rig.Exec(t, writer, "UPDATE outbox SET attempts = 1")
	impatient := rig.OpenGorm(t,
		c.open(settings{"search_path": schema, "lock_timeout": "200ms"}), gorm.Config{})
	require.Error(t, impatient.Exec(plan(t, db)[0]).Error)
	require.NoError(t, writer.Rollback().Error)
	require.Contains(t, warnings(t, db), "DROP INDEX CONCURRENTLY outbox_dead; CREATE INDEX CONCURRENTLY")

	for _, step := range plan(t, db) {
		rig.Exec(t, db, step)
	}
	require.Empty(t, plan(t, db))
	require.Empty(t, warnings(t, db))
	rig.Exec(t, db, "REINDEX INDEX outbox_dead") // fails if the worker node lacks the index
}

func plan(t *testing.T, db *gorm.DB) []string {
	steps, err := outbox.MigrationPlan(db)
	require.NoError(t, err)
	return steps
}

// warnings returns what NewProcessor logs.
func warnings(t *testing.T, db *gorm.DB) string {
	var logged strings.Builder
	_, err := outbox.NewProcessor(db, outbox.ProcessorConfig{
		Transports: rig.Only(rig.Accept), Logger: slog.New(slog.NewTextHandler(&logged, nil)),
	})
	require.NoError(t, err)
	return logged.String()
}
