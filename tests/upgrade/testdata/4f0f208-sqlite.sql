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
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2afe5-7d14-739e-9397-671c29fbe7ec','order:1',0,NULL,'sent',1,16,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-26 01:09:42.439+00:00','2026-12-26 01:09:42.371+00:00',NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.371+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2afe5-7d14-73aa-af2f-2058dcdcd667','order:2',0,NULL,'pending',1,16,'2026-12-26 01:10:15.680+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-26T01:09:42.418+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.418+00:00',NULL,'2026-12-26 01:09:42.306+00:00',NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2afe5-7d14-73af-a061-688a63bc8a91',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T01:09:42.418+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.418+00:00',NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.418+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2afe5-7d14-73b1-860b-251f8071ef00',NULL,NULL,NULL,'failed',1,1,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-26T01:09:42.418+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.418+00:00',NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.418+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2afe5-7d14-73b5-9260-3271eadb4487',NULL,NULL,NULL,'cancelled',0,16,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.308+00:00',NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.308+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2afe5-7d14-73bf-aab8-d96fa094dd06',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2afe5-7d14-73c2-ab73-53f7cdc8d6d1',NULL,NULL,NULL,'pending',0,16,'2026-12-26 02:09:42.318+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2afe5-7d14-73c5-880c-c1d2ae359a4a',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2afe5-7d14-73c8-abe9-2dd3894bb4e5',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:10:43.406+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2026-12-26T01:09:42.418+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.418+00:00',NULL,'2026-12-26 01:09:42.306+00:00',NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2afe5-7d14-73cb-8f56-5e6c313421bb',NULL,NULL,'order:1','rejected',1,16,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T01:09:42.418+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.418+00:00',1,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.418+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2afe5-7d14-73ce-8fb2-37d69a1fc787',NULL,NULL,'order:1','pending',0,16,'2026-12-26 01:09:42.306+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.306+00:00','2026-12-26 01:09:42.418+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2afe5-7da8-7873-9f75-fffc95b24386',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.454+00:00','2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2afe5-7da8-788d-9c43-276c91d607c9',NULL,NULL,NULL,'pending',0,16,'2026-12-26 01:09:42.454+00:00','2026-12-26 01:10:42.440+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.454+00:00','2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2afe5-7da8-7893-9645-3e2c4dc6ff58',NULL,NULL,'order:2','pending',0,16,'2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.454+00:00','2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2afe5-7da8-7899-bfb0-091765c31ec7',NULL,NULL,'order:2','pending',0,16,'2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.454+00:00','2026-12-26 01:09:42.454+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2afe5-7da8-789e-9e8b-16e4e63c1d8a',NULL,NULL,NULL,'processing',1,16,'2026-12-26 01:09:42.454+00:00',NULL,'pIbaxRbaLP9QCMcq','worker','2026-12-26 01:11:42.483+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 01:09:42.454+00:00','2026-12-26 01:09:42.483+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2026-12-26 01:09:42.440+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2026-12-26 01:09:42.291+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2026-12-26 01:09:42.291+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2026-12-26 01:10:43.194+00:00',0,0,'xk_mkKCEyfzH5tG6','2026-12-26 01:09:42.439+00:00',NULL,NULL,NULL,NULL);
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
