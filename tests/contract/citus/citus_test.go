//go:build citus

// Package citus runs the contract on a Citus cluster that the caller provides; see make test-citus.
package citus

import (
	"crypto/rand"
	"fmt"
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/gorm-outbox/outbox/tests/internal/citus"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
)

const instructions = `These tests need a cluster of Citus 12 or later, and do not start one. Run

	make test-citus OUTBOX_CITUS_DSN=postgres://user:password@coordinator:5432/database

The database must have the extension citus, and the user must be allowed to create schemas and
roles. The coordinator must be registered, and have a worker node. Each check creates a schema named
outbox_test_… and drops it afterwards.`

// cluster is the Citus cluster of OUTBOX_CITUS_DSN.
type cluster struct {
	config *pgx.ConnConfig
	admin  *gorm.DB
}

func connect(t *testing.T) cluster {
	dsn := os.Getenv("OUTBOX_CITUS_DSN")
	if dsn == "" {
		t.Fatalf("OUTBOX_CITUS_DSN is not set. %s", instructions)
	}
	config, err := pgx.ParseConfig(dsn)
	require.NoError(t, err, instructions)
	admin := rig.OpenGorm(t, postgres.Open(dsn), gorm.Config{})
	var group int
	if err := admin.Raw("SELECT groupid FROM pg_dist_local_group").Row().Scan(&group); err != nil {
		t.Fatalf("The database does not have Citus: %v. %s", err, instructions)
	}
	if group != 0 {
		t.Fatalf("The server is a worker node, not the coordinator. %s", instructions)
	}
	return cluster{config, admin}
}

// createPlainSchema creates a schema, which is dropped with the test.
func (c cluster) createPlainSchema(t testing.TB) string {
	schema := "outbox_test_" + strings.ToLower(rand.Text())
	rig.Exec(t, c.admin, "CREATE SCHEMA "+schema)
	t.Cleanup(func() { rig.Exec(t, c.admin, "DROP SCHEMA "+schema+" CASCADE") })
	return schema
}

// createSchema is like createPlainSchema, but distributes the schema.
func (c cluster) createSchema(t testing.TB) string {
	schema := c.createPlainSchema(t)
	rig.Exec(t, c.admin, fmt.Sprintf("SELECT citus_schema_distribute('%s')", schema))
	return schema
}

// settings are the settings of a session.
type settings map[string]string

func (c cluster) open(s settings) gorm.Dialector {
	own := c.config.Copy()
	maps.Copy(own.RuntimeParams, s)
	return postgres.New(postgres.Config{Conn: stdlib.OpenDB(*own)})
}

func TestContractOnCitus(t *testing.T) {
	c := connect(t)
	rig.Contract(t, func(t testing.TB) gorm.Dialector {
		if citus.IsUpsertCheck(t.Name()) {
			t.Skip("Citus does not support upserts of models that declare messages")
		}
		return c.open(settings{"search_path": c.createSchema(t)})
	}, gorm.Config{})
}

func TestContractWithAPlainOutbox(t *testing.T) {
	c := connect(t)
	rig.Contract(t, func(t testing.TB) gorm.Dialector {
		return c.open(settings{"search_path": c.createPlainSchema(t)})
	}, gorm.Config{})
}
