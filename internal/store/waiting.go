package store

import (
	"context"
	"database/sql"
	"strings"
	"time"
)

// A claim that walks over all ordering keys or tenants of a topic reads those that have only
// scheduled records, and the index entries of finished ones. The queries of this file find the keys
// or tenants with due records, so that claims visit only these.

// Waiting describes an ordering key or a tenant with records that are due or soon will be.
type Waiting struct {
	Name  string    // the key or the tenant
	First int64     // of a key: lowest id of its unfinished records; zero: not known
	Due   time.Time // earliest due time, by the database's clock
}

const (
	// soon is how far Newest and Survey look ahead.
	soon = 30 * time.Second

	// lateIDs is how many ids Newest reads again. Their transactions may have committed since.
	lateIDs = 1000
)

// Newest returns the ordering keys or the tenants of records of a topic that are due soon, as far
// as they are among the newest records of the table. last is the highest id. The next call takes
// it, so that it reads little more than what is new.
func (q *Queue) Newest(
	ctx context.Context, topic string, ordered bool, since int64,
) (found []Waiting, last int64, err error) {
	statement := newestTenantsSQL
	if ordered {
		statement = newestKeysSQL
	}
	found, end, err := q.waiting(ctx, q.sql[statement], since-lateIDs, topic, soon.Microseconds())
	for i := range found {
		found[i].First = 0 // there may be older records
	}
	return found, max(end.First, since), err
}

// Survey returns the ordering keys or the tenants of a topic whose records are due soon, from the
// one after the given name. It reads a limited number of records. next is the name with which to
// continue, or empty at the end.
func (q *Queue) Survey(
	ctx context.Context, topic string, ordered bool, after string,
) (found []Waiting, next string, err error) {
	statement := q.sql[surveyTenantsSQL]
	if ordered {
		statement = q.sql[surveyKeysSQL]
	}
	operator := ">"
	if after == "" {
		operator = ">="
		if !ordered {
			after = firstTenants[q.options.TenantType]
		}
	}
	statement = strings.Replace(statement, "{from}", operator, 1)
	found, end, err := q.waiting(ctx, statement, topic, after, soon.Microseconds())
	return found, end.Name, err
}

// waiting runs a statement that returns one row for each key or tenant, and one without a due time.
func (q *Queue) waiting(
	ctx context.Context, statement string, args ...any,
) (found []Waiting, end Waiting, err error) {
	err = collect(q.session(ctx), func(rows *sql.Rows) error {
		var name sql.NullString
		var first sql.NullInt64
		var due instant
		err := rows.Scan(&name, &first, &due)
		w := Waiting{name.String, first.Int64, due.Time}
		if due.IsZero() {
			end = w
		} else {
			found = append(found, w)
		}
		return err
	}, statement, args...)
	return found, end, err
}

// pendingKeys selects the records of newest that can be due and have an ordering key.
const pendingKeys = `ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL`

// newest returns the statement of Newest. name is the column of the key or the tenant, and records
// is the condition for unfinished records.
func newest(name, records string) string {
	return `
WITH newest AS (
	SELECT id, topic, {tenant}, ordering_key, sent_at, dead_at, due_at, leased_until FROM {table}
	WHERE id > ? ORDER BY id DESC LIMIT 10000
), due AS (
	SELECT ` + name + ` AS name, min(id) AS id, min(due_at) AS due_at FROM newest
	WHERE topic = ? AND ` + records + ` AND due_at <= {now+?} AND (leased_until IS NULL OR leased_until <= {now})
	GROUP BY ` + name + `
)
SELECT {name}, id, {due_at} FROM due
UNION ALL
SELECT NULL, max(id), NULL FROM newest`
}

// survey returns the statement of Survey. name is the column of the key or the tenant, value is a
// parameter of its type, and order are the columns of the index after it.
func survey(name, value, records, order string) string {
	return `
WITH near AS (
	SELECT ` + name + ` AS name, id, due_at, dead_at FROM {table}
	WHERE topic = ? AND ` + name + ` {from} ` + value + ` AND ` + records + `
	ORDER BY ` + name + `, ` + order + ` LIMIT 100000
), due AS (
	SELECT name, min(id) AS id, min(due_at) AS due_at FROM near
	GROUP BY name HAVING max(dead_at) IS NULL AND min(due_at) <= {now+?} ORDER BY name LIMIT 10000
)
SELECT {name}, id, {due_at} FROM due
UNION ALL
SELECT {name}, 0, NULL FROM (SELECT CASE WHEN (SELECT count(*) FROM due) = 10000
	THEN (SELECT name FROM due ORDER BY name DESC LIMIT 1) WHEN (SELECT count(*) FROM near) = 100000
	THEN (SELECT name FROM near ORDER BY name DESC LIMIT 1) END AS name) AS last`
}

// names returns the ordering keys or tenants of a claim that visits only some.
func (r ClaimRequest) names() []string {
	names := make([]string, 0, len(r.KeyFloors)+len(r.Floors))
	for _, f := range r.KeyFloors {
		names = append(names, f.Key)
	}
	for _, f := range r.Floors {
		names = append(names, f.Tenant)
	}
	return names
}

// namesTerm selects the records of these ordering keys or tenants.
func (s *Store) namesTerm(r ClaimRequest) condition {
	if len(r.Floors) == 0 {
		return condition{s.engine.openKey() + " IN ?", []any{r.names()}}
	}
	var terms []string
	var args []any
	for _, tenant := range r.names() {
		terms = append(terms, s.sql[tenantTerm])
		args = append(args, tenant)
	}
	return condition{"(" + strings.Join(terms, " OR ") + ")", args}
}
