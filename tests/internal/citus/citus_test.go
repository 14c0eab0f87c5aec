package citus

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// These are shortened from statements that had to change to run on Citus 14.0.1.
var refusedByCitus = map[string]string{
	`UPDATE "outbox" SET status = CASE WHEN (attempts < max_attempts AND (expires_at IS NULL
		OR expires_at > statement_timestamp())) THEN 'processing' ELSE 'failed' END`: "the clock in CASE",

	`UPDATE "outbox" SET idempotency_key = NULL WHERE id = $1 AND CASE WHEN status = 'pending'
		AND expires_at <= statement_timestamp() THEN 'expired' ELSE status END
		IN ('cancelled', 'expired')`: "the clock in CASE",

	`UPDATE "outbox" SET "dead_at"=coalesce(dead_at, statement_timestamp())`: "the clock in CASE or COALESCE",

	`UPDATE "outbox" SET attempts = attempts + 1
		RETURNING CAST(extract(epoch FROM expires_at - statement_timestamp()) * 1000000 AS bigint)`: "the clock in RETURNING",

	`UPDATE "outbox" SET attempts = attempts + 1
		RETURNING history -> -1 -> 'at' = to_jsonb(updated_at)`: "to_jsonb is not known to be immutable",

	`WITH o AS MATERIALIZED (SELECT * FROM json_to_recordset(CAST($1 AS json)) AS o(record_id bigint, delay bigint))
		UPDATE "outbox" AS r SET due_at = statement_timestamp() + o.delay * interval '1 microsecond'
		FROM o WHERE r.id = o.record_id`: "depends on a column",

	`UPDATE "outbox" SET "copy_id"=CASE id WHEN 1 THEN 3 WHEN 2 THEN 4 END`: "CASE with an operand",

	`INSERT INTO "outbox_lanes" AS l (topic) SELECT $1 ON CONFLICT (topic, tenant_id) DO UPDATE
		SET refilled_at = greatest(l.refilled_at, statement_timestamp())`: "the clock after DO UPDATE",

	`INSERT INTO "outbox_lanes" AS l (topic) SELECT $1 ON CONFLICT (topic, tenant_id) DO UPDATE
		SET tokens = l.tokens + CAST($2 AS double precision)`: "a parameter after DO UPDATE",

	`UPDATE "outbox" AS r SET due_at = held.until FROM (SELECT id, until FROM "outbox" WHERE id = ANY(ARRAY(
		SELECT id FROM "outbox" WHERE due_at <= statement_timestamp()
		ORDER BY due_at, id LIMIT (SELECT CAST($2 AS integer)))) FOR UPDATE) AS held`: "a subquery as the LIMIT",

	`SELECT 'behind' WHERE NOT EXISTS (SELECT FROM pg_extension WHERE extname = 'citus')
		AND 0 < (SELECT max(id) FROM "outbox")`: "a subquery without columns",
}

var refusedByTheRules = map[string]string{
	`UPDATE t SET a = CASE WHEN b THEN CURRENT_TIMESTAMP END`:                 "the clock in CASE",
	`UPDATE t SET a = coalesce(a, b + interval '1 hour')`:                     "an interval in CASE",
	`UPDATE t SET a = (now() + (CASE WHEN id = 1 THEN 5 END) * interval '1')`: "depends on a column",
	`UPDATE t SET a = random()`:                                               "random is not known",
	`UPDATE t SET a = CAST(due_at AS text)`:                                   "cast is not known",
	`UPDATE t SET a = CAST(note AS timestamptz)`:                              "cast is not known",
	`UPDATE t SET a = extract(day FROM due_at)`:                               "extract is not known",
	`UPDATE t SET a = coalesce(a, c.at) FROM (SELECT now() AS at) AS c`:       "in a subquery of FROM",
	`DELETE FROM t WHERE coalesce(a, now()) < $1`:                             "the clock in CASE",
	`WITH u AS (UPDATE t SET a = coalesce(a, now())) SELECT 1`:                "the clock in CASE",
	`INSERT INTO t (a) VALUES ((SELECT now()))`:                               "a subquery in INSERT",
	`INSERT INTO t (a) VALUES (1) RETURNING set_config('a', '', true)`:        "set_config is not known",
	`INSERT INTO t SELECT 1 ON CONFLICT (a) DO UPDATE SET a = (SELECT now())`: "a subquery after DO UPDATE",
	`DELETE FROM t WHERE id IN (SELECT id FROM t OFFSET (SELECT 1))`:          "LIMIT or OFFSET",
	`ALTER TABLE t DROP CONSTRAINT c, ADD CONSTRAINT c CHECK (a > 0)`:         "other subcommands",
}

func TestRefusal(t *testing.T) {
	for _, cases := range []map[string]string{refusedByCitus, refusedByTheRules} {
		for statement, reason := range cases {
			assert.ErrorContains(t, Refusal(statement), reason, statement)
		}
	}
	for _, statement := range []string{
		`UPDATE t SET a = CASE WHEN b > (SELECT now()) THEN (SELECT now() + c * interval '1') END`,
		`UPDATE t SET a = now() + ($1) * interval '1' WHERE b <= now() RETURNING (SELECT to_jsonb(a))`,
		`UPDATE t SET a = coalesce(a, 'now()') /* CASE now() */`,
		`INSERT INTO t (a) VALUES (coalesce($1, now())) ON CONFLICT (a) DO UPDATE SET a = excluded.a`,
		`SELECT CASE a WHEN now() THEN random() END FROM t FOR UPDATE`,
		`SELECT id FROM "t" WHERE EXISTS (SELECT FROM "u") LIMIT (SELECT 1)`,
		`SELECT 1 FROM pg_class WHERE EXISTS (SELECT FROM pg_extension)`,
		`SELECT id FROM "t" WHERE EXISTS (SELECT 1 FROM pg_extension)`,
		`ALTER TABLE t ADD CONSTRAINT c CHECK (a IN (1, 2))`,
	} {
		assert.NoError(t, Refusal(statement), statement)
	}
}
