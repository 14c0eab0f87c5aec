package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	driver "github.com/go-sql-driver/mysql"
	"github.com/gorm-outbox/outbox"
	"github.com/gorm-outbox/outbox/internal/health"
	"github.com/gorm-outbox/outbox/internal/store"
	"github.com/jackc/pgx/v5"
	"gorm.io/gorm"
)

// onEach runs the command on each database of --dsn. With several, it puts the name of a database
// in front of its output. An error of one does not keep the command from the others.
func (c *call) onEach(ctx context.Context, act func(context.Context) error) error {
	if len(c.dsns) == 1 {
		c.dsn = c.dsns[0]
	}
	if len(c.dsns) < 2 || c.joint {
		return act(ctx)
	}
	if c.single {
		return usageError("this command takes only one --dsn")
	}
	names, err := c.names(ctx)
	if err != nil {
		return err
	}
	if c.changes != nil && len(*c.changes) > 0 {
		if err := c.checkIDs(ctx, names); err != nil {
			return err
		}
	}
	unchecked, err := c.checkTenants(ctx, names)
	if err != nil {
		return err
	}
	var all parts
	for i, name := range names {
		c.dsn = c.dsns[i]
		all = append(all, c.on(ctx, name, func(ctx context.Context) error {
			if err := unchecked[name]; err != nil {
				return err
			}
			return act(ctx)
		}))
	}
	if c.json {
		if err := c.print(all, nil); err != nil {
			return err
		}
	}
	return all.err()
}

// checkIDs refuses an id that more than one database has, because these are different messages. If
// a database does not answer, nobody can tell.
func (c *call) checkIDs(ctx context.Context, names []string) error {
	where := map[int64]string{}
	ids := slices.Compact(slices.Sorted(slices.Values(*c.changes)))
	for i, name := range names {
		c.dsn = c.dsns[i]
		err := c.database(ctx, func(db *gorm.DB) error {
			for part := range slices.Chunk(ids, maxPage) {
				found, err := c.plugin.List(db, outbox.ListOptions{
					Filter: outbox.Filter{IDs: part, Limit: maxPage},
				})
				if err != nil {
					return err
				}
				for _, r := range found {
					if other, taken := where[r.ID]; taken {
						return usageError(fmt.Sprintf("record %d also exists in %s; pass only the "+
							"--dsn of the database that you mean", r.ID, other))
					}
					where[r.ID] = name
				}
			}
			return nil
		})
		if err != nil {
			return fmt.Errorf("nothing was changed: %s: %w", name, err)
		}
	}
	return nil
}

// checkTenants refuses a change by a key or a header if it could reach several tenants, as one
// database does. Otherwise it returns the errors of the databases that it could not check, by name.
// The command must leave those alone.
func (c *call) checkTenants(ctx context.Context, names []string) (map[string]error, error) {
	if c.selection == nil || !health.MayBeShared(c.selection()) {
		return nil, nil
	}
	o := outbox.Operation{Action: c.name, Filter: c.selection()}
	unchecked := map[string]error{}
	ask := func(destinations bool) (found []store.KeyHolder, missing []string) {
		for i, name := range names {
			if c.dsn = c.dsns[i]; unchecked[name] == nil {
				unchecked[name] = c.database(ctx, func(db *gorm.DB) error {
					holders, err := c.keyHolders(db, o, destinations)
					found = append(found, holders...)
					return err
				})
			}
			if unchecked[name] != nil {
				missing = append(missing, name)
			}
		}
		return found, missing
	}
	end := c.watch(func() string { return "looking for tenants" })
	err := health.CheckTenants(o.Filter, ask)
	end()
	if !errors.Is(err, health.ErrUnchecked) {
		return unchecked, c.hint(err)
	}
	err = fmt.Errorf("nothing was changed: %w; set --tenant", err)
	for _, name := range names {
		if cause := unchecked[name]; cause != nil {
			err = fmt.Errorf("%w; %s: %w", err, name, cause)
		}
	}
	return nil, err
}

// keyHolders is [health.KeyHolders] for a database that answers in time. Only a lookup by ID has a
// time limit. That notices a locked table, but leaves a large one the time that its scan needs.
func (c *call) keyHolders(
	db *gorm.DB, o outbox.Operation, destinations bool,
) ([]store.KeyHolder, error) {
	soon, cancel := context.WithTimeout(db.Statement.Context, connectTimeout)
	defer cancel()
	if _, err := c.plugin.Count(db.WithContext(soon), outbox.Filter{IDs: []int64{1}}); err != nil {
		return nil, err
	}
	return health.KeyHolders(db, c.plugin, o, destinations)
}

// names returns a different name for each database of --dsn. Two can differ only in their options,
// such as the schema. A malformed DSN is found before any database is changed.
func (c *call) names(ctx context.Context) (names []string, err error) {
	for i, dsn := range c.dsns {
		if slices.Contains(c.dsns[:i], dsn) {
			return nil, usageError("the same --dsn is given twice")
		}
		c.dsn = dsn
		source, err := c.source()
		if err != nil {
			return nil, err
		}
		name := source.name()
		if source.ambiguous && !parsedAsMeant(ctx, source.dsn) {
			name = fmt.Sprintf("database %d", i+1)
		}
		if slices.Contains(names, name) {
			name = fmt.Sprintf("%s (%d)", name, i+1)
		}
		names = append(names, name)
	}
	return names, nil
}

// part is what a command has printed for one database.
type part struct {
	Database string          `json:"database"`
	Result   json.RawMessage `json:"result"` // null if the command failed before it had one
	err      error
}

// on runs the command on the current database. JSON is kept for the end, because all of it is one
// document.
func (c *call) on(ctx context.Context, name string, act func(context.Context) error) part {
	if !c.json {
		_, _ = fmt.Fprintf(c.stdout, "== %s\n", clean(name))
		return part{name, nil, act(ctx)}
	}
	stdout := c.stdout
	defer func() { c.stdout = stdout }()
	var printed bytes.Buffer
	c.stdout = io.Writer(&printed)
	err := act(ctx)
	if printed.Len() == 0 {
		return part{name, json.RawMessage("null"), err}
	}
	return part{name, printed.Bytes(), err}
}

type parts []part

// err joins the errors. That a record is missing in one database is none if another one has it.
func (all parts) err() error {
	var found bool
	var failed []error
	var missing [][]string
	for _, r := range all {
		switch {
		case r.err == nil:
			found = true
		case exitCode(r.err) == exitNothing:
			missing = append(missing, strings.Split(r.err.Error(), "\n"))
		default:
			failed = append(failed, fmt.Errorf("%s: %w", r.Database, r.err))
		}
	}
	if len(failed) > 0 || found {
		return errors.Join(failed...)
	}
	// "outbox explain 1 2" has an error for each record that a database lacks
	everywhere := slices.DeleteFunc(missing[0], func(text string) bool {
		return slices.ContainsFunc(missing[1:], func(other []string) bool {
			return !slices.Contains(other, text)
		})
	})
	if len(everywhere) == 0 {
		return nil
	}
	return nothingError(strings.Join(everywhere, "\n"))
}

// name returns the server and the database of a DSN, without its user and password.
func (s source) name() string {
	switch s.dialect {
	case "mysql":
		if cfg, err := driver.ParseDSN(s.dsn); err == nil {
			return cfg.Addr + "/" + cfg.DBName
		}
	case "postgres":
		if cfg, err := pgx.ParseConfig(s.dsn); err == nil {
			return fmt.Sprintf("%s:%d/%s", cfg.Host, cfg.Port, cfg.Database)
		}
	}
	return strings.TrimPrefix(s.file, "./")
}
