package store

import (
	"errors"
	"slices"
	"strings"

	"gorm.io/gorm"
)

// record never waits for a lock while it holds another. InnoDB keeps the lock of a record that does
// not match, so a transaction that calls Cancel or Revise can hold records that are in flight. If
// both then waited for each other, the server would roll back the smaller transaction, which is
// usually the application's.
func (m mysql) record(
	s *Store, db *gorm.DB, statement query, outcomes []Outcome,
) (ids []int64, err error) {
	skipping, waits := map[query]query{
		recordSQL: recordUnlockedSQL, deleteSentSQL: deleteSentUnlockedSQL,
	}[statement]
	if !waits {
		return s.writeJSON(db, statement, outcomes)
	}
	if !slices.ContainsFunc(outcomes, func(o Outcome) bool { return !o.justSent() }) {
		ids, err = m.recordSent(s, db, statement, outcomes)
		if err != nil || len(ids) == len(outcomes) {
			return ids, err
		}
		outcomes = slices.DeleteFunc(slices.Clone(outcomes), func(o Outcome) bool {
			_, written := slices.BinarySearch(ids, o.ID)
			return written
		})
	}
	for len(outcomes) > 0 {
		written, err := s.writeJSON(db, skipping, outcomes)
		ids = append(ids, written...)
		if err != nil || len(written) == len(outcomes) {
			return ids, err
		}
		if outcomes, err = s.stillLeased(db, outcomes); err != nil || len(outcomes) == 0 {
			return ids, err
		}
		written, err = s.writeJSON(db, statement, outcomes[:1])
		ids = append(ids, written...)
		if err != nil {
			return ids, err
		}
		outcomes = outcomes[1:]
	}
	return ids, nil
}

var errSomeLost = errors.New("some records did not match")

// recordSent writes outcomes that are all justSent, in half the time of the usual statements, and
// returns their ids in order. It skips locked records, except a single one, for which it can wait.
// The server returns only the number of changed records, so it writes none if a lease is lost.
func (m mysql) recordSent(
	s *Store, db *gorm.DB, statement query, outcomes []Outcome,
) (ids []int64, err error) {
	all := make([]int64, len(outcomes))
	for i, o := range outcomes {
		all[i] = o.ID
	}
	if all = union(all, nil); len(all) < len(outcomes) {
		return nil, nil // two claims of one record, and only the token tells whose result counts
	}
	err = m.chunk(db, func(tx *gorm.DB) (err error) {
		if ids = all; len(all) > 1 {
			ids, err = returning{}.write(tx, ofIDs(s.sql[lockIDsSQL], all))
			if err != nil || len(ids) == 0 {
				return err
			}
			slices.Sort(ids)
		}
		write := s.sql[deleteFencedSQL]
		args := params{"fence": mysqlFence(outcomes)}
		if statement == recordSQL {
			write = s.sql[recordSentSQL]
			args["external"] = mysqlExternalID(outcomes)
		}
		written := tx.Exec(ofIDs(write, ids), args)
		if written.Error == nil && int(written.RowsAffected) < len(ids) {
			return errSomeLost
		}
		return written.Error
	})
	switch {
	case errors.Is(err, errSomeLost):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return ids, nil
}

// mysqlFence returns a condition that pairs each token of the outcomes with its ids.
func mysqlFence(outcomes []Outcome) any {
	byToken := map[string][]int64{}
	for _, o := range outcomes {
		byToken[o.Token] = append(byToken[o.Token], o.ID)
	}
	fence := make([]string, 0, len(byToken))
	tokens := make([]any, 0, len(byToken))
	for token, ids := range byToken {
		fence = append(fence, "lease_token = ? AND id IN "+idList(ids))
		tokens = append(tokens, token)
	}
	return gorm.Expr(strings.Join(fence, " OR "), tokens...)
}

// mysqlExternalID returns an expression for the external id that the outcomes have for a record, or
// NULL. INTERVAL finds the position of the record by a binary search, where CASE would compare each
// record with each outcome.
func mysqlExternalID(outcomes []Outcome) any {
	if !slices.ContainsFunc(outcomes, func(o Outcome) bool { return o.External != nil }) {
		return nil
	}
	ids := make([]int64, len(outcomes))
	externals := make([]any, len(outcomes))
	for i, o := range sortedByID(outcomes) {
		ids[i] = o.ID
		if o.External != nil {
			externals[i] = *o.External
		}
	}
	position := "INTERVAL(id, " + idList(ids)[1:]
	return gorm.Expr("ELT("+position+strings.Repeat(", ?", len(ids))+")", externals...)
}

// mysqlLeased finds the records of outcomes whose leases are still valid. It is followed by a
// locking clause.
const mysqlLeased = `
SELECT r.id
FROM (SELECT * FROM JSON_TABLE(@outcomes, '$[*]' COLUMNS (record_id bigint PATH '$.record_id',
	token varchar(255) CHARACTER SET utf8mb4 PATH '$.token')) AS o) AS o
STRAIGHT_JOIN {table} AS r FORCE INDEX (PRIMARY) ON r.id = o.record_id AND r.lease_token = o.token
`

// mysqlRecord writes outcomes. The history keeps eight entries, and starts anew if something else
// has written a value that is not a list.
const mysqlRecord = `
UPDATE JSON_TABLE(@outcomes, '$[*]' COLUMNS (record_id bigint PATH '$.record_id',
	token varchar(255) CHARACTER SET utf8mb4 PATH '$.token',
	status varchar(255) CHARACTER SET utf8mb4 PATH '$.status', refund int PATH '$.refund',
	uncounted int PATH '$.uncounted', unsure int PATH '$.unsure', blocks int PATH '$.blocks',
	delay bigint PATH '$.delay', until bigint PATH '$.until',
	category varchar(255) CHARACTER SET utf8mb4 PATH '$.category',
	code varchar(255) CHARACTER SET utf8mb4 PATH '$.code',
	error_text varchar(2000) CHARACTER SET utf8mb4 PATH '$.error_text',
	ext varchar(255) CHARACTER SET utf8mb4 PATH '$.external')) AS o
STRAIGHT_JOIN {table} AS r FORCE INDEX (PRIMARY) ON r.id = o.record_id AND r.lease_token = o.token SET
	r.failing_since = CASE WHEN o.status = 'pending'
		THEN CASE WHEN {no entry} THEN r.failing_since ELSE coalesce(r.failing_since, r.due_at) END END,
	r.history = CASE WHEN {no entry} THEN r.history ELSE JSON_ARRAY_APPEND(
		CASE WHEN JSON_VALID(history) THEN CASE WHEN JSON_TYPE(history) <> 'ARRAY' THEN '[]'
		WHEN JSON_LENGTH(history) < 8 THEN history ELSE JSON_REMOVE(history, '$[0]') COLLATE utf8mb4_bin END ELSE '[]' END, '$', JSON_OBJECT(
		'at', concat(replace({now}, ' ', 'T'), 'Z'), 'attempt', r.attempts, 'status', o.status,
		'category', o.category, 'code', o.code, 'owner', r.lease_owner)) COLLATE utf8mb4_bin END,
	r.status = o.status,
	r.attempts = r.attempts - o.refund,
	r.due_before_hold = CASE WHEN {postponed} THEN r.due_at ELSE r.due_before_hold END,
	r.due_at = CASE WHEN o.delay IS NULL THEN r.due_at ELSE greatest({now} + INTERVAL o.delay MICROSECOND,
		TIMESTAMP '1970-01-01 00:00:00' + INTERVAL coalesce(o.until, 0) MICROSECOND) END,
	r.lease_token = NULL,
	r.lease_owner = NULL,
	r.leased_until = NULL,
	r.last_error_category = CASE WHEN {keeps} THEN r.last_error_category ELSE o.category END,
	r.last_error_code = CASE WHEN {keeps} THEN r.last_error_code ELSE o.code END,
	r.last_error_text = CASE WHEN {keeps} THEN r.last_error_text ELSE o.error_text END,
	r.external_id = coalesce(o.ext, r.external_id),
	r.unknown_since = CASE WHEN o.unsure = 1 THEN coalesce(r.unknown_since, r.updated_at) ELSE r.unknown_since END,
	r.sent_at = CASE WHEN o.status = 'sent' THEN {now} END,
	r.dead_at = CASE WHEN o.status IN ('rejected', 'failed', 'expired') THEN {now} END,
	r.blocks_key = CASE WHEN o.blocks = 1 THEN true WHEN {suppressed} THEN false END,
	r.updated_at = {now}
WHERE r.id IN {ids}`

// mysqlLockIDs locks the records that no other transaction has locked.
const mysqlLockIDs = `
SELECT id FROM {table} FORCE INDEX (PRIMARY) WHERE id IN {ids} FOR UPDATE SKIP LOCKED`

// mysqlRecordSent is mysqlRecord for messages that were just sent and have no history.
const mysqlRecordSent = `
UPDATE {table} FORCE INDEX (PRIMARY) SET
	status = 'sent',
	lease_token = NULL,
	lease_owner = NULL,
	leased_until = NULL,
	last_error_category = NULL,
	last_error_code = NULL,
	last_error_text = NULL,
	failing_since = NULL,
	external_id = coalesce(@external, external_id),
	sent_at = {now},
	updated_at = {now}
WHERE id IN {ids} AND history IS NULL AND (@fence)`

// mysqlDelete takes the ids as JSON. With a list, the server scans a small table despite any hint,
// and waits for every record that another transaction has written or locked. An alias for the
// table would fail on a connection without a default database.
const mysqlDelete = `
DELETE {table} FROM ` + mysqlIDsTable + `
STRAIGHT_JOIN {table} FORCE INDEX (PRIMARY) ON id = o.record_id`

// mysqlIDsTable is {ids} as the table o.
const mysqlIDsTable = `JSON_TABLE(replace(replace('{ids}', '(', '['), ')', ']'), '$[*]' COLUMNS (record_id bigint PATH '$')) AS o`
