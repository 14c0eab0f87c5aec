CREATE TABLE `outbox` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `tenant_id` varchar(255) NOT NULL DEFAULT '',
  `topic` varchar(255) NOT NULL,
  `type` varchar(255) NOT NULL,
  `recipient` varchar(2000) NOT NULL,
  `payload` longtext NOT NULL,
  `headers` longtext DEFAULT NULL,
  `message_id` char(36) NOT NULL,
  `idempotency_key` varchar(255) DEFAULT NULL,
  `replaces` bigint(20) DEFAULT NULL,
  `ordering_key` varchar(200) DEFAULT NULL,
  `status` varchar(255) NOT NULL,
  `attempts` int(11) NOT NULL,
  `max_attempts` int(11) NOT NULL,
  `due_at` datetime(6) NOT NULL,
  `expires_at` datetime(6) DEFAULT NULL,
  `lease_token` varchar(255) DEFAULT NULL,
  `lease_owner` varchar(255) DEFAULT NULL,
  `leased_until` datetime(6) DEFAULT NULL,
  `last_error_category` varchar(255) DEFAULT NULL,
  `last_error_code` varchar(255) DEFAULT NULL,
  `last_error_text` varchar(2000) DEFAULT NULL,
  `external_id` varchar(255) DEFAULT NULL,
  `history` longtext DEFAULT NULL,
  `unknown_since` datetime(6) DEFAULT NULL,
  `report_status` varchar(255) DEFAULT NULL,
  `report_code` varchar(255) DEFAULT NULL,
  `report_at` datetime(6) DEFAULT NULL,
  `sent_at` datetime(6) DEFAULT NULL,
  `dead_at` datetime(6) DEFAULT NULL,
  `blocks_key` tinyint(1) DEFAULT NULL,
  `created_at` datetime(6) NOT NULL,
  `updated_at` datetime(6) NOT NULL,
  `due_before_hold` datetime(6) DEFAULT NULL,
  `failing_since` datetime(6) DEFAULT NULL,
  `copy_id` bigint(20) DEFAULT NULL,
  `redacted_at` datetime(6) DEFAULT NULL,
  `batch_ids` text DEFAULT NULL,
  `dead_handled_at` datetime(6) DEFAULT NULL,
  `dead_retry_at` datetime(6) DEFAULT NULL,
  `open_key` varchar(200) GENERATED ALWAYS AS (case when `sent_at` is null and (`dead_at` is null or `blocks_key` <> 0) then `ordering_key` end) STORED,
  PRIMARY KEY (`id`),
  UNIQUE KEY `outbox_key` (`tenant_id`,`idempotency_key`),
  KEY `outbox_due` (`topic`,`sent_at`,`dead_at`,`ordering_key`,`due_at`,`id`),
  KEY `outbox_ordered` (`topic`,`open_key`,`tenant_id`,`id`),
  KEY `outbox_external` (`external_id`,`topic`,`failing_since`),
  KEY `outbox_dead` (`dead_at`,`id`),
  KEY `outbox_failed` (`blocks_key`,`dead_at`,`id`),
  KEY `outbox_failed_keys` (`blocks_key`,`ordering_key`,`dead_at`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` VALUES
(1,'acme','email','sent','','null',NULL,'01a2e480-bbd6-7e93-b207-5b0bf9e92a87','order:1',0,NULL,'sent',1,16,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 06:19:31.684352','2027-01-05 06:19:31.681239',NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.681239',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(2,'acme','email','retrying','','null',NULL,'01a2e480-bbd6-7e9a-bc2d-ba94048c1fa7','order:2',0,NULL,'pending',1,16,'2027-01-05 06:19:57.726325',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.682280Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.682280',NULL,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL),
(3,'','email','rejected','','null',NULL,'01a2e480-bbd6-7e9d-82b4-99e618089901',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.682280Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.682280',NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.682280',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(4,'','email','failed','','null',NULL,'01a2e480-bbd6-7e9f-ba3d-8fac048935cd',NULL,NULL,NULL,'failed',1,1,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.682280Z\", \"attempt\": 1, \"status\": \"failed\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.682280',NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.682280',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(5,'','email','cancelled','','null',NULL,'01a2e480-bbd6-7ea0-a533-8416ed2a8dcb',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.672963',0,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.672963',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(6,'','email','scheduled','','null',NULL,'01a2e480-bbd6-7ea8-9bbb-5032f62a5c2c',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(7,'blue','email','paused tenant','','null',NULL,'01a2e480-bbd6-7eab-8375-b6ea36a64642',NULL,NULL,NULL,'pending',0,16,'2027-01-05 07:19:31.676925',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.671624','2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(8,'','news','paused topic','','null',NULL,'01a2e480-bbd6-7eac-89e4-41d96ddd725a',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(9,'','sms','limited','','null',NULL,'01a2e480-bbd6-7f3e-897f-216eb6230bca',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:20:32.879383',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.682280Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"rate_limited\", \"code\": null, \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.682280',NULL,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL),
(10,'','orders','blocking','','null',NULL,'01a2e480-bbd6-7f3f-b167-1c5e2c7d10d2',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.682280Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.682280',1,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.682280',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(11,'','orders','blocked','','null',NULL,'01a2e480-bbd6-7f40-8533-54209c75e052',NULL,NULL,'order:1','pending',0,16,'2027-01-05 06:19:31.671624',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.671624','2027-01-05 06:19:31.682280',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2e480-bbe4-7dba-bff8-6260b2a1a026',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685085','2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(13,'','email','expired','','null',NULL,'01a2e480-bbe4-7dc5-8ad9-f32c9a33602e',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.685085','2027-01-05 06:20:31.684848',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685085','2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(14,'','orders','first','','null',NULL,'01a2e480-bbe4-7dc7-a109-af71daacb5ca',NULL,NULL,'order:2','pending',0,16,'2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685085','2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(15,'','orders','second','','null',NULL,'01a2e480-bbe4-7dc8-8035-392beb889714',NULL,NULL,'order:2','pending',0,16,'2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685085','2027-01-05 06:19:31.685085',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(16,'','push','leased','','null',NULL,'01a2e480-bbe4-7dcb-9e1a-ee032d58a4e1',NULL,NULL,NULL,'processing',1,16,'2027-01-05 06:19:31.685085',NULL,'OcJJUpN9W7xjMBB8','worker','2027-01-05 06:21:31.716590',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685085','2027-01-05 06:19:31.716590',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"BKSBH7EVAOTTJDGO5EOK4TQNCO\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 06:19:55.824618',NULL,NULL,NULL,NULL,'network','fbd2cfc8-8b98-5de8-92cc-c3d22dd1',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.698672Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"fbd2cfc8-8b98-5de8-92cc-c3d22dd1\", \"owner\": \"worker\"}]','2027-01-05 06:19:31.692554',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.698672',NULL,'2027-01-05 06:19:31.685706',NULL,NULL,NULL,NULL,NULL,'customer:7#246ebaed59d48c95'),
(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"2KYD6UDVGUH2GGSGKIYMMQ2GSV\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 06:20:01.682067',NULL,NULL,NULL,NULL,'network','b3887cda-5637-5d22-aadf-3c68e331',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.698672Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"b3887cda-5637-5d22-aadf-3c68e331\", \"owner\": \"worker\"}]','2027-01-05 06:19:31.692554',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.698672',NULL,'2027-01-05 06:19:31.685706',NULL,NULL,NULL,NULL,NULL,'customer:7#00d82f3bc9c7f274'),
(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"CVK6HX654KJVZNBVHSQMIVICRS\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 06:19:58.348825',NULL,NULL,NULL,NULL,'network','7b589032-711d-5316-9537-d7e1d56f',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.698672Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"7b589032-711d-5316-9537-d7e1d56f\", \"owner\": \"worker\"}]','2027-01-05 06:19:31.690934',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.698672',NULL,'2027-01-05 06:19:31.685706',NULL,NULL,NULL,NULL,NULL,NULL),
(20,'features','calls','in the call','','null',NULL,'01a2e480-bbe5-755b-b550-573a0dd70f7c',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.386230',NULL,NULL,NULL,NULL,'network','6ff669ae0b7cf5088362d4f3cbc22ad6',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.699944Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"6ff669ae0b7cf5088362d4f3cbc22ad6\", \"owner\": \"worker\"}]','2027-01-05 06:19:31.697090',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.699944',NULL,'2027-01-05 06:19:31.685706',NULL,NULL,'20x3',NULL,NULL,NULL),
(21,'features','calls','in the call','','null',NULL,'01a2e480-bbe5-755d-b35d-032e4536c195',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.386230',NULL,NULL,NULL,NULL,'network','6ff669ae0b7cf5088362d4f3cbc22ad6',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.699944Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"6ff669ae0b7cf5088362d4f3cbc22ad6\", \"owner\": \"worker\"}]','2027-01-05 06:19:31.697090',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.699944',NULL,'2027-01-05 06:19:31.685706',NULL,NULL,'20x3',NULL,NULL,NULL),
(22,'features','calls','in the call','','null',NULL,'01a2e480-bbe5-755e-960d-14427990c64b',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.386230',NULL,NULL,NULL,NULL,'network','6ff669ae0b7cf5088362d4f3cbc22ad6',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.699944Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"6ff669ae0b7cf5088362d4f3cbc22ad6\", \"owner\": \"worker\"}]','2027-01-05 06:19:31.697090',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.699944',NULL,'2027-01-05 06:19:31.685706',NULL,NULL,'20x3',NULL,NULL,NULL),
(23,'features','invoices','handled','','null',NULL,'01a2e480-bbe5-755f-a69b-327d037237f8',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.685706',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.695947Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.695947',NULL,'2027-01-05 06:19:31.685706','2027-01-05 06:19:31.695947',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.695947',NULL,NULL),
(24,'features','invoices','unhandled','','null',NULL,'01a2e480-bbf8-7708-97b0-d5098114ad0f',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.704554',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.709699Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.709699',NULL,'2027-01-05 06:19:31.704554','2027-01-05 06:19:31.709699',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2e480-bbfe-7b61-9416-02c75d587504',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.710816',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.710816','2027-01-05 06:19:31.710816',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(26,'features','events','price','','100',NULL,'01a2e480-bbfe-7ea7-acb9-b60deb620093',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 06:19:31.711013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.712311',0,'2027-01-05 06:19:31.711013','2027-01-05 06:19:31.712311',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(27,'features','events','price','','200',NULL,'01a2e480-bbff-75cf-a9c5-1691b13950f8','v2',0,'product:1','rejected',0,16,'2027-01-05 06:19:31.711013',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.713302',0,'2027-01-05 06:19:31.711706','2027-01-05 06:19:31.713302',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(28,'features','events','price','','300',NULL,'01a2e480-bc00-78a6-9baf-17648d965858','v3',0,'product:1','pending',0,16,'2027-01-05 06:19:31.711013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.712740','2027-01-05 06:19:31.712740',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'product:1');
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES
('invoices','2027-01-05 06:19:31.687839','2027-01-05 06:19:31.701689');
CREATE TABLE `outbox_lanes` (
  `topic` varchar(255) NOT NULL,
  `tenant_id` varchar(255) NOT NULL,
  `paused_until` datetime(6) DEFAULT NULL,
  `note` varchar(255) NOT NULL,
  `reason` varchar(255) NOT NULL,
  `held_until` datetime(6) DEFAULT NULL,
  `failures` bigint(20) NOT NULL,
  `opened` bigint(20) NOT NULL,
  `fence` varchar(255) NOT NULL,
  `updated_at` datetime(6) NOT NULL,
  `tokens` bigint(20) DEFAULT NULL,
  `granted` bigint(20) DEFAULT NULL,
  `refilled_at` datetime(6) DEFAULT NULL,
  `rate` bigint(20) DEFAULT NULL,
  PRIMARY KEY (`topic`,`tenant_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_lanes` VALUES
('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2027-01-05 06:19:31.670088',NULL,NULL,NULL,NULL),
('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2027-01-05 06:19:31.669897',NULL,NULL,NULL,NULL),
('sms','',NULL,'','rate_limited','2027-01-05 06:20:32.032069',0,0,'r-DA54KAHn9eRUmp','2027-01-05 06:19:31.683164',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint(20) NOT NULL,
  `topic` varchar(255) NOT NULL,
  `sent` bigint(20) NOT NULL,
  `failed` bigint(20) NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES
(29985499,'calls',0,3),
(29985499,'email',1,3),
(29985499,'events',0,3),
(29985499,'invoices',0,2),
(29985499,'orders',0,1),
(29985499,'sms',0,1);
CREATE TABLE `outbox_operations` (
  `id` bigint(20) NOT NULL AUTO_INCREMENT,
  `action` varchar(255) NOT NULL,
  `actor` varchar(255) NOT NULL,
  `selection` longtext DEFAULT NULL,
  `state` varchar(255) NOT NULL,
  `done` bigint(20) NOT NULL,
  `expected` bigint(20) NOT NULL,
  `rate` bigint(20) NOT NULL,
  `note` varchar(255) NOT NULL,
  `stopping` bigint(20) NOT NULL,
  `began_at` datetime(6) DEFAULT NULL,
  `updated_at` datetime(6) DEFAULT NULL,
  `ended_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
CREATE TABLE `outbox_processed` (
  `consumer` varchar(255) NOT NULL,
  `message_id` varchar(255) NOT NULL,
  `processed_at` datetime(6) NOT NULL,
  `tenant_id` varchar(255) NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_processed` VALUES
('billing','message 1','2027-01-05 06:19:31.684767','');
CREATE TABLE `outbox_workers` (
  `owner` varchar(255) NOT NULL,
  `topics_hash` varchar(255) NOT NULL,
  `topics` longtext NOT NULL,
  `version` varchar(255) NOT NULL,
  `mode` varchar(255) NOT NULL,
  `started_at` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  `alive_until` datetime(6) NOT NULL,
  PRIMARY KEY (`owner`,`topics_hash`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_workers` VALUES
('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2027-01-05 06:19:31.689511','2027-01-05 06:19:31.689511','2027-01-05 06:34:31.689511'),
('worker','39b47289727bc04c','[\"push\"]','','scheduled','2027-01-05 06:19:31.715225','2027-01-05 06:19:31.715225','2027-01-05 06:34:31.715225'),
('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2027-01-05 06:19:31.706937','2027-01-05 06:19:31.706937','2027-01-05 06:34:31.706937'),
('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2027-01-05 06:19:31.675107','2027-01-05 06:19:31.675107','2027-01-05 06:34:31.675107');
