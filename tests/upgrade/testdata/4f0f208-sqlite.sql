PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE `outbox` (
  `id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  `topic` text NOT NULL,
  `type` text NOT NULL,
  `recipient` text NOT NULL,
  `payload` text NOT NULL,
  `headers` text,
  `message_id` text NOT NULL,
  `idempotency_key` text,
  `replaces` bigint,
  `ordering_key` text,
  `status` text NOT NULL,
  `attempts` integer NOT NULL,
  `max_attempts` integer NOT NULL,
  `due_at` datetime NOT NULL,
  `expires_at` datetime,
  `lease_token` text,
  `lease_owner` text,
  `leased_until` datetime,
  `last_error_category` text,
  `last_error_code` text,
  `last_error_text` text,
  `external_id` text,
  `history` text,
  `unknown_since` datetime,
  `report_status` text,
  `report_code` text,
  `report_at` datetime,
  `sent_at` datetime,
  `dead_at` datetime,
  `blocks_key` boolean,
  `created_at` datetime NOT NULL,
  `updated_at` datetime NOT NULL,
  `due_before_hold` datetime,
  `failing_since` datetime,
  `copy_id` bigint,
  `redacted_at` datetime
);
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2afe6-cddd-738e-9000-dee2f6282b29','order:1',0,NULL,'sent',1,16,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-26 01:11:08.569+00:00','2026-12-26 01:11:08.557+00:00',NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.557+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2afe6-cddd-73a4-b55e-3cc716d0d3a3','order:2',0,NULL,'pending',1,16,'2026-12-26 01:11:40.899+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-26T01:11:08.565+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.565+00:00',NULL,'2026-12-26 01:11:08.512+00:00',NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2afe6-cddd-73ab-a270-78f1e180604f',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T01:11:08.565+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.565+00:00',NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.565+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2afe6-cddd-73af-8abd-9e59184ef802',NULL,NULL,NULL,'failed',1,1,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-26T01:11:08.565+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.565+00:00',NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.565+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2afe6-cddd-73b4-adf9-e6cb6e1a29d8',NULL,NULL,NULL,'cancelled',0,16,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.517+00:00',NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.517+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2afe6-cddd-73c6-873b-1000b882b754',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2afe6-cddd-73cc-8ac8-9b50751dd63a',NULL,NULL,NULL,'pending',0,16,'2026-12-26 02:11:08.526+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2afe6-cddd-73d0-8695-0554a9c744bb',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2afe6-cddd-73d4-9be3-f37e74e8d147',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:12:16.773+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2026-12-26T01:11:08.565+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.565+00:00',NULL,'2026-12-26 01:11:08.512+00:00',NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2afe6-cddd-73d8-9aa8-aedf8927849c',NULL,NULL,'order:1','rejected',1,16,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T01:11:08.565+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.565+00:00',1,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.565+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2afe6-cddd-73dc-b2de-a98c359e62c6',NULL,NULL,'order:1','pending',0,16,'2026-12-26 01:11:08.512+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.512+00:00','2026-12-26 01:11:08.565+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2afe6-ce19-79e4-918d-d9b03617b0bd',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.570+00:00','2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2afe6-ce19-79f8-a18e-beba8b6b870b',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:11:08.570+00:00','2026-12-26 01:12:08.569+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.570+00:00','2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2afe6-ce19-79fe-856c-7b6966a87328',NULL,NULL,'order:2','pending',0,16,'2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.570+00:00','2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2afe6-ce19-7a03-a6d4-e5868ab03ab4',NULL,NULL,'order:2','pending',0,16,'2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.570+00:00','2026-12-26 01:11:08.570+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2afe6-ce19-7a08-a7b2-42f80e0ea5f7',NULL,NULL,NULL,'processing',1,16,'2026-12-26 01:11:08.570+00:00',NULL,'tBXdIP-j0o7toqBj','worker','2026-12-26 01:13:08.579+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:11:08.570+00:00','2026-12-26 01:11:08.579+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2026-12-26 01:11:08.569+00:00','');
CREATE TABLE `outbox_lanes` (
  `topic` text NOT NULL,
  `tenant_id` text NOT NULL,
  `paused_until` datetime,
  `note` text NOT NULL,
  `reason` text NOT NULL,
  `held_until` datetime,
  `failures` bigint NOT NULL,
  `opened` bigint NOT NULL,
  `fence` text NOT NULL,
  `updated_at` datetime NOT NULL,
  `tokens` bigint,
  `granted` bigint,
  `refilled_at` datetime,
  `rate` bigint,
  PRIMARY KEY (`topic`,`tenant_id`)
);
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2026-12-26 01:11:08.505+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2026-12-26 01:11:08.506+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2026-12-26 01:12:12.328+00:00',0,0,'hF9U1NVbDW-5ukgn','2026-12-26 01:11:08.568+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` text NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
);
CREATE TABLE `outbox_operations` (
  `id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,
  `action` text NOT NULL,
  `actor` text NOT NULL,
  `selection` text,
  `state` text NOT NULL,
  `done` bigint NOT NULL,
  `expected` bigint NOT NULL,
  `rate` bigint NOT NULL,
  `note` text NOT NULL,
  `stopping` bigint NOT NULL,
  `began_at` datetime,
  `updated_at` datetime,
  `ended_at` datetime
);
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('outbox',16);
CREATE UNIQUE INDEX `outbox_key` ON `outbox` (`tenant_id`, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX `outbox_due` ON `outbox` (topic, due_at, id) WHERE ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_order` ON `outbox` (topic, ordering_key, id) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key);
CREATE INDEX `outbox_external` ON `outbox` (external_id) WHERE external_id IS NOT NULL;
CREATE INDEX `outbox_dead` ON `outbox` (dead_at, id) WHERE dead_at IS NOT NULL;
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
COMMIT;
