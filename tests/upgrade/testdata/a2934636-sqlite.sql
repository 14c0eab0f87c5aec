PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE `outbox` (`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,`tenant_id` text NOT NULL DEFAULT '',`topic` text NOT NULL,`type` text NOT NULL,`recipient` text NOT NULL,`payload` text NOT NULL,`headers` text,`message_id` text NOT NULL,`idempotency_key` text,`replaces` bigint,`ordering_key` text,`status` text NOT NULL,`attempts` integer NOT NULL,`max_attempts` integer NOT NULL,`due_at` datetime NOT NULL,`expires_at` datetime,`lease_token` text,`lease_owner` text,`leased_until` datetime,`last_error_category` text,`last_error_code` text,`last_error_text` text,`external_id` text,`history` text,`unknown_since` datetime,`report_status` text,`report_code` text,`report_at` datetime,`sent_at` datetime,`dead_at` datetime,`blocks_key` boolean,`created_at` datetime NOT NULL,`updated_at` datetime NOT NULL,`due_before_hold` datetime,`failing_since` datetime,`copy_id` bigint,`redacted_at` datetime,`batch_ids` text,`dead_handled_at` datetime,`dead_retry_at` datetime);
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2e410-0319-73f1-b79d-93fa42f59f79','order:1',0,NULL,'sent',1,16,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 04:16:24.376+00:00','2027-01-05 04:16:24.367+00:00',NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.367+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2e410-0319-73f7-b1e9-44f8be822666','order:2',0,NULL,'pending',1,16,'2027-01-05 04:16:57.936+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T04:16:24.372+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.372+00:00',NULL,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2e410-0319-73fb-974d-4dcf5fd46f7d',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T04:16:24.373+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.373+00:00',NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.373+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2e410-0319-73fc-8e4f-1655cdf8e38b',NULL,NULL,NULL,'failed',1,1,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T04:16:24.373+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.373+00:00',NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.373+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2e410-0319-7461-b73a-d0d824eccfd4',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.349+00:00',0,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.349+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2e410-0319-7469-9417-5fb5ebc7d10d',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2e410-0319-746b-8660-1184003c1cde',NULL,NULL,NULL,'pending',0,16,'2027-01-05 05:16:24.362+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2e410-0319-746c-861f-904ae8645088',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2e410-0319-746f-b53e-ddee77d53d04',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:17:31.298+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2027-01-05T04:16:24.373+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.373+00:00',NULL,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2e410-0319-7471-ab1b-39927ece8590',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T04:16:24.373+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.373+00:00',1,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.373+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2e410-0319-7473-9502-5239c7894570',NULL,NULL,'order:1','pending',0,16,'2027-01-05 04:16:24.348+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.348+00:00','2027-01-05 04:16:24.373+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2e410-0338-7f0e-983d-9ef16ea8d3a2',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.377+00:00','2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2e410-0338-7f19-9460-4b58aaae7949',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.377+00:00','2027-01-05 04:17:24.376+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.377+00:00','2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2e410-0338-7f20-a892-bff92d1227fd',NULL,NULL,'order:2','pending',0,16,'2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.377+00:00','2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2e410-0338-7f22-af7c-74ba13be54a4',NULL,NULL,'order:2','pending',0,16,'2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.377+00:00','2027-01-05 04:16:24.377+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2e410-0338-7f23-8bf0-6ca47fcc32ec',NULL,NULL,NULL,'processing',1,16,'2027-01-05 04:16:24.377+00:00',NULL,'SUt5A6ZjbThaLapd','worker','2027-01-05 04:18:24.432+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.377+00:00','2027-01-05 04:16:24.432+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(17,'features','events','routed','https://a.invalid','null','{"outbox-key-seed":"H24ASOPOUA477PFF6NCF7WBHWR"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 04:16:52.222+00:00',NULL,NULL,NULL,NULL,'network','3788ed00-28ba-570a-b4e0-5513cd8d',NULL,NULL,'[{"at":"2027-01-05T04:16:24.400+00:00","attempt":1,"status":"pending","category":"network","code":"3788ed00-28ba-570a-b4e0-5513cd8d","owner":"worker"}]','2027-01-05 04:16:24.392+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.400+00:00',NULL,'2027-01-05 04:16:24.380+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(18,'features','events','routed','https://b.invalid','null','{"outbox-key-seed":"V43ON2KXCNOGD7BTUPUW66763D"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 04:16:56.094+00:00',NULL,NULL,NULL,NULL,'network','4b12e714-7237-5a1a-920a-9317e9d2',NULL,NULL,'[{"at":"2027-01-05T04:16:24.402+00:00","attempt":1,"status":"pending","category":"network","code":"4b12e714-7237-5a1a-920a-9317e9d2","owner":"worker"}]','2027-01-05 04:16:24.392+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.402+00:00',NULL,'2027-01-05 04:16:24.380+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(19,'features','events','chosen','','null','{"outbox-key-seed":"MOBRRT7T4LYVZTEQ3SWTKIUSLJ"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 04:16:54.050+00:00',NULL,NULL,NULL,NULL,'network','e0d60d18-8a4b-554b-8ffa-2b9cefdf',NULL,NULL,'[{"at":"2027-01-05T04:16:24.397+00:00","attempt":1,"status":"pending","category":"network","code":"e0d60d18-8a4b-554b-8ffa-2b9cefdf","owner":"worker"}]','2027-01-05 04:16:24.390+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.397+00:00',NULL,'2027-01-05 04:16:24.380+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(20,'features','calls','in the call','','null',NULL,'01a2e410-033c-73e6-bbd7-3c455fd7649c',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:57.087+00:00',NULL,NULL,NULL,NULL,'network','fa8711668db8672c9520042f261f1e91',NULL,NULL,'[{"at":"2027-01-05T04:16:24.402+00:00","attempt":1,"status":"pending","category":"network","code":"fa8711668db8672c9520042f261f1e91","owner":"worker"}]','2027-01-05 04:16:24.398+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.402+00:00',NULL,'2027-01-05 04:16:24.380+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(21,'features','calls','in the call','','null',NULL,'01a2e410-033c-73e9-b8c6-c684ea75b45e',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:57.087+00:00',NULL,NULL,NULL,NULL,'network','fa8711668db8672c9520042f261f1e91',NULL,NULL,'[{"at":"2027-01-05T04:16:24.402+00:00","attempt":1,"status":"pending","category":"network","code":"fa8711668db8672c9520042f261f1e91","owner":"worker"}]','2027-01-05 04:16:24.398+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.402+00:00',NULL,'2027-01-05 04:16:24.380+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(22,'features','calls','in the call','','null',NULL,'01a2e410-033c-73eb-a1a4-922392d6ebc6',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:57.087+00:00',NULL,NULL,NULL,NULL,'network','fa8711668db8672c9520042f261f1e91',NULL,NULL,'[{"at":"2027-01-05T04:16:24.402+00:00","attempt":1,"status":"pending","category":"network","code":"fa8711668db8672c9520042f261f1e91","owner":"worker"}]','2027-01-05 04:16:24.398+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.402+00:00',NULL,'2027-01-05 04:16:24.380+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(23,'features','invoices','handled','','null',NULL,'01a2e410-033c-73ed-a32e-fb13cf0ad5b2',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:24.380+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T04:16:24.401+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.401+00:00',NULL,'2027-01-05 04:16:24.380+00:00','2027-01-05 04:16:24.401+00:00',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.401+00:00',NULL);
INSERT INTO outbox VALUES(24,'features','invoices','unhandled','','null',NULL,'01a2e410-0360-727c-975f-02b16d63622c',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:24.416+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T04:16:24.424+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.424+00:00',NULL,'2027-01-05 04:16:24.416+00:00','2027-01-05 04:16:24.424+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(25,'features','events','binary','','["outbox.Bytes:c41f7be2","application/avro","AP8="]',NULL,'01a2e410-0368-7b58-8f42-9951ee689475',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.424+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.424+00:00','2027-01-05 04:16:24.424+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(26,'features','events','price','','100',NULL,'01a2e410-0368-7d9d-8e19-67c23d714a28',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 04:16:24.424+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.425+00:00',0,'2027-01-05 04:16:24.424+00:00','2027-01-05 04:16:24.425+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(27,'features','events','price','','200',NULL,'01a2e410-0369-7137-87c2-199820727c5b','v2',0,'product:1','rejected',0,16,'2027-01-05 04:16:24.424+00:00',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.425+00:00',0,'2027-01-05 04:16:24.425+00:00','2027-01-05 04:16:24.425+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(28,'features','events','price','','300',NULL,'01a2e410-0369-771d-a112-2f2e79a5941e','v3',0,'product:1','pending',0,16,'2027-01-05 04:16:24.424+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.425+00:00','2027-01-05 04:16:24.425+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2027-01-05 04:16:24.376+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2027-01-05 04:16:24.344+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2027-01-05 04:16:24.344+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2027-01-05 04:17:24.560+00:00',0,0,'9HldZymMDGPEV9z1','2027-01-05 04:16:24.374+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` text NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
);
INSERT INTO outbox_minutes VALUES(29985376,'sms',0,1);
INSERT INTO outbox_minutes VALUES(29985376,'email',1,3);
INSERT INTO outbox_minutes VALUES(29985376,'orders',0,1);
INSERT INTO outbox_minutes VALUES(29985376,'invoices',0,2);
INSERT INTO outbox_minutes VALUES(29985376,'calls',0,3);
INSERT INTO outbox_minutes VALUES(29985376,'events',0,3);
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
INSERT INTO outbox_workers VALUES('worker','87a60013571b39dd','["email","news","orders","push","sms"]','','scheduled','2027-01-05 04:16:24.360+00:00','2027-01-05 04:16:24.360+00:00','2027-01-05 04:31:24.360+00:00');
INSERT INTO outbox_workers VALUES('worker','2d3e127bb33fa508','["calls","events","invoices"]','','scheduled','2027-01-05 04:16:24.388+00:00','2027-01-05 04:16:24.388+00:00','2027-01-05 04:31:24.388+00:00');
INSERT INTO outbox_workers VALUES('worker','4d1d71de08af423f','["invoices"]','','scheduled','2027-01-05 04:16:24.418+00:00','2027-01-05 04:16:24.418+00:00','2027-01-05 04:31:24.418+00:00');
INSERT INTO outbox_workers VALUES('worker','39b47289727bc04c','["push"]','','scheduled','2027-01-05 04:16:24.427+00:00','2027-01-05 04:16:24.427+00:00','2027-01-05 04:31:24.427+00:00');
CREATE TABLE `outbox_handlers` (
  `topic` text NOT NULL,
  `handled_until` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  PRIMARY KEY (`topic`)
);
INSERT INTO outbox_handlers VALUES('invoices','2027-01-05 04:16:24.387+00:00','2027-01-05 04:16:24.404+00:00');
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
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
COMMIT;
