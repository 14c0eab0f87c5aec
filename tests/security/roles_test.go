package security

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/tests/internal/rig"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"gorm.io/driver/mysql"
	"gorm.io/gorm"
)

// grants returns the SQL of the guides: for the service, for each task, and for features. It reads
// every page, because make compat runs it on the guides of the last release.
func grants(t *testing.T) (service, tasks, features string) {
	pages, err := filepath.Glob("../../docs/*.md")
	require.NoError(t, err)
	var guides []byte
	for _, page := range pages {
		text, err := os.ReadFile(page)
		require.NoError(t, err)
		guides = append(guides, text...)
	}
	block := func(start string) string {
		found := regexp.MustCompile("```sql\n("+start+"[^`]*)```").FindAllSubmatch(guides, -1)
		require.Len(t, found, 1, start)
		return string(found[0][1])
	}
	return block("GRANT SELECT"), block("-- Enqueues messages"), block("-- The application enqueues")
}

// denials fails the test for every statement that lacks a privilege, because a processor only logs
// some of them.
type denials struct{ t *testing.T }

type statementKey struct{}

func (denials) TraceQueryStart(ctx context.Context, _ *pgx.Conn, q pgx.TraceQueryStartData) context.Context {
	return context.WithValue(ctx, statementKey{}, q.SQL)
}

func (d denials) TraceQueryEnd(ctx context.Context, conn *pgx.Conn, q pgx.TraceQueryEndData) {
	var denied *pgconn.PgError
	if errors.As(q.Err, &denied) && denied.Code == "42501" {
		d.t.Errorf("%s lacks a privilege for %s", conn.Config().User, ctx.Value(statementKey{}))
	}
}

// withRoles returns an outbox with the roles, and a function that connects as one of them.
func withRoles(t *testing.T, p outbox.Plugin, names ...string) (*rig.Rig, func(role string) *gorm.DB) {
	r := rig.NewOn(t, rig.Cluster(t), p)
	for _, role := range names {
		r.Exec("CREATE ROLE " + role + " LOGIN")
		t.Cleanup(func() { r.Exec("DROP OWNED BY " + role); r.Exec("DROP ROLE " + role) })
	}
	return r, func(role string) *gorm.DB {
		return r.Open(func(c *pgx.ConnConfig) { c.User, c.Tracer = role, denials{t} })
	}
}

func TestOneRoleRunsEveryFeature(t *testing.T) {
	plugin := everyOption
	plugin.Fair = true
	r, as := withRoles(t, plugin, "shop")
	service, _, _ := grants(t)
	r.Exec(service)
	shop := as("shop")
	require.NoError(t, outbox.Migrate(shop), "a current schema needs no privilege")
	roles{r.DB, shop, shop, shop, shop, shop}.useEveryFeature(t)
	unwatched := r.Open(func(c *pgx.ConnConfig) { c.User = "shop" })
	require.ErrorContains(t, unwatched.Exec("ALTER TABLE outbox ADD COLUMN x int").Error, "42501")
}

func TestOneRoleRunsEveryFeatureOnMySQL(t *testing.T) {
	dsn := rig.MySQLDSN(t)
	owner := rig.OpenGorm(t, mysql.Open(dsn), gorm.Config{})
	require.NoError(t, everyOption.Migrate(owner))
	config, err := driver.ParseDSN(dsn)
	require.NoError(t, err)
	config.User, config.Passwd = config.DBName, ""
	rig.Exec(t, owner, "CREATE USER "+config.User)
	t.Cleanup(func() { rig.Exec(t, owner, "DROP USER "+config.User) })
	rig.Exec(t, owner, "GRANT SELECT, INSERT, UPDATE, DELETE ON "+config.DBName+".* TO "+config.User)
	shop := rig.OpenGorm(t, mysql.Open(config.FormatDSN()), gorm.Config{})
	require.NoError(t, shop.Use(everyOption))
	roles{owner, shop, shop, shop, shop, shop}.useEveryFeature(t)
	require.ErrorContains(t, shop.Exec("ALTER TABLE outbox ADD COLUMN x int").Error, "denied")
}

func TestRolesForEachTaskRunEveryFeature(t *testing.T) {
	r, as := withRoles(t, everyOption, "shop_app", "shop_worker", "shop_hooks", "shop_operator", "shop_support")
	_, tasks, features := grants(t)
	r.Exec(tasks)
	unwatched := func(role string) *gorm.DB { return r.Open(func(c *pgx.ConnConfig) { c.User = role }) }
	requireNoFurtherPrivileges(t,
		unwatched("shop_app"), unwatched("shop_worker"), unwatched("shop_hooks"), unwatched("shop_operator"))
	all := roles{r.DB, as("shop_app"), as("shop_worker"), as("shop_hooks"), as("shop_operator"), as("shop_support")}
	all.useBasicFeatures(t)
	r.Exec(features)
	all.useFurtherFeatures(t)
}

func requireNoFurtherPrivileges(t *testing.T, app, worker, hooks, operator *gorm.DB) {
	const insert = "INSERT INTO outbox SELECT * FROM outbox"
	for statement, roles := range map[string][]*gorm.DB{
		"SELECT payload FROM outbox":           {app, hooks, operator},
		"SELECT recipient FROM outbox":         {app, hooks, operator},
		"UPDATE outbox SET recipient = 'x'":    {app, worker, hooks, operator},
		"UPDATE outbox SET payload = '1'":      {app, worker, hooks, operator},
		"UPDATE outbox SET topic = 'x'":        {app, worker, hooks, operator},
		"UPDATE outbox SET status = 'pending'": {app, hooks},
		"DELETE FROM outbox":                   {app, worker, hooks},
		insert:                                 {worker, hooks, operator},
		"ALTER TABLE outbox ADD COLUMN x int":  {app, worker, hooks, operator},
	} {
		for _, role := range roles {
			require.ErrorContains(t, role.Exec(statement).Error, "42501", statement)
		}
	}
	_, err := outbox.List(operator, outbox.ListOptions{Filter: outbox.Filter{All: true}, Reveal: true})
	require.ErrorContains(t, err, "42501")
}

func TestFairNeedsNoCatalog(t *testing.T) {
	for name, layout := range map[string]string{"plain": "SELECT 1", "partitioned": partitionByTenant} {
		t.Run(name, func(t *testing.T) {
			r, _ := withRoles(t, outbox.Plugin{Fair: true}, "shop")
			r.Enqueue(3, outbox.Message{Topic: rig.Orders})
			r.Exec(layout)
			service, _, _ := grants(t)
			r.Exec(service)
			// These partitions have no indexes, so the server would spend seconds compiling a claim.
			shop := r.Open(func(c *pgx.ConnConfig) { c.User = "shop" }, rig.Setting("jit", "off"))
			r.Exec("REVOKE SELECT ON pg_class, pg_inherits, pg_partitioned_table FROM PUBLIC")
			require.ErrorContains(t, shop.Exec("SELECT 1 FROM pg_class").Error, "42501")

			summary := r.Processor(shop, outbox.ProcessorConfig{Transports: rig.Only(rig.Accept)}).
				ProcessAll(t.Context())

			require.Empty(t, summary.LastError)
			require.Equal(t, 3, r.Count("status = 'sent'"))
		})
	}
}

// The server would log every statement that it refuses. Here, the role's tracer fails the test.
func TestScheduledKeysCauseNoRefusalWithoutTheCatalog(t *testing.T) {
	for _, catalog := range []string{"pg_class", "pg_index", "pg_attribute", "pg_namespace"} {
		t.Run(catalog, func(t *testing.T) {
			r, as := withRoles(t, outbox.Plugin{}, "shop")
			r.Enqueue(1500, outbox.Message{Delay: time.Hour}) // more than one step of a walk visits
			r.Exec("UPDATE outbox SET ordering_key = 'booking:' || id")
			r.Enqueue(1, outbox.Message{OrderingKey: "parcel"})
			service, _, _ := grants(t)
			r.Exec(service)
			p := r.Processor(as("shop"), outbox.ProcessorConfig{})
			r.Exec("REVOKE SELECT ON " + catalog + " FROM PUBLIC")

			summary := p.ProcessAll(t.Context())

			require.Empty(t, summary.LastError)
			require.Equal(t, 1, summary.Sent)
		})
	}
}

const partitionByTenant = `DO $$ BEGIN
	CREATE TABLE parted (LIKE outbox, PRIMARY KEY (id, tenant_id)) PARTITION BY HASH (tenant_id);
	CREATE TABLE outbox_0 PARTITION OF parted FOR VALUES WITH (MODULUS 2, REMAINDER 0);
	CREATE TABLE outbox_1 PARTITION OF parted FOR VALUES WITH (MODULUS 2, REMAINDER 1);
	INSERT INTO parted SELECT * FROM outbox;
	DROP TABLE outbox;
	ALTER TABLE parted RENAME TO outbox;
	CREATE SEQUENCE outbox_id_seq OWNED BY outbox.id;
END $$`
