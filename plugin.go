package outbox

import (
	"context"
	"errors"
	"hash/fnv"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/gorm-outbox/outbox/internal/check"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/gorm-outbox/outbox/internal/wakeup"
	"gorm.io/gorm"
)

// Defaults of [Plugin].
const (
	DefaultTable       = "outbox"
	DefaultMaxAttempts = 16
	DefaultMaxPayload  = 256 << 10
)

// Plugin installs an outbox in a GORM database:
//
//	db.Use(outbox.Plugin{})
//
// The zero value is ready to use. Installing creates or updates the tables of the outbox, but
// starts nothing.
//
// A second db.Use for the same table returns gorm.ErrRegistered, whose text is only "registered".
// Install the outbox once, where the application opens its database.
//
// A database can have several outboxes, each with its own table. Install a Plugin for each table.
// The functions of this package use the outbox on the default table or, if there is only one
// outbox, that one. For any other outbox, call the methods of a Plugin with its Table. These
// methods ignore the other fields and use the options with which the outbox was installed.
type Plugin struct {
	// Table is the table of the messages, optionally with an existing schema ("app.outbox").
	// Letters, digits and underscores, at most 50 characters. Empty: "outbox". The NamingStrategy
	// of the application does not change the name.
	Table string
	// Tenant is the column that identifies the tenant of a message. Zero: tenant_id, text.
	Tenant TenantColumn
	// MaxAttempts is the maximum number of attempts for messages that do not set their own. 1 to
	// 1000; zero: 16. Together with the Backoff of the processor, it determines how long a provider
	// can be down before messages fail: 30 hours with the defaults, and about five more for each
	// further attempt.
	MaxAttempts int
	// MaxPayload is the maximum size of a payload as JSON, in bytes. Zero: 256 KiB. Store larger
	// data elsewhere and put its key in the message.
	MaxPayload int
	// Topics lists the allowed topics. Enqueue refuses all others, because a message with a
	// mistyped topic would wait for a transport that does not exist. Empty: all topics are allowed.
	Topics []string
	// SkipMigrate disables the migration in db.Use. The application then runs [MigrationSQL] or
	// [Migrate] itself.
	SkipMigrate bool
	// WakeUp makes Enqueue wake the processors of other processes, so that they deliver a message
	// milliseconds after its commit instead of at the next poll. It needs PostgreSQL, and a
	// [Listener] in those processes. Enqueue sends them a NOTIFY outside the caller's transaction.
	// Without it, Enqueue wakes only the processors that were made from the same gorm.Open, and so
	// none of a [Fleet].
	WakeUp bool
	// DeleteSent deletes the record of a message once it has been sent, for applications that need
	// no history. An idempotency key then prevents duplicates only until the message has been sent.
	DeleteSent bool
	// Fair gives every tenant a share of each claim, so that the backlog of one tenant does not
	// delay the messages of others. Messages with an OrderingKey are shared between keys instead.
	// All processes must use the same value.
	//
	// Fair needs an index by tenant, which the migration creates. If a PostgreSQL table has more
	// than 10,000 records, the migration fails until you have created the index yourself. Its error
	// contains the statement, which does not block other users of the table.
	Fair bool
	// Headers, if set, returns headers to add to every enqueued message, such as a trace context or
	// a request id. It receives the context of the handle. Headers that the message sets take
	// precedence.
	Headers func(ctx context.Context) map[string]string
	// Instrument, if set, observes the outbox for traces and metrics. Package oteloutbox implements
	// it for OpenTelemetry.
	Instrument Instrument
}

// TenantColumn is the name and the type of the tenant column.
type TenantColumn struct {
	// Name is the name of the column. Empty: "tenant_id".
	Name string
	// Type is "text", "uuid" or "bigint". Empty: "text". Unless it is text, every message needs a
	// TenantID.
	Type string
}

// Name returns the name under which GORM registers the plugin. Each table has its own.
func (p Plugin) Name() string {
	if p.Table == "" || p.Table == DefaultTable {
		return "outbox"
	}
	return "outbox:" + p.Table
}

// Initialize is called by db.Use. It validates the options and runs the migration, unless
// SkipMigrate is set.
func (p Plugin) Initialize(db *gorm.DB) error {
	if _, installed := db.Plugins[installationKey(p)]; installed {
		// dbresolver initializes the primary's plugins again for its replicas, which need no outbox
		// of their own. Another handle with the same gorm.Config needs the callbacks.
		return registerCallbacks(db)
	}
	in, err := newInstallation(db.Dialector.Name(), p)
	if err != nil {
		return err
	}
	store.KeepSessions(db)
	if err := in.prepare(db); err != nil {
		return err
	}
	if !p.SkipMigrate {
		if err := in.migrate(db); err != nil {
			return err
		}
	}
	if err := registerCallbacks(db); err != nil {
		return err
	}
	// GORM keeps p as the caller passed it, so the installation is stored separately.
	db.Plugins[in.Name()] = in
	return nil
}

var (
	tablePattern = regexp.MustCompile(
		`^([A-Za-z_][A-Za-z0-9_]{0,62}\.)?[A-Za-z_][A-Za-z0-9_]{0,49}$`,
	)
	columnPattern = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]{0,62}$`)
)

// withDefaults replaces zero values by their defaults.
func (p Plugin) withDefaults() Plugin {
	if p.Table == "" {
		p.Table = DefaultTable
	}
	if p.Tenant.Name == "" {
		p.Tenant.Name = "tenant_id"
	}
	if p.Tenant.Type == "" {
		p.Tenant.Type = "text"
	}
	if p.MaxAttempts == 0 {
		p.MaxAttempts = DefaultMaxAttempts
	}
	if p.MaxPayload == 0 {
		p.MaxPayload = DefaultMaxPayload
	}
	p.Topics = slices.Clone(p.Topics)
	return p
}

// validate checks a Plugin with defaults.
func (p Plugin) validate() error {
	var found check.Problems
	found.Unless(tablePattern.MatchString(p.Table),
		"Table %q must be letters, digits and underscores, not starting with a digit, at "+
			"most 50 characters, optionally with a schema and a dot before it", p.Table)
	column := p.Tenant.Name
	found.Unless(columnPattern.MatchString(column) && !store.HasColumn(Record{}, column),
		"Tenant.Name %q must be letters, digits and underscores, and none of "+
			"the outbox's other columns", column)
	found.Unless(slices.Contains([]string{"text", "uuid", "bigint"}, p.Tenant.Type),
		"Tenant.Type %q must be text, uuid or bigint", p.Tenant.Type)
	check.Between(&found, "MaxAttempts", p.MaxAttempts, 1, maxAttemptsLimit)
	found.Unless(p.MaxPayload >= 1 && p.MaxPayload <= maxPayloadLimit,
		"MaxPayload is %d, must be 1 to %d bytes", p.MaxPayload, maxPayloadLimit)
	p.checkTopics(&found)
	return found.Err("plugin " + p.Name())
}

func (p Plugin) checkTopics(found *check.Problems) {
	for i, topic := range p.Topics {
		if err := checkTopicName(topic); err != nil {
			found.Addf("Topics[%d]: %w", i, check.Reason(err))
		} else if slices.Contains(p.Topics[:i], topic) {
			found.Addf("Topics has %q twice", topic)
		}
	}
}

const (
	maxAttemptsLimit = 1000
	maxPayloadLimit  = 64 << 20 // jsonb allows 256 MB, but rows of that size do not suit a queue
)

var _ gorm.Plugin = Plugin{}

// installation is an outbox that a plugin has installed in a database. GORM keeps it in its list of
// plugins, where every handle of the database finds it.
type installation struct {
	plugin   Plugin // with defaults
	store    *store.Store
	notifier *wakeup.Notifier
}

// newInstallation validates p. engine is the name of the GORM dialector.
func newInstallation(engine string, p Plugin) (*installation, error) {
	p = p.withDefaults()
	if err := p.validate(); err != nil {
		return nil, err
	}
	s, err := store.New(engine, store.Options{
		Table: p.Table, TenantName: p.Tenant.Name, TenantType: p.Tenant.Type,
		DeleteSent: p.DeleteSent, Fair: p.Fair, Record: Record{},
	})
	if err != nil {
		return nil, check.Invalid("plugin %s: %w", p.Name(), err)
	}
	return &installation{plugin: p, store: s, notifier: &wakeup.Notifier{}}, nil
}

// prepare configures a handle for the outbox. It returns an error if a setting of the handle
// prevents this.
func (in *installation) prepare(db *gorm.DB) error {
	return in.refused("install", in.store.Prepare(contextOf(db), db))
}

// contextOf returns the context of the handle.
func contextOf(db *gorm.DB) context.Context {
	if db.Statement != nil && db.Statement.Context != nil {
		return db.Statement.Context
	}
	return context.Background()
}

// refused returns an [ErrInvalid] if the database is unsuitable. To any other error it adds the
// failed operation.
func (in *installation) refused(what string, err error) error {
	if errors.As(err, new(store.SettingError)) {
		return check.Invalid("plugin %s: %w", in.plugin.Name(), err)
	}
	return wrap(what+" "+in.plugin.Table, err)
}

// Name returns the key under which GORM keeps the installation.
func (in *installation) Name() string { return installationKey(in.plugin) }

// Initialize implements gorm.Plugin. It does nothing, because [Plugin.Initialize] has done the
// work.
func (in *installation) Initialize(*gorm.DB) error { return nil }

func installationKey(p Plugin) string { return p.Name() + " installation" }

// find returns the outbox for workers and operators. They need all its records in one database.
func (p Plugin) find(db *gorm.DB) (*installation, error) {
	in, err := p.installed(db)
	if err == nil && in.store.Sharded() {
		return nil, check.Invalid(
			"the handle reaches all shards of a Vitess keyspace; use one on a " +
				"single shard, such as \"shop:-80\": see Fleet and VitessShards")
	}
	return in, err
}

// installed returns the outbox on the plugin's table. For a Plugin without a Table, it returns the
// outbox on the default table or, if there is only one outbox, that one.
func (p Plugin) installed(db *gorm.DB) (*installation, error) {
	if db == nil || db.Config == nil {
		return nil, check.Because(ErrNotInstalled, "plugin %s: the handle is nil", p.Name())
	}
	if in, ok := db.Plugins[installationKey(p)].(*installation); ok {
		return in, nil
	}
	all := installations(db)
	if p.Table == "" && len(all) == 1 {
		return all[0], nil
	}
	return nil, check.Because(
		ErrNotInstalled, "no outbox on table %s: %s", p.withDefaults().Table, advice(all),
	)
}

// findInTransaction is like find, and returns an error if tx is not a transaction.
func (p Plugin) findInTransaction(tx *gorm.DB) (*installation, error) {
	if err := checkTransaction(tx); err != nil {
		return nil, err
	}
	return p.installed(tx)
}

func installations(db *gorm.DB) (all []*installation) {
	for _, plugin := range db.Plugins {
		if in, ok := plugin.(*installation); ok {
			all = append(all, in)
		}
	}
	return all
}

// advice tells a caller who asked for an outbox that is not installed what to do.
func advice(all []*installation) string {
	if len(all) == 0 {
		return "call db.Use with its Plugin at start"
	}
	var tables []string
	for _, in := range all {
		tables = append(tables, in.plugin.Table)
	}
	sort.Strings(tables)
	return "outboxes are installed on " + strings.Join(tables, " and ") +
		"; call the methods of Plugin{Table: …}"
}

// notify wakes workers for the messages that tx has enqueued: those of this process, and with
// WakeUp those of others.
func (in *installation) notify(tx *gorm.DB) {
	if !in.plugin.WakeUp {
		in.notifier.Enqueued(store.Transaction(tx), nil)
		return
	}
	db := tx.Session(
		&gorm.Session{NewDB: true, Context: context.Background()},
	)
	pool := tx.Config.ConnPool
	in.notifier.Enqueued(store.Transaction(tx), func(ctx context.Context) {
		// errors are ignored, because the next poll finds the message
		_ = in.store.Notify(ctx, db, pool, in.channel())
	})
}

// channel returns the name of the notification channel. PostgreSQL allows at most 63 bytes.
func (in *installation) channel() string {
	name := in.plugin.Name()
	if len(name) <= 63 {
		return name
	}
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(name))
	return "outbox:" + strconv.FormatUint(sum.Sum64(), 16)
}
