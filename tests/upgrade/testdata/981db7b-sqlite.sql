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
  `redacted_at` datetime,
  `batch_ids` text,
  `dead_handled_at` datetime,
  `dead_retry_at` datetime
);
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2b304-8d6a-78a0-8afd-0e0f372ca30d','order:1',0,NULL,'sent',1,16,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-26 15:42:29.747+00:00','2026-12-26 15:42:29.746+00:00',NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.746+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2b304-8d6a-78a8-845c-31acbb22422b','order:2',0,NULL,'pending',1,16,'2026-12-26 15:42:57.211+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-26T15:42:29.746+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.746+00:00',NULL,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2b304-8d6a-78ab-a465-e1897f6b21ab',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T15:42:29.746+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.746+00:00',NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.746+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2b304-8d6a-78ad-bb9a-4da3ca922a3e',NULL,NULL,NULL,'failed',1,1,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-26T15:42:29.747+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.747+00:00',NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.747+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2b304-8d6a-78af-a0f7-f7a92e52f3cf',NULL,NULL,NULL,'cancelled',0,16,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00',NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2b304-8d6a-78ba-8e2d-7eb0425f7c9d',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2b304-8d6a-78bd-b8e3-686d28837a07',NULL,NULL,NULL,'pending',0,16,'2026-12-26 16:42:29.741+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2b304-8d6a-78bf-b7f2-c31a7eb4d18d',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2b304-8d6a-78c1-9b93-45ad038262bc',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:43:32.124+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2026-12-26T15:42:29.747+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.747+00:00',NULL,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2b304-8d6a-78c3-82f1-3836802c12c1',NULL,NULL,'order:1','rejected',1,16,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T15:42:29.747+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.747+00:00',1,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.747+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2b304-8d6a-78c5-8034-81b3b33592f4',NULL,NULL,'order:1','pending',0,16,'2026-12-26 15:42:29.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.739+00:00','2026-12-26 15:42:29.747+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2b304-8d74-72de-85e3-5be1bdddd9c5',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2b304-8d74-72ee-8066-56db8908d02b',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:43:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2b304-8d74-72f2-a4fb-ffa479b54e12',NULL,NULL,'order:2','pending',0,16,'2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2b304-8d74-72f5-9012-ca23bf430f1b',NULL,NULL,'order:2','pending',0,16,'2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2b304-8d74-72f8-bc36-97f803a132f1',NULL,NULL,NULL,'processing',1,16,'2026-12-26 15:42:29.748+00:00',NULL,'G2kbQuDhVq5Yp0iC','worker','2026-12-26 15:44:29.769+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:42:29.769+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(17,'features','events','routed','https://a.invalid','null','{"outbox-key-seed":"GNE2FAIGRTOJSQLWK55H54DIVX"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-26 15:42:55.508+00:00',NULL,NULL,NULL,NULL,'network','fb821795-c935-51c9-8861-b57a516b',NULL,NULL,'[{"at":"2026-12-26T15:42:29.759+00:00","attempt":1,"status":"pending","category":"network","code":"fb821795-c935-51c9-8861-b57a516b","owner":"worker"}]','2026-12-26 15:42:29.753+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.748+00:00','2026-12-26 15:42:29.759+00:00',NULL,'2026-12-26 15:42:29.748+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(18,'features','events','routed','https://b.invalid','null','{"outbox-key-seed":"TGDG52EZPGHVZIUW7RJ2UQCSRU"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-26 15:43:00.828+00:00',NULL,NULL,NULL,NULL,'network','76880a15-a91d-5666-9158-18ec7ae7',NULL,NULL,'[{"at":"2026-12-26T15:42:29.759+00:00","attempt":1,"status":"pending","category":"network","code":"76880a15-a91d-5666-9158-18ec7ae7","owner":"worker"}]','2026-12-26 15:42:29.753+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.759+00:00',NULL,'2026-12-26 15:42:29.749+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(19,'features','events','chosen','','null','{"outbox-key-seed":"MFH53I4Z7GXNZNULLVVBOANAZ7"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-26 15:42:59.723+00:00',NULL,NULL,NULL,NULL,'network','3ddd1707-6d0e-56d4-8ab3-b89d6a8d',NULL,NULL,'[{"at":"2026-12-26T15:42:29.758+00:00","attempt":1,"status":"pending","category":"network","code":"3ddd1707-6d0e-56d4-8ab3-b89d6a8d","owner":"worker"}]','2026-12-26 15:42:29.752+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.758+00:00',NULL,'2026-12-26 15:42:29.749+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(20,'features','calls','in the call','','null',NULL,'01a2b304-8d74-7c2a-b690-6a8ffa8bbc44',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:42:59.802+00:00',NULL,NULL,NULL,NULL,'network','71461bf97fa6840eba53b4aa11abc8b1',NULL,NULL,'[{"at":"2026-12-26T15:42:29.759+00:00","attempt":1,"status":"pending","category":"network","code":"71461bf97fa6840eba53b4aa11abc8b1","owner":"worker"}]','2026-12-26 15:42:29.757+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.759+00:00',NULL,'2026-12-26 15:42:29.749+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(21,'features','calls','in the call','','null',NULL,'01a2b304-8d74-7c2c-871c-3edde2efa467',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:42:59.802+00:00',NULL,NULL,NULL,NULL,'network','71461bf97fa6840eba53b4aa11abc8b1',NULL,NULL,'[{"at":"2026-12-26T15:42:29.759+00:00","attempt":1,"status":"pending","category":"network","code":"71461bf97fa6840eba53b4aa11abc8b1","owner":"worker"}]','2026-12-26 15:42:29.757+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.759+00:00',NULL,'2026-12-26 15:42:29.749+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(22,'features','calls','in the call','','null',NULL,'01a2b304-8d74-7c2e-9eba-4e01389031cc',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:42:59.802+00:00',NULL,NULL,NULL,NULL,'network','71461bf97fa6840eba53b4aa11abc8b1',NULL,NULL,'[{"at":"2026-12-26T15:42:29.759+00:00","attempt":1,"status":"pending","category":"network","code":"71461bf97fa6840eba53b4aa11abc8b1","owner":"worker"}]','2026-12-26 15:42:29.757+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.759+00:00',NULL,'2026-12-26 15:42:29.749+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(23,'features','invoices','handled','','null',NULL,'01a2b304-8d74-7c30-8d74-70888a4ca84f',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.749+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T15:42:29.759+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.759+00:00',NULL,'2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.759+00:00',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.759+00:00',NULL);
INSERT INTO outbox VALUES(24,'features','invoices','unhandled','','null',NULL,'01a2b304-8d82-76cc-9620-f17925310b2a',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.762+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-26T15:42:29.765+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.765+00:00',NULL,'2026-12-26 15:42:29.762+00:00','2026-12-26 15:42:29.765+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(25,'features','events','binary','','["outbox.Bytes:c41f7be2","application/avro","AP8="]',NULL,'01a2b304-8d85-781c-85a2-3ab72920c924',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.765+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.765+00:00','2026-12-26 15:42:29.765+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(26,'features','events','price','','100',NULL,'01a2b304-8d85-7c1a-9ec8-125817a5e1e2',NULL,NULL,'product:1','cancelled',0,16,'2026-12-26 15:42:29.765+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.766+00:00',NULL,'2026-12-26 15:42:29.765+00:00','2026-12-26 15:42:29.766+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(27,'features','events','price','','200',NULL,'01a2b304-8d86-71bc-945c-3b28becf3a21','v2',0,'product:1','rejected',0,16,'2026-12-26 15:42:29.765+00:00',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.767+00:00',NULL,'2026-12-26 15:42:29.766+00:00','2026-12-26 15:42:29.767+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(28,'features','events','price','','300',NULL,'01a2b304-8d86-7c40-b573-86ea4fc7f723','v3',0,'product:1','pending',0,16,'2026-12-26 15:42:29.765+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.766+00:00','2026-12-26 15:42:29.766+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2026-12-26 15:42:29.748+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2026-12-26 15:42:29.738+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2026-12-26 15:42:29.738+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2026-12-26 15:43:33.235+00:00',0,0,'JGakihhlYCKrt5_G','2026-12-26 15:42:29.747+00:00',NULL,NULL,NULL,NULL);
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
CREATE TABLE `outbox_workers` (
  `owner` text NOT NULL,
  `topics_hash` text NOT NULL,
  `topics` text NOT NULL,
  `version` text NOT NULL,
  `mode` text NOT NULL,
  `started_at` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  `alive_until` datetime NOT NULL,
  PRIMARY KEY (`owner`,`topics_hash`)
);
INSERT INTO outbox_workers VALUES('worker','87a60013571b39dd','["email","news","orders","push","sms"]','','scheduled','2026-12-26 15:42:29.740+00:00','2026-12-26 15:42:29.740+00:00','2026-12-26 15:57:29.740+00:00');
INSERT INTO outbox_workers VALUES('worker','2d3e127bb33fa508','["calls","events","invoices"]','','scheduled','2026-12-26 15:42:29.750+00:00','2026-12-26 15:42:29.750+00:00','2026-12-26 15:57:29.750+00:00');
INSERT INTO outbox_workers VALUES('worker','4d1d71de08af423f','["invoices"]','','scheduled','2026-12-26 15:42:29.763+00:00','2026-12-26 15:42:29.763+00:00','2026-12-26 15:57:29.763+00:00');
INSERT INTO outbox_workers VALUES('worker','39b47289727bc04c','["push"]','','scheduled','2026-12-26 15:42:29.767+00:00','2026-12-26 15:42:29.767+00:00','2026-12-26 15:57:29.767+00:00');
CREATE TABLE `outbox_handlers` (
  `topic` text NOT NULL,
  `handled_until` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  PRIMARY KEY (`topic`)
);
INSERT INTO outbox_handlers VALUES('invoices','2026-12-26 15:42:29.749+00:00','2026-12-26 15:42:29.760+00:00');
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('outbox',28);
CREATE UNIQUE INDEX `outbox_key` ON `outbox` (`tenant_id`, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX `outbox_due` ON `outbox` (topic, due_at, id) WHERE ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_order` ON `outbox` (topic, ordering_key, id) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key);
CREATE INDEX `outbox_recent` ON `outbox` (topic, due_at) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_external` ON `outbox` (external_id) WHERE external_id IS NOT NULL;
CREATE INDEX `outbox_dead` ON `outbox` (dead_at, id) WHERE dead_at IS NOT NULL;
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE TRIGGER `outbox_sound` BEFORE INSERT ON `outbox`
WHEN new.ordering_key = '' OR typeof(new.due_at) <> 'text' OR julianday(new.due_at) IS NULL
  OR new.expires_at IS NOT NULL AND (typeof(new.expires_at) <> 'text' OR julianday(new.expires_at) IS NULL)
  OR instr(new.due_at, 'T') OR instr(new.expires_at, 'T') OR new.due_at < '0001-01-01 00:00:00.000+00:00'
BEGIN SELECT RAISE(ABORT, 'outbox: ordering_key is empty, or due_at or expires_at is not like 2030-01-31 15:04:05'); END;
COMMIT;
