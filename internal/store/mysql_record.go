package store

import (
	"errors"
	"slices"
	"strings"

	"gorm.io/gorm"
)

var errSomeLost = errors.New("some records did not match")

// record uses one simple statement if all messages were just sent, which takes half the time. The
// server returns only the number of changed records. If some are missing, the statement is rolled
// back, and the usual statements find out which.
func (m mysql) record(
	s *Store, db *gorm.DB, statement query, outcomes []Outcome,
) (ids []int64, err error) {
	simple := map[query]string{
		recordSQL: s.sql[recordSentSQL], deleteSentSQL: s.sql[deleteFencedSQL],
	}[statement]
	if simple == "" ||
		slices.ContainsFunc(outcomes, func(o Outcome) bool { return !o.justSent() }) {
		return s.writeJSON(db, statement, outcomes)
	}
	byToken := map[string][]int64{}
	for _, o := range outcomes {
		ids = append(ids, o.ID)
		byToken[o.Token] = append(byToken[o.Token], o.ID)
	}
	fence := make([]string, 0, len(byToken))
	tokens := make([]any, 0, len(byToken))
	for token, ids := range byToken {
		fence = append(fence, "lease_token = ? AND id IN "+idList(ids))
		tokens = append(tokens, token)
	}
	args := params{"fence": gorm.Expr(strings.Join(fence, " OR "), tokens...)}
	if statement == recordSQL {
		args["external"] = mysqlExternalID(outcomes)
	}
	err = m.chunk(db, func(tx *gorm.DB) error {
		written := tx.Exec(ofIDs(simple, ids), args)
		if written.Error == nil && int(written.RowsAffected) < len(ids) {
			return errSomeLost
		}
		return written.Error
	})
	if errors.Is(err, errSomeLost) {
		return s.writeJSON(db, statement, outcomes)
	}
	return ids, err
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
		'at', concat(replace(CAST({now} AS CHAR), ' ', 'T'), 'Z'), 'attempt', r.attempts, 'status', o.status,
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
	r.blocks_key = CASE WHEN o.blocks = 1 THEN true END,
	r.updated_at = {now}
WHERE r.id IN {ids}`

// mysqlRecordSent is mysqlRecord for messages that were just sent and have no history. @fence pairs
// each token with its ids.
const mysqlRecordSent = `
UPDATE {table} FORCE INDEX (PRIMARY) SET
	status = 'sent',
	lease_token = NULL,
	lease_owner = NULL,
	leased_until = NULL,
	last_error_category = NULL,
	last_error_code = NULL,
	last_error_text = NULL,
	external_id = coalesce(@external, external_id),
	sent_at = {now},
	updated_at = {now}
WHERE id IN {ids} AND history IS NULL AND (@fence)`

const mysqlDelete = `
DELETE FROM {table} WHERE id IN {ids}`
