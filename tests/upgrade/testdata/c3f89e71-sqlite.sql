PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE `outbox` (`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,`tenant_id` text NOT NULL DEFAULT '',`topic` text NOT NULL,`type` text NOT NULL,`recipient` text NOT NULL,`payload` text NOT NULL,`headers` text,`message_id` text NOT NULL,`idempotency_key` text,`replaces` bigint,`ordering_key` text,`status` text NOT NULL,`attempts` integer NOT NULL,`max_attempts` integer NOT NULL,`due_at` datetime NOT NULL,`expires_at` datetime,`lease_token` text,`lease_owner` text,`leased_until` datetime,`last_error_category` text,`last_error_code` text,`last_error_text` text,`external_id` text,`history` text,`unknown_since` datetime,`report_status` text,`report_code` text,`report_at` datetime,`sent_at` datetime,`dead_at` datetime,`blocks_key` boolean,`created_at` datetime NOT NULL,`updated_at` datetime NOT NULL,`due_before_hold` datetime,`failing_since` datetime,`copy_id` bigint,`redacted_at` datetime,`batch_ids` text,`dead_handled_at` datetime,`dead_retry_at` datetime);
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2e480-bca9-79c1-bb76-0577e627aa4e','order:1',0,NULL,'sent',1,16,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 06:19:31.893+00:00','2027-01-05 06:19:31.892+00:00',NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2e480-bca9-79c8-9b08-3acdd77c43ef','order:2',0,NULL,'pending',1,16,'2027-01-05 06:19:56.408+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T06:19:31.892+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2e480-bca9-79ca-9f1d-a2d37c1ca693',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T06:19:31.892+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.892+00:00',NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2e480-bca9-79cc-8f38-d67d7021c661',NULL,NULL,NULL,'failed',1,1,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T06:19:31.892+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.892+00:00',NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2e480-bca9-79ce-8971-60bb1b1e7b41',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00',0,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2e480-bca9-79d5-938c-7a90d8555525',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2e480-bca9-79d6-bf93-ad92296c4489',NULL,NULL,NULL,'pending',0,16,'2027-01-05 07:19:31.888+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2e480-bca9-79d7-9d66-4c1c0e831a73',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2e480-bca9-79d9-baf4-9c83616f21df',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:20:32.018+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2027-01-05T06:19:31.892+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2e480-bca9-79da-8730-b5f0f9d12d4b',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T06:19:31.892+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.892+00:00',1,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2e480-bca9-79db-bb27-d6bc1d08460f',NULL,NULL,'order:1','pending',0,16,'2027-01-05 06:19:31.882+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.882+00:00','2027-01-05 06:19:31.892+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2e480-bcb5-7836-921c-cd3c9691aa0c',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.893+00:00','2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2e480-bcb5-7841-8416-3dd918a11544',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.893+00:00','2027-01-05 06:20:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.893+00:00','2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2e480-bcb5-7843-8b9d-6483aef1ebb3',NULL,NULL,'order:2','pending',0,16,'2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.893+00:00','2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2e480-bcb5-7845-8cc2-ff2f2c10fee2',NULL,NULL,'order:2','pending',0,16,'2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.893+00:00','2027-01-05 06:19:31.893+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2e480-bcb5-7847-9f39-1e61854b427b',NULL,NULL,NULL,'processing',1,16,'2027-01-05 06:19:31.893+00:00',NULL,'U30SUW7kLB6tALtI','worker','2027-01-05 06:21:31.925+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.893+00:00','2027-01-05 06:19:31.925+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(17,'features','events','routed','https://a.invalid','null','{"outbox-key-seed":"O4FQSRLZGZAUBVYKXQUQKMYNTS"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 06:20:05.268+00:00',NULL,NULL,NULL,NULL,'network','91526a06-05b3-5002-806e-b85c02a2',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"pending","category":"network","code":"91526a06-05b3-5002-806e-b85c02a2","owner":"worker"}]','2027-01-05 06:19:31.899+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(18,'features','events','routed','https://b.invalid','null','{"outbox-key-seed":"OPZXFJVSUI4UOQ43QENJBZRLQN"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 06:20:05.040+00:00',NULL,NULL,NULL,NULL,'network','8e0c9d32-f5f9-58fd-a84d-3f0823c3',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"pending","category":"network","code":"8e0c9d32-f5f9-58fd-a84d-3f0823c3","owner":"worker"}]','2027-01-05 06:19:31.899+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(19,'features','events','chosen','','null','{"outbox-key-seed":"J3DUWN564D5H23ATPWCBI5L3V7"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 06:19:56.740+00:00',NULL,NULL,NULL,NULL,'network','df7374c0-ded2-5390-bbc9-0efd9951',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"pending","category":"network","code":"df7374c0-ded2-5390-bbc9-0efd9951","owner":"worker"}]','2027-01-05 06:19:31.898+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(20,'features','calls','in the call','','null',NULL,'01a2e480-bcb5-7eed-b750-b198673e9a94',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.715+00:00',NULL,NULL,NULL,NULL,'network','9b7b2f67e6876718c4d3d4afc54f87e9',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"pending","category":"network","code":"9b7b2f67e6876718c4d3d4afc54f87e9","owner":"worker"}]','2027-01-05 06:19:31.901+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(21,'features','calls','in the call','','null',NULL,'01a2e480-bcb5-7eef-9cbd-3e988495a3ca',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.715+00:00',NULL,NULL,NULL,NULL,'network','9b7b2f67e6876718c4d3d4afc54f87e9',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"pending","category":"network","code":"9b7b2f67e6876718c4d3d4afc54f87e9","owner":"worker"}]','2027-01-05 06:19:31.901+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(22,'features','calls','in the call','','null',NULL,'01a2e480-bcb5-7ef0-a79f-f9fd63b7810e',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.715+00:00',NULL,NULL,NULL,NULL,'network','9b7b2f67e6876718c4d3d4afc54f87e9',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"pending","category":"network","code":"9b7b2f67e6876718c4d3d4afc54f87e9","owner":"worker"}]','2027-01-05 06:19:31.901+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(23,'features','invoices','handled','','null',NULL,'01a2e480-bcb5-7ef2-9541-e2ba4d7fd55d',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.894+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T06:19:31.903+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.903+00:00',NULL,'2027-01-05 06:19:31.894+00:00','2027-01-05 06:19:31.903+00:00',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.903+00:00',NULL);
INSERT INTO outbox VALUES(24,'features','invoices','unhandled','','null',NULL,'01a2e480-bcc3-7547-a8de-6fd418858f90',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.907+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T06:19:31.916+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.916+00:00',NULL,'2027-01-05 06:19:31.907+00:00','2027-01-05 06:19:31.916+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(25,'features','events','binary','','["outbox.Bytes:c41f7be2","application/avro","AP8="]',NULL,'01a2e480-bccd-7572-ad7a-1cd38cd2adb0',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.917+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.917+00:00','2027-01-05 06:19:31.917+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(26,'features','events','price','','100',NULL,'01a2e480-bccd-793e-b5f1-8bd5e1731b65',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 06:19:31.917+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.918+00:00',0,'2027-01-05 06:19:31.917+00:00','2027-01-05 06:19:31.918+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(27,'features','events','price','','200',NULL,'01a2e480-bccd-7e1b-b828-136a1bb0f3da','v2',0,'product:1','rejected',0,16,'2027-01-05 06:19:31.917+00:00',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.918+00:00',0,'2027-01-05 06:19:31.918+00:00','2027-01-05 06:19:31.918+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(28,'features','events','price','','300',NULL,'01a2e480-bcce-775e-bc22-6a6438ee1ebb','v3',0,'product:1','pending',0,16,'2027-01-05 06:19:31.917+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.918+00:00','2027-01-05 06:19:31.918+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2027-01-05 06:19:31.893+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2027-01-05 06:19:31.881+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2027-01-05 06:19:31.881+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2027-01-05 06:20:32.768+00:00',0,0,'26-evGbNC77pH2lT','2027-01-05 06:19:31.892+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` text NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
);
INSERT INTO outbox_minutes VALUES(29985499,'orders',0,1);
INSERT INTO outbox_minutes VALUES(29985499,'sms',0,1);
INSERT INTO outbox_minutes VALUES(29985499,'email',1,3);
INSERT INTO outbox_minutes VALUES(29985499,'events',0,3);
INSERT INTO outbox_minutes VALUES(29985499,'invoices',0,2);
INSERT INTO outbox_minutes VALUES(29985499,'calls',0,3);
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
INSERT INTO outbox_workers VALUES('worker','87a60013571b39dd','["email","news","orders","push","sms"]','','scheduled','2027-01-05 06:19:31.886+00:00','2027-01-05 06:19:31.886+00:00','2027-01-05 06:34:31.886+00:00');
INSERT INTO outbox_workers VALUES('worker','2d3e127bb33fa508','["calls","events","invoices"]','','scheduled','2027-01-05 06:19:31.897+00:00','2027-01-05 06:19:31.897+00:00','2027-01-05 06:34:31.897+00:00');
INSERT INTO outbox_workers VALUES('worker','4d1d71de08af423f','["invoices"]','','scheduled','2027-01-05 06:19:31.911+00:00','2027-01-05 06:19:31.911+00:00','2027-01-05 06:34:31.911+00:00');
INSERT INTO outbox_workers VALUES('worker','39b47289727bc04c','["push"]','','scheduled','2027-01-05 06:19:31.921+00:00','2027-01-05 06:19:31.921+00:00','2027-01-05 06:34:31.921+00:00');
CREATE TABLE `outbox_handlers` (
  `topic` text NOT NULL,
  `handled_until` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  PRIMARY KEY (`topic`)
);
INSERT INTO outbox_handlers VALUES('invoices','2027-01-05 06:19:31.895+00:00','2027-01-05 06:19:31.904+00:00');
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('outbox',28);
CREATE TRIGGER `outbox_sound` BEFORE INSERT ON `outbox`
WHEN new.ordering_key = '' OR typeof(new.due_at) <> 'text' OR julianday(new.due_at) IS NULL
  OR new.expires_at IS NOT NULL AND (typeof(new.expires_at) <> 'text' OR julianday(new.expires_at) IS NULL)
  OR instr(new.due_at, 'T') OR instr(new.expires_at, 'T') OR new.due_at < '0001-01-01 00:00:00.000+00:00'
BEGIN SELECT RAISE(ABORT, 'outbox: ordering_key is empty, or due_at or expires_at is not like 2030-01-31 15:04:05'); END;
CREATE UNIQUE INDEX `outbox_key` ON `outbox` (`tenant_id`, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX `outbox_due` ON `outbox` (topic, due_at, id) WHERE ordering_key IS NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_ordered` ON `outbox` (topic, ordering_key, `tenant_id`, id) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND (dead_at IS NULL OR blocks_key);
CREATE INDEX `outbox_recent` ON `outbox` (topic, due_at) WHERE ordering_key IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
CREATE INDEX `outbox_external` ON `outbox` (external_id) WHERE external_id IS NOT NULL;
CREATE INDEX `outbox_dead` ON `outbox` (dead_at, id) WHERE dead_at IS NOT NULL;
CREATE INDEX `outbox_failed` ON `outbox` (dead_at, id) WHERE dead_at IS NOT NULL AND blocks_key IS NOT FALSE;
CREATE INDEX `outbox_failed_keys` ON `outbox` (ordering_key, `tenant_id`) WHERE ordering_key IS NOT NULL AND coalesce(blocks_key, dead_at IS NOT NULL);
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
COMMIT;
