PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE `outbox` (`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,`tenant_id` text NOT NULL DEFAULT '',`topic` text NOT NULL,`type` text NOT NULL,`recipient` text NOT NULL,`payload` text NOT NULL,`headers` text,`message_id` text NOT NULL,`idempotency_key` text,`replaces` bigint,`ordering_key` text,`status` text NOT NULL,`attempts` integer NOT NULL,`max_attempts` integer NOT NULL,`due_at` datetime NOT NULL,`expires_at` datetime,`lease_token` text,`lease_owner` text,`leased_until` datetime,`last_error_category` text,`last_error_code` text,`last_error_text` text,`external_id` text,`history` text,`unknown_since` datetime,`report_status` text,`report_code` text,`report_at` datetime,`sent_at` datetime,`dead_at` datetime,`blocks_key` boolean,`created_at` datetime NOT NULL,`updated_at` datetime NOT NULL,`due_before_hold` datetime,`failing_since` datetime,`copy_id` bigint,`redacted_at` datetime,`cancelled_at` datetime,`replaced_at` datetime,`batch_ids` text,`dead_handled_at` datetime,`dead_retry_at` datetime);
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2e71d-0e70-78d4-a9a6-313e1be38361','order:1',0,NULL,'sent',1,16,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 18:29:30.899+00:00','2027-01-05 18:29:30.894+00:00',NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.894+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2e71d-0e70-78df-b112-c6cee1761a1d','order:2',0,NULL,'pending',1,16,'2027-01-05 18:30:02.979+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T18:29:30.895+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.895+00:00',NULL,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2e71d-0e70-78e4-a1cc-ae2c36f2c8ab',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:29:30.895+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.895+00:00',NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.895+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2e71d-0e70-78e9-ba4a-cba28b970c63',NULL,NULL,NULL,'failed',1,1,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T18:29:30.895+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.895+00:00',NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.895+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2e71d-0e70-78ed-b96b-07fcaa8e261c',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.866+00:00',0,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.866+00:00',NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.866+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2e71d-0e70-7905-a455-5a4a309741ff',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2e71d-0e70-7908-b181-2f6112bf4b15',NULL,NULL,NULL,'pending',0,16,'2027-01-05 19:29:30.879+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2e71d-0e70-790c-bf6c-d0ece1ab2e49',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2e71d-0e70-790f-9bdf-0f7284979fa3',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:30:38.130+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2027-01-05T18:29:30.895+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.895+00:00',NULL,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2e71d-0e70-7914-a417-7277fc9aaee1',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:29:30.895+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.895+00:00',1,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.895+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2e71d-0e70-7917-9031-a3fb027649ec',NULL,NULL,'order:1','pending',0,16,'2027-01-05 18:29:30.865+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.865+00:00','2027-01-05 18:29:30.895+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2e71d-0e94-7349-bade-6a080614ff41',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.900+00:00','2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2e71d-0e94-7360-beeb-f38a6fb21a00',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:29:30.900+00:00','2027-01-05 18:30:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.900+00:00','2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2e71d-0e94-7366-af8f-a7ddd1a34586',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.900+00:00','2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2e71d-0e94-7369-949f-5b639c7db58d',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.900+00:00','2027-01-05 18:29:30.900+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2e71d-0e94-736d-9707-77bd8a08b6ee',NULL,NULL,NULL,'processing',1,16,'2027-01-05 18:29:30.900+00:00',NULL,'SQCXYzgCjRmxy4UT','worker','2027-01-05 18:31:31.018+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.900+00:00','2027-01-05 18:29:31.018+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(17,'features','events','routed','https://a.invalid','null','{"outbox-key-seed":"UFRXD5W573ATCRPJLKZ64EY3GB"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 18:30:00.265+00:00',NULL,NULL,NULL,NULL,'network','06094bc9-2457-5557-b2b9-34cc26a6',NULL,NULL,'[{"at":"2027-01-05T18:29:30.937+00:00","attempt":1,"status":"pending","category":"network","code":"06094bc9-2457-5557-b2b9-34cc26a6","owner":"worker"}]','2027-01-05 18:29:30.927+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.901+00:00','2027-01-05 18:29:30.937+00:00',NULL,'2027-01-05 18:29:30.901+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(18,'features','events','routed','https://b.invalid','null','{"outbox-key-seed":"347UR2CRYPEGNNSRDVHBSSD4CD"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 18:29:57.755+00:00',NULL,NULL,NULL,NULL,'network','c20628b6-f85a-5729-b40d-a9c0f446',NULL,NULL,'[{"at":"2027-01-05T18:29:30.937+00:00","attempt":1,"status":"pending","category":"network","code":"c20628b6-f85a-5729-b40d-a9c0f446","owner":"worker"}]','2027-01-05 18:29:30.927+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.901+00:00','2027-01-05 18:29:30.937+00:00',NULL,'2027-01-05 18:29:30.901+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(19,'features','events','chosen','','null','{"outbox-key-seed":"VRCDNMDVYTLRMYO4MMI3RIJKV4"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 18:30:04.673+00:00',NULL,NULL,NULL,NULL,'network','b3d9de33-9377-5266-88a9-c053b03a',NULL,NULL,'[{"at":"2027-01-05T18:29:30.936+00:00","attempt":1,"status":"pending","category":"network","code":"b3d9de33-9377-5266-88a9-c053b03a","owner":"worker"}]','2027-01-05 18:29:30.921+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.901+00:00','2027-01-05 18:29:30.936+00:00',NULL,'2027-01-05 18:29:30.901+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(20,'features','calls','in the call','','null',NULL,'01a2e71d-0e95-723f-b1ee-d18c841d593e',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:30:00.576+00:00',NULL,NULL,NULL,NULL,'network','fd4c17ff17fd706188158dba849240b6',NULL,NULL,'[{"at":"2027-01-05T18:29:30.932+00:00","attempt":1,"status":"pending","category":"network","code":"fd4c17ff17fd706188158dba849240b6","owner":"worker"}]','2027-01-05 18:29:30.915+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.902+00:00','2027-01-05 18:29:30.932+00:00',NULL,'2027-01-05 18:29:30.902+00:00',NULL,NULL,NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(21,'features','calls','in the call','','null',NULL,'01a2e71d-0e95-7244-9359-18280c534e64',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:30:00.576+00:00',NULL,NULL,NULL,NULL,'network','fd4c17ff17fd706188158dba849240b6',NULL,NULL,'[{"at":"2027-01-05T18:29:30.932+00:00","attempt":1,"status":"pending","category":"network","code":"fd4c17ff17fd706188158dba849240b6","owner":"worker"}]','2027-01-05 18:29:30.915+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.902+00:00','2027-01-05 18:29:30.932+00:00',NULL,'2027-01-05 18:29:30.902+00:00',NULL,NULL,NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(22,'features','calls','in the call','','null',NULL,'01a2e71d-0e95-7247-80b1-57261d07850b',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:30:00.576+00:00',NULL,NULL,NULL,NULL,'network','fd4c17ff17fd706188158dba849240b6',NULL,NULL,'[{"at":"2027-01-05T18:29:30.932+00:00","attempt":1,"status":"pending","category":"network","code":"fd4c17ff17fd706188158dba849240b6","owner":"worker"}]','2027-01-05 18:29:30.915+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.902+00:00','2027-01-05 18:29:30.932+00:00',NULL,'2027-01-05 18:29:30.902+00:00',NULL,NULL,NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(23,'features','invoices','handled','','null',NULL,'01a2e71d-0e95-724a-9891-8116348b48c9',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:29:30.902+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:29:30.937+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.937+00:00',NULL,'2027-01-05 18:29:30.902+00:00','2027-01-05 18:29:30.937+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.937+00:00',NULL);
INSERT INTO outbox VALUES(24,'features','invoices','unhandled','','null',NULL,'01a2e71d-0ec5-7e15-ace4-49b035007112',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:29:30.950+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:29:30.964+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.964+00:00',NULL,'2027-01-05 18:29:30.950+00:00','2027-01-05 18:29:30.964+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(25,'features','events','binary','','["outbox.Bytes:c41f7be2","application/avro","AP8="]',NULL,'01a2e71d-0ed5-7bfc-a464-ce52248c3add',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:29:30.965+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.965+00:00','2027-01-05 18:29:30.965+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(26,'features','events','price','','100',NULL,'01a2e71d-0ed6-7272-a49a-3bfd2255eef6',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 18:29:30.966+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.967+00:00',0,'2027-01-05 18:29:30.966+00:00','2027-01-05 18:29:30.967+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(27,'features','events','price','','200',NULL,'01a2e71d-0ed6-7e00-9548-31db57bf1b5b','v2',0,'product:1','rejected',0,16,'2027-01-05 18:29:30.966+00:00',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.969+00:00',0,'2027-01-05 18:29:30.967+00:00','2027-01-05 18:29:30.969+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(28,'features','events','price','','300',NULL,'01a2e71d-0ed8-72fa-bcd8-f4513ff71eff','v3',0,'product:1','pending',0,16,'2027-01-05 18:29:30.966+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.968+00:00','2027-01-05 18:29:30.968+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(29,'features','marks','sent anyway','','null',NULL,'01a2e71d-0ed9-77ba-a2e6-3bd59e389c23','sent anyway',0,NULL,'sent',1,16,'2027-01-05 18:29:30.969+00:00','2096-02-29 01:02:03.004+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.973+00:00',NULL,NULL,'2027-01-05 18:29:30.969+00:00','2027-01-05 18:29:30.973+00:00',NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.972+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(30,'features','marks','sent without expiry','','null',NULL,'01a2e71d-0ee0-7db9-a991-4fd140d2a056','sent without expiry',0,NULL,'sent',1,16,'2027-01-05 18:29:30.977+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.984+00:00',NULL,NULL,'2027-01-05 18:29:30.977+00:00','2027-01-05 18:29:30.984+00:00',NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.979+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(31,'features','marks','stopped','','null',NULL,'01a2e71d-0ee8-75fe-87b3-0889decfe797','stopped',0,NULL,'cancelled',1,16,'2027-01-05 18:29:30.984+00:00','2096-02-29 01:02:03.004+00:00',NULL,NULL,NULL,'unknown','eof',NULL,NULL,'[{"at":"2027-01-05T18:29:30.988+00:00","attempt":1,"status":"cancelled","category":"unknown","code":"eof","owner":"agent"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.988+00:00',0,'2027-01-05 18:29:30.984+00:00','2027-01-05 18:29:30.988+00:00',NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.987+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(32,'features','marks','still claimed','','null',NULL,'01a2e71d-0eec-792c-9c67-8b93900b56c9','still claimed',0,NULL,'processing',1,16,'2027-01-05 18:29:30.988+00:00','2096-02-29 01:02:03.004+00:00','17EJWpTWnMbgkN8b','agent','2027-01-05 18:30:30.993+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.988+00:00','2027-01-05 18:29:30.993+00:00',NULL,NULL,NULL,NULL,'2027-01-05 18:29:30.994+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(33,'features','updates','update','','null',NULL,'01a2e71d-0ef2-727f-8a2d-a33309bc6b18',NULL,NULL,'product:2','rejected',1,16,'2027-01-05 18:29:30.994+00:00',NULL,NULL,NULL,NULL,'rejected',NULL,NULL,NULL,'[{"at":"2027-01-05T18:29:31.002+00:00","attempt":1,"status":"rejected","category":"rejected","code":null,"owner":"agent"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:31.002+00:00',NULL,'2027-01-05 18:29:30.994+00:00','2027-01-05 18:29:31.002+00:00',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:31.003+00:00',NULL,NULL,NULL);
INSERT INTO outbox VALUES(34,'features','updates','update','','null',NULL,'01a2e71d-0efb-71c6-a942-27bd17683106',NULL,NULL,'product:2','pending',0,16,'2027-01-05 18:29:31.003+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:29:31.003+00:00','2027-01-05 18:29:31.003+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2027-01-05 18:29:30.899+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2027-01-05 18:29:30.859+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2027-01-05 18:29:30.859+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2027-01-05 18:30:36.234+00:00',0,0,'8Rj_o_2nvXwt2vvd','2027-01-05 18:29:30.895+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` text NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
);
INSERT INTO outbox_minutes VALUES(29986229,'orders',0,1);
INSERT INTO outbox_minutes VALUES(29986229,'email',1,3);
INSERT INTO outbox_minutes VALUES(29986229,'sms',0,1);
INSERT INTO outbox_minutes VALUES(29986229,'calls',0,3);
INSERT INTO outbox_minutes VALUES(29986229,'events',0,3);
INSERT INTO outbox_minutes VALUES(29986229,'invoices',0,2);
INSERT INTO outbox_minutes VALUES(29986229,'marks',1,0);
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
INSERT INTO outbox_workers VALUES('worker','87a60013571b39dd','["email","news","orders","push","sms"]','','scheduled','2027-01-05 18:29:30.876+00:00','2027-01-05 18:29:30.876+00:00','2027-01-05 18:44:30.876+00:00');
INSERT INTO outbox_workers VALUES('worker','2d3e127bb33fa508','["calls","events","invoices"]','','scheduled','2027-01-05 18:29:30.912+00:00','2027-01-05 18:29:30.912+00:00','2027-01-05 18:44:30.912+00:00');
INSERT INTO outbox_workers VALUES('worker','4d1d71de08af423f','["invoices"]','','scheduled','2027-01-05 18:29:30.954+00:00','2027-01-05 18:29:30.954+00:00','2027-01-05 18:44:30.954+00:00');
INSERT INTO outbox_workers VALUES('(Claim)','52b87f624a800e62','["marks"]','','scheduled','2027-01-05 18:29:30.970+00:00','2027-01-05 18:29:30.970+00:00','2027-01-05 18:45:30.970+00:00');
INSERT INTO outbox_workers VALUES('(Claim)','e210689b066b4fe4','["updates"]','','scheduled','2027-01-05 18:29:30.995+00:00','2027-01-05 18:29:30.995+00:00','2027-01-05 18:45:30.995+00:00');
INSERT INTO outbox_workers VALUES('worker','39b47289727bc04c','["push"]','','scheduled','2027-01-05 18:29:31.010+00:00','2027-01-05 18:29:31.010+00:00','2027-01-05 18:44:31.010+00:00');
CREATE TABLE `outbox_handlers` (
  `topic` text NOT NULL,
  `handled_until` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  PRIMARY KEY (`topic`)
);
INSERT INTO outbox_handlers VALUES('invoices','2027-01-05 18:29:30.910+00:00','2027-01-05 18:29:30.938+00:00');
DELETE FROM sqlite_sequence;
INSERT INTO sqlite_sequence VALUES('outbox',34);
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
CREATE INDEX `outbox_dead_keys` ON `outbox` (ordering_key, `tenant_id`, type) WHERE ordering_key IS NOT NULL AND coalesce(blocks_key, dead_at IS NOT NULL AND cancelled_at IS NULL AND replaced_at IS NULL);
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
COMMIT;
