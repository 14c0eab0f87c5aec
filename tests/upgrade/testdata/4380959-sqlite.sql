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
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2bb73-f12c-7c2a-b41e-1fc9daf2da4d','order:1',0,NULL,'sent',1,16,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-28 07:01:07.583+00:00','2026-12-28 07:01:07.569+00:00',NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.569+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2bb73-f12c-7c34-9eda-7ed55eb2c415','order:2',0,NULL,'pending',1,16,'2026-12-28 07:01:35.049+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-28T07:01:07.570+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.570+00:00',NULL,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2bb73-f12c-7c38-97eb-3c1c4f45289a',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-28T07:01:07.574+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.574+00:00',NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.574+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2bb73-f12c-7c3d-9460-a0a079548e17',NULL,NULL,NULL,'failed',1,1,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2026-12-28T07:01:07.578+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.578+00:00',NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.578+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2bb73-f12c-7c41-bb82-69aac2ae1a53',NULL,NULL,NULL,'cancelled',0,16,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.509+00:00',0,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.509+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2bb73-f12c-7c50-8f18-178cdb39fde8',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2bb73-f12c-7c55-bb79-7771e6294ae4',NULL,NULL,NULL,'pending',0,16,'2026-12-28 08:01:07.524+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2bb73-f12c-7c58-899d-66723742e7d8',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2bb73-f12c-7c5c-aa0c-35bd476b442a',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:02:13.415+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2026-12-28T07:01:07.578+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.578+00:00',NULL,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2bb73-f12c-7c60-bf87-f8d925ce8bc9',NULL,NULL,'order:1','rejected',1,16,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-28T07:01:07.578+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.578+00:00',1,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.578+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2bb73-f12c-7c63-8620-0fbc15334053',NULL,NULL,'order:1','pending',0,16,'2026-12-28 07:01:07.507+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.507+00:00','2026-12-28 07:01:07.578+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2bb73-f17f-76a5-b489-4963748a7f69',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.587+00:00','2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2bb73-f17f-76b9-bbf5-55c6ff14b211',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:07.587+00:00','2026-12-28 07:02:07.583+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.587+00:00','2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2bb73-f17f-76bd-ac7c-9f77e5087a2c',NULL,NULL,'order:2','pending',0,16,'2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.587+00:00','2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2bb73-f17f-76c1-8cf0-f308777d1fc0',NULL,NULL,'order:2','pending',0,16,'2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.587+00:00','2026-12-28 07:01:07.587+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2bb73-f17f-76c5-aa14-f205c4a479e0',NULL,NULL,NULL,'processing',1,16,'2026-12-28 07:01:07.587+00:00',NULL,'abfOMFoVaMliIbwp','worker','2026-12-28 07:03:07.760+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.587+00:00','2026-12-28 07:01:07.760+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(17,'features','events','routed','https://a.invalid','null','{"outbox-key-seed":"U2XQT2O7SSCVFLE6WCG3MROSYV"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-28 07:01:43.394+00:00',NULL,NULL,NULL,NULL,'network','200b8d1b-9f5d-5a55-bd1a-0123974b',NULL,NULL,'[{"at":"2026-12-28T07:01:07.660+00:00","attempt":1,"status":"pending","category":"network","code":"200b8d1b-9f5d-5a55-bd1a-0123974b","owner":"worker"}]','2026-12-28 07:01:07.637+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.590+00:00','2026-12-28 07:01:07.660+00:00',NULL,'2026-12-28 07:01:07.590+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(18,'features','events','routed','https://b.invalid','null','{"outbox-key-seed":"6VRYVGJXVQ42DQ74EA75EV6UKG"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-28 07:01:36.060+00:00',NULL,NULL,NULL,NULL,'network','febc1ee4-f93f-5ecc-ae4e-67cde493',NULL,NULL,'[{"at":"2026-12-28T07:01:07.672+00:00","attempt":1,"status":"pending","category":"network","code":"febc1ee4-f93f-5ecc-ae4e-67cde493","owner":"worker"}]','2026-12-28 07:01:07.637+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.591+00:00','2026-12-28 07:01:07.672+00:00',NULL,'2026-12-28 07:01:07.591+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(19,'features','events','chosen','','null','{"outbox-key-seed":"TFZAKC3TK2SGAONU37XHEVMNZX"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-28 07:01:34.169+00:00',NULL,NULL,NULL,NULL,'network','3094f51b-c0f3-56c5-80b5-4ee72672',NULL,NULL,'[{"at":"2026-12-28T07:01:07.672+00:00","attempt":1,"status":"pending","category":"network","code":"3094f51b-c0f3-56c5-80b5-4ee72672","owner":"worker"}]','2026-12-28 07:01:07.621+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.591+00:00','2026-12-28 07:01:07.672+00:00',NULL,'2026-12-28 07:01:07.591+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(20,'features','calls','in the call','','null',NULL,'01a2bb73-f186-7895-b9ea-24e2f744505c',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:42.664+00:00',NULL,NULL,NULL,NULL,'network','fb639a0012ff2fed0e34863bd226dbba',NULL,NULL,'[{"at":"2026-12-28T07:01:07.672+00:00","attempt":1,"status":"pending","category":"network","code":"fb639a0012ff2fed0e34863bd226dbba","owner":"worker"}]','2026-12-28 07:01:07.650+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.591+00:00','2026-12-28 07:01:07.672+00:00',NULL,'2026-12-28 07:01:07.591+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(21,'features','calls','in the call','','null',NULL,'01a2bb73-f186-789a-babd-c74db644e6de',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:42.664+00:00',NULL,NULL,NULL,NULL,'network','fb639a0012ff2fed0e34863bd226dbba',NULL,NULL,'[{"at":"2026-12-28T07:01:07.672+00:00","attempt":1,"status":"pending","category":"network","code":"fb639a0012ff2fed0e34863bd226dbba","owner":"worker"}]','2026-12-28 07:01:07.650+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.591+00:00','2026-12-28 07:01:07.672+00:00',NULL,'2026-12-28 07:01:07.591+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(22,'features','calls','in the call','','null',NULL,'01a2bb73-f186-789e-9007-98d45b679ec7',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:42.664+00:00',NULL,NULL,NULL,NULL,'network','fb639a0012ff2fed0e34863bd226dbba',NULL,NULL,'[{"at":"2026-12-28T07:01:07.672+00:00","attempt":1,"status":"pending","category":"network","code":"fb639a0012ff2fed0e34863bd226dbba","owner":"worker"}]','2026-12-28 07:01:07.650+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.591+00:00','2026-12-28 07:01:07.672+00:00',NULL,'2026-12-28 07:01:07.591+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(23,'features','invoices','handled','','null',NULL,'01a2bb73-f186-78a1-8b3c-35772cab4b01',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:07.591+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-28T07:01:07.672+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.672+00:00',NULL,'2026-12-28 07:01:07.591+00:00','2026-12-28 07:01:07.672+00:00',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.672+00:00',NULL);
INSERT INTO outbox VALUES(24,'features','invoices','unhandled','','null',NULL,'01a2bb73-f1eb-7e80-b3a9-fb33129ab19e',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:07.693+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2026-12-28T07:01:07.725+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.725+00:00',NULL,'2026-12-28 07:01:07.693+00:00','2026-12-28 07:01:07.725+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(25,'features','events','binary','','["outbox.Bytes:c41f7be2","application/avro","AP8="]',NULL,'01a2bb73-f20e-748b-a485-4b23468d73fd',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:07.726+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.726+00:00','2026-12-28 07:01:07.726+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(26,'features','events','price','','100',NULL,'01a2bb73-f20e-7963-8f3a-d3d7b4adee73',NULL,NULL,'product:1','cancelled',0,16,'2026-12-28 07:01:07.726+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.727+00:00',0,'2026-12-28 07:01:07.726+00:00','2026-12-28 07:01:07.727+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(27,'features','events','price','','200',NULL,'01a2bb73-f20f-7027-bc4d-07b628468b4f','v2',0,'product:1','rejected',0,16,'2026-12-28 07:01:07.726+00:00',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.750+00:00',0,'2026-12-28 07:01:07.727+00:00','2026-12-28 07:01:07.750+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(28,'features','events','price','','300',NULL,'01a2bb73-f21b-78cf-8005-33cd36b662b1','v3',0,'product:1','pending',0,16,'2026-12-28 07:01:07.726+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:07.739+00:00','2026-12-28 07:01:07.739+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2026-12-28 07:01:07.583+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2026-12-28 07:01:07.500+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2026-12-28 07:01:07.500+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2026-12-28 07:02:09.327+00:00',0,0,'WFrflYH4tN9wz2Dn','2026-12-28 07:01:07.581+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` text NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
);
INSERT INTO outbox_minutes VALUES(29974021,'email',1,3);
INSERT INTO outbox_minutes VALUES(29974021,'orders',0,1);
INSERT INTO outbox_minutes VALUES(29974021,'sms',0,1);
INSERT INTO outbox_minutes VALUES(29974021,'events',0,3);
INSERT INTO outbox_minutes VALUES(29974021,'invoices',0,2);
INSERT INTO outbox_minutes VALUES(29974021,'calls',0,3);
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
INSERT INTO outbox_workers VALUES('worker','87a60013571b39dd','["email","news","orders","push","sms"]','','scheduled','2026-12-28 07:01:07.512+00:00','2026-12-28 07:01:07.512+00:00','2026-12-28 07:16:07.512+00:00');
INSERT INTO outbox_workers VALUES('worker','2d3e127bb33fa508','["calls","events","invoices"]','','scheduled','2026-12-28 07:01:07.607+00:00','2026-12-28 07:01:07.607+00:00','2026-12-28 07:16:07.607+00:00');
INSERT INTO outbox_workers VALUES('worker','4d1d71de08af423f','["invoices"]','','scheduled','2026-12-28 07:01:07.708+00:00','2026-12-28 07:01:07.708+00:00','2026-12-28 07:16:07.708+00:00');
INSERT INTO outbox_workers VALUES('worker','39b47289727bc04c','["push"]','','scheduled','2026-12-28 07:01:07.751+00:00','2026-12-28 07:01:07.751+00:00','2026-12-28 07:16:07.751+00:00');
CREATE TABLE `outbox_handlers` (
  `topic` text NOT NULL,
  `handled_until` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  PRIMARY KEY (`topic`)
);
INSERT INTO outbox_handlers VALUES('invoices','2026-12-28 07:01:07.598+00:00','2026-12-28 07:01:07.673+00:00');
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('outbox',28);
CREATE TRIGGER `outbox_sound` BEFORE INSERT ON `outbox`
WHEN new.ordering_key = '' OR typeof(new.due_at) <> 'text' OR julianday(new.due_at) IS NULL
  OR new.expires_at IS NOT NULL AND (typeof(new.expires_at) <> 'text' OR julianday(new.expires_at) IS NULL)
  OR instr(new.due_at, 'T') OR instr(new.expires_at, 'T') OR new.due_at < '0001-01-01 00:00:00.000+00:00'
BEGIN SELECT RAISE(ABORT, 'outbox: ordering_key is empty, or due_at or expires_at is not like 2030-01-31 15:04:05'); END;
CREATE UNIQUE INDEX `outbox_key` ON `outbox` (`tenant_id`, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX `outbox_due` ON `outbox` (topic, due_at, id) WHERE ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_order` ON `outbox` (topic, ordering_key, id) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key);
CREATE INDEX `outbox_recent` ON `outbox` (topic, due_at) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_external` ON `outbox` (external_id) WHERE external_id IS NOT NULL;
CREATE INDEX `outbox_dead` ON `outbox` (dead_at, id) WHERE dead_at IS NOT NULL;
CREATE INDEX `outbox_failed` ON `outbox` (dead_at, id) WHERE dead_at IS NOT NULL AND blocks_key IS NOT FALSE;
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
COMMIT;
