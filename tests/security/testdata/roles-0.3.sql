-- The grants of version 0.3, as its docs/security.md had them.

-- Enqueues messages.
GRANT INSERT, SELECT (id, message_id, tenant_id, idempotency_key, status, expires_at),
	UPDATE (idempotency_key)
	ON outbox TO old_app;
GRANT USAGE ON SEQUENCE outbox_id_seq TO old_app; -- for EnqueueAll with several keys

-- Also enqueues messages with Replace.
GRANT SELECT (topic, type, ordering_key, due_at, sent_at, dead_at, blocks_key,
		last_error_category, last_error_code),
	UPDATE (status, due_at, dead_at, failing_since, last_error_category, last_error_code, updated_at)
	ON outbox TO old_replacer;
GRANT old_app TO old_replacer;

-- Delivers messages, but cannot create them or change their content. Retention and DeleteSent
-- also need DELETE on outbox; Retention.Consumed needs SELECT and DELETE on outbox_processed.
GRANT SELECT,
	UPDATE (status, attempts, due_at, due_before_hold, lease_token, lease_owner, leased_until,
		unknown_since, last_error_category, last_error_code, last_error_text, history, external_id,
		sent_at, dead_at, blocks_key, failing_since, batch_ids, dead_handled_at, dead_retry_at,
		updated_at)
	ON outbox TO old_worker;
GRANT SELECT, INSERT, UPDATE, DELETE ON outbox_lanes, outbox_minutes, outbox_workers,
	outbox_handlers TO old_worker;

-- Receives delivery reports and consumes messages. RunRetention also needs DELETE on
-- outbox_processed, and SELECT, INSERT and UPDATE on outbox_lanes.
GRANT SELECT (id, message_id, external_id, report_status, report_code, report_at),
	UPDATE (report_status, report_code, report_at)
	ON outbox TO old_hooks;
GRANT INSERT, SELECT ON outbox_processed TO old_hooks;

-- Operates the outbox, but cannot read recipients, payloads or headers. Revise also needs
-- UPDATE (recipient, payload, message_id, replaces). Searching by recipient, Redact and
-- SendAgain need the table owner's privileges.
GRANT SELECT (id, tenant_id, topic, type, message_id, idempotency_key, replaces, status, attempts,
		max_attempts, due_at, due_before_hold, expires_at, lease_token, lease_owner, leased_until,
		last_error_category, last_error_code, last_error_text, history, external_id, unknown_since,
		report_status, report_code, report_at, sent_at, dead_at, created_at, updated_at,
		ordering_key, blocks_key, failing_since, copy_id, redacted_at),
	UPDATE (status, attempts, due_at, due_before_hold, leased_until, dead_at, blocks_key,
		unknown_since, report_status, report_code, report_at, failing_since, updated_at),
	DELETE
	ON outbox TO old_operator;
GRANT SELECT, DELETE ON outbox_processed TO old_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON outbox_lanes TO old_operator;
GRANT SELECT, INSERT, UPDATE, DELETE ON outbox_operations TO old_operator;
GRANT SELECT ON outbox_minutes, outbox_workers TO old_operator;
