PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE `outbox` (`id` integer PRIMARY KEY AUTOINCREMENT NOT NULL,`tenant_id` text NOT NULL DEFAULT '',`topic` text NOT NULL,`type` text NOT NULL,`recipient` text NOT NULL,`payload` text NOT NULL,`headers` text,`message_id` text NOT NULL,`idempotency_key` text,`replaces` bigint,`ordering_key` text,`status` text NOT NULL,`attempts` integer NOT NULL,`max_attempts` integer NOT NULL,`due_at` datetime NOT NULL,`expires_at` datetime,`lease_token` text,`lease_owner` text,`leased_until` datetime,`last_error_category` text,`last_error_code` text,`last_error_text` text,`external_id` text,`history` text,`unknown_since` datetime,`report_status` text,`report_code` text,`report_at` datetime,`sent_at` datetime,`dead_at` datetime,`blocks_key` boolean,`created_at` datetime NOT NULL,`updated_at` datetime NOT NULL,`due_before_hold` datetime,`failing_since` datetime,`copy_id` bigint,`redacted_at` datetime,`batch_ids` text,`dead_handled_at` datetime,`dead_retry_at` datetime);
INSERT INTO outbox VALUES(1,'acme','email','sent','','null',NULL,'01a2e712-93b0-7894-bd7a-a94bbe2c4d81','order:1',0,NULL,'sent',1,16,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 18:18:04.139+00:00','2027-01-05 18:18:04.136+00:00',NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(2,'acme','email','retrying','','null',NULL,'01a2e712-93b0-78a1-b2a4-18ee605a9f7b','order:2',0,NULL,'pending',1,16,'2027-01-05 18:18:34.605+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T18:18:04.136+00:00","attempt":1,"status":"pending","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(3,'','email','rejected','','null',NULL,'01a2e712-93b0-78a8-98e8-807e5344f1bf',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:18:04.136+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.136+00:00',NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(4,'','email','failed','','null',NULL,'01a2e712-93b0-78ae-9739-d28922f8d42e',NULL,NULL,NULL,'failed',1,1,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{"at":"2027-01-05T18:18:04.136+00:00","attempt":1,"status":"failed","category":"network","code":"503","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.136+00:00',NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(5,'','email','cancelled','','null',NULL,'01a2e712-93b0-78b3-8c3c-07f82fc1dcd5',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.088+00:00',0,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.088+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(6,'','email','scheduled','','null',NULL,'01a2e712-93b0-78ce-87cf-30a6300af652',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(7,'blue','email','paused tenant','','null',NULL,'01a2e712-93b0-78d4-a706-80ac5635abf8',NULL,NULL,NULL,'pending',0,16,'2027-01-05 19:18:04.110+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(8,'','news','paused topic','','null',NULL,'01a2e712-93b0-78db-ab4d-20b9bc70ff96',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(9,'','sms','limited','','null',NULL,'01a2e712-93b0-78e0-9294-bb246a4411f5',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:19:05.145+00:00',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{"at":"2027-01-05T18:18:04.136+00:00","attempt":1,"status":"pending","category":"rate_limited","code":null,"owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(10,'','orders','blocking','','null',NULL,'01a2e712-93b0-78e7-a251-09ff11d1c46f',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:18:04.136+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.136+00:00',1,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(11,'','orders','blocked','','null',NULL,'01a2e712-93b0-78ec-afc0-f17140839cf5',NULL,NULL,'order:1','pending',0,16,'2027-01-05 18:18:04.082+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.082+00:00','2027-01-05 18:18:04.136+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(12,'','email','pending','ann@example.com','{"amount":12345678901234567890.10,"name":"Zoë 🚚"}','{"traceparent":"00-1"}','01a2e712-93f0-7ab7-ba94-d213b00458f1',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(13,'','email','expired','','null',NULL,'01a2e712-93f0-7ad5-8824-9721f25c5aa3',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:19:04.144+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(14,'','orders','first','','null',NULL,'01a2e712-93f0-7ada-bebf-afa1f2d1f01c',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(15,'','orders','second','','null',NULL,'01a2e712-93f0-7add-838b-4ed7be3585ba',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(16,'','push','leased','','null',NULL,'01a2e712-93f0-7ae0-8b8a-b786e7a7058b',NULL,NULL,NULL,'processing',1,16,'2027-01-05 18:18:04.145+00:00',NULL,'1rZV9bigK1MizdTU','worker','2027-01-05 18:20:04.353+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:18:04.353+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(17,'features','events','routed','https://a.invalid','null','{"outbox-key-seed":"KL3U7Q7D3JLXKXOWKNYQ7M5RYQ"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 18:18:37.986+00:00',NULL,NULL,NULL,NULL,'network','bf3b524c-8b96-5800-8d54-d8be4e73',NULL,NULL,'[{"at":"2027-01-05T18:18:04.182+00:00","attempt":1,"status":"pending","category":"network","code":"bf3b524c-8b96-5800-8d54-d8be4e73","owner":"worker"}]','2027-01-05 18:18:04.167+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.145+00:00','2027-01-05 18:18:04.182+00:00',NULL,'2027-01-05 18:18:04.145+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(18,'features','events','routed','https://b.invalid','null','{"outbox-key-seed":"CRNF6XM2W3X7NLF5HSONSICSIH"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 18:18:34.758+00:00',NULL,NULL,NULL,NULL,'network','52cfacb3-d8d6-59bd-be8b-7e418090',NULL,NULL,'[{"at":"2027-01-05T18:18:04.180+00:00","attempt":1,"status":"pending","category":"network","code":"52cfacb3-d8d6-59bd-be8b-7e418090","owner":"worker"}]','2027-01-05 18:18:04.167+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.146+00:00','2027-01-05 18:18:04.180+00:00',NULL,'2027-01-05 18:18:04.146+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(19,'features','events','chosen','','null','{"outbox-key-seed":"HKAF4VWWPNVN7WXWCHTLXHVJTD"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 18:18:32.075+00:00',NULL,NULL,NULL,NULL,'network','933b12ea-3e43-5036-9a52-079749be',NULL,NULL,'[{"at":"2027-01-05T18:18:04.176+00:00","attempt":1,"status":"pending","category":"network","code":"933b12ea-3e43-5036-9a52-079749be","owner":"worker"}]','2027-01-05 18:18:04.161+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.146+00:00','2027-01-05 18:18:04.176+00:00',NULL,'2027-01-05 18:18:04.146+00:00',NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(20,'features','calls','in the call','','null',NULL,'01a2e712-93f1-7b1e-9c20-b7cd61fb1bf8',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:18:36.530+00:00',NULL,NULL,NULL,NULL,'network','ac340776f6b7a03e9c3d4e6904ab6c2d',NULL,NULL,'[{"at":"2027-01-05T18:18:04.182+00:00","attempt":1,"status":"pending","category":"network","code":"ac340776f6b7a03e9c3d4e6904ab6c2d","owner":"worker"}]','2027-01-05 18:18:04.179+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.146+00:00','2027-01-05 18:18:04.182+00:00',NULL,'2027-01-05 18:18:04.146+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(21,'features','calls','in the call','','null',NULL,'01a2e712-93f1-7b24-b373-d93703d2d34a',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:18:36.530+00:00',NULL,NULL,NULL,NULL,'network','ac340776f6b7a03e9c3d4e6904ab6c2d',NULL,NULL,'[{"at":"2027-01-05T18:18:04.182+00:00","attempt":1,"status":"pending","category":"network","code":"ac340776f6b7a03e9c3d4e6904ab6c2d","owner":"worker"}]','2027-01-05 18:18:04.179+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.146+00:00','2027-01-05 18:18:04.182+00:00',NULL,'2027-01-05 18:18:04.146+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(22,'features','calls','in the call','','null',NULL,'01a2e712-93f1-7b27-b3d2-9a6147a68311',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:18:36.530+00:00',NULL,NULL,NULL,NULL,'network','ac340776f6b7a03e9c3d4e6904ab6c2d',NULL,NULL,'[{"at":"2027-01-05T18:18:04.182+00:00","attempt":1,"status":"pending","category":"network","code":"ac340776f6b7a03e9c3d4e6904ab6c2d","owner":"worker"}]','2027-01-05 18:18:04.179+00:00',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.146+00:00','2027-01-05 18:18:04.182+00:00',NULL,'2027-01-05 18:18:04.146+00:00',NULL,NULL,'20x3',NULL,NULL);
INSERT INTO outbox VALUES(23,'features','invoices','handled','','null',NULL,'01a2e712-93f1-7b2a-a75c-676e4a4101ed',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:18:04.146+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:18:04.182+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.182+00:00',NULL,'2027-01-05 18:18:04.146+00:00','2027-01-05 18:18:04.182+00:00',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.182+00:00',NULL);
INSERT INTO outbox VALUES(24,'features','invoices','unhandled','','null',NULL,'01a2e712-9433-7325-b0aa-b0c4d5ceabc1',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:18:04.211+00:00',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{"at":"2027-01-05T18:18:04.256+00:00","attempt":1,"status":"rejected","category":"number","code":"no_such_user","owner":"worker"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.256+00:00',NULL,'2027-01-05 18:18:04.211+00:00','2027-01-05 18:18:04.256+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(25,'features','events','binary','','["outbox.Bytes:c41f7be2","application/avro","AP8="]',NULL,'01a2e712-9462-76da-8e97-8a53a024d3cd',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:04.260+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.260+00:00','2027-01-05 18:18:04.260+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(26,'features','events','price','','100',NULL,'01a2e712-9464-7f3b-b604-9cc2ec0a6944',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 18:18:04.261+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.266+00:00',0,'2027-01-05 18:18:04.261+00:00','2027-01-05 18:18:04.266+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(27,'features','events','price','','200',NULL,'01a2e712-9467-7129-a340-f2a5dbadb3ce','v2',0,'product:1','rejected',0,16,'2027-01-05 18:18:04.261+00:00',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.271+00:00',0,'2027-01-05 18:18:04.263+00:00','2027-01-05 18:18:04.271+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(28,'features','events','price','','300',NULL,'01a2e712-946b-74e1-b1d2-183e9028f2a2','v3',0,'product:1','pending',0,16,'2027-01-05 18:18:04.261+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.268+00:00','2027-01-05 18:18:04.268+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(29,'features','marks','sent anyway','','null',NULL,'01a2e712-9470-72d1-8777-743824cfc00d','sent anyway',0,NULL,'sent',1,16,'2027-01-05 18:18:04.272+00:00','1296-02-29 01:02:03.004+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.301+00:00',NULL,NULL,'2027-01-05 18:18:04.272+00:00','2027-01-05 18:18:04.301+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(30,'features','marks','sent without expiry','','null',NULL,'01a2e712-948d-7ec1-8594-dcae5b93de9a','sent without expiry',0,NULL,'sent',1,16,'2027-01-05 18:18:04.302+00:00','1800-01-01 00:00:00.000+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.306+00:00',NULL,NULL,'2027-01-05 18:18:04.302+00:00','2027-01-05 18:18:04.306+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(31,'features','marks','stopped','','null',NULL,'01a2e712-9492-7de4-95a1-bed2f6ffcd94','stopped',0,NULL,'cancelled',1,16,'2027-01-05 18:18:04.307+00:00','1296-02-29 01:02:03.004+00:00',NULL,NULL,NULL,'unknown','eof',NULL,NULL,'[{"at":"2027-01-05T18:18:04.319+00:00","attempt":1,"status":"cancelled","category":"unknown","code":"eof","owner":"agent"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.319+00:00',0,'2027-01-05 18:18:04.307+00:00','2027-01-05 18:18:04.319+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(32,'features','marks','still claimed','','null',NULL,'01a2e712-949f-771f-9d23-3ad5bd7b41c3','still claimed',0,NULL,'processing',1,16,'2027-01-05 18:18:04.319+00:00','1296-02-29 01:02:03.004+00:00','GDdsiC6M3RaVRVND','agent','2027-01-05 18:19:04.323+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.319+00:00','2027-01-05 18:18:04.323+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(33,'features','updates','update','','null',NULL,'01a2e712-94a6-7217-a989-25e8d9fe84ed',NULL,NULL,'product:2','rejected',1,16,'2027-01-05 18:18:04.326+00:00',NULL,NULL,NULL,NULL,'rejected',NULL,NULL,NULL,'[{"at":"2027-01-05T18:18:04.334+00:00","attempt":1,"status":"rejected","category":"rejected","code":null,"owner":"agent"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.334+00:00',NULL,'2027-01-05 18:18:04.326+00:00','2027-01-05 18:18:04.334+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
INSERT INTO outbox VALUES(34,'features','updates','update','','null',NULL,'01a2e712-94af-7143-bdb1-328001ef69b4',NULL,NULL,'product:2','pending',0,16,'2027-01-05 18:18:04.335+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:04.335+00:00','2027-01-05 18:18:04.335+00:00',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_processed` (
  `consumer` text NOT NULL,
  `message_id` text NOT NULL,
  `processed_at` datetime NOT NULL,
  `tenant_id` text NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
);
INSERT INTO outbox_processed VALUES('billing','message 1','2027-01-05 18:18:04.140+00:00','');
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
INSERT INTO outbox_lanes VALUES('news','','9999-12-31 00:00:00.000+00:00','by Ann','',NULL,0,0,'','2027-01-05 18:18:04.078+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('email','blue','9999-12-31 00:00:00.000+00:00','by Bob','',NULL,0,0,'','2027-01-05 18:18:04.079+00:00',NULL,NULL,NULL,NULL);
INSERT INTO outbox_lanes VALUES('sms','',NULL,'','rate_limited','2027-01-05 18:19:09.902+00:00',0,0,'0NnaZkjo4p-qxMX8','2027-01-05 18:18:04.136+00:00',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` text NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
);
INSERT INTO outbox_minutes VALUES(29986218,'sms',0,1);
INSERT INTO outbox_minutes VALUES(29986218,'orders',0,1);
INSERT INTO outbox_minutes VALUES(29986218,'email',1,3);
INSERT INTO outbox_minutes VALUES(29986218,'events',0,3);
INSERT INTO outbox_minutes VALUES(29986218,'invoices',0,2);
INSERT INTO outbox_minutes VALUES(29986218,'calls',0,3);
INSERT INTO outbox_minutes VALUES(29986218,'marks',1,0);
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
INSERT INTO outbox_workers VALUES('worker','87a60013571b39dd','["email","news","orders","push","sms"]','','scheduled','2027-01-05 18:18:04.107+00:00','2027-01-05 18:18:04.107+00:00','2027-01-05 18:33:04.107+00:00');
INSERT INTO outbox_workers VALUES('worker','2d3e127bb33fa508','["calls","events","invoices"]','','scheduled','2027-01-05 18:18:04.156+00:00','2027-01-05 18:18:04.156+00:00','2027-01-05 18:33:04.156+00:00');
INSERT INTO outbox_workers VALUES('worker','4d1d71de08af423f','["invoices"]','','scheduled','2027-01-05 18:18:04.234+00:00','2027-01-05 18:18:04.234+00:00','2027-01-05 18:33:04.234+00:00');
INSERT INTO outbox_workers VALUES('(Claim)','52b87f624a800e62','["marks"]','','scheduled','2027-01-05 18:18:04.276+00:00','2027-01-05 18:18:04.276+00:00','2027-01-05 18:34:04.276+00:00');
INSERT INTO outbox_workers VALUES('(Claim)','e210689b066b4fe4','["updates"]','','scheduled','2027-01-05 18:18:04.326+00:00','2027-01-05 18:18:04.326+00:00','2027-01-05 18:34:04.326+00:00');
INSERT INTO outbox_workers VALUES('worker','39b47289727bc04c','["push"]','','scheduled','2027-01-05 18:18:04.346+00:00','2027-01-05 18:18:04.346+00:00','2027-01-05 18:33:04.346+00:00');
CREATE TABLE `outbox_handlers` (
  `topic` text NOT NULL,
  `handled_until` datetime NOT NULL,
  `seen_at` datetime NOT NULL,
  PRIMARY KEY (`topic`)
);
INSERT INTO outbox_handlers VALUES('invoices','2027-01-05 18:18:04.152+00:00','2027-01-05 18:18:04.183+00:00');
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
CREATE INDEX `outbox_failed_keys` ON `outbox` (ordering_key, `tenant_id`) WHERE ordering_key IS NOT NULL AND coalesce(blocks_key, dead_at IS NOT NULL);
CREATE INDEX `outbox_failing` ON `outbox` (topic, failing_since, id) WHERE failing_since IS NOT NULL AND sent_at IS NULL AND dead_at IS NULL;
COMMIT;
