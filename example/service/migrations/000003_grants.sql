-- +goose Up
-- The service and the outbox command connect as shop, which must exist. It cannot change the schema.
GRANT SELECT, INSERT, UPDATE, DELETE ON orders, endpoints TO shop;

GRANT SELECT, INSERT, UPDATE, DELETE ON outbox, outbox_processed, outbox_lanes, outbox_minutes,
	outbox_operations, outbox_workers, outbox_handlers TO shop;
GRANT USAGE ON SEQUENCE outbox_id_seq TO shop;
