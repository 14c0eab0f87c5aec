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
  KEY `outbox_order` (`topic`,`open_key`,`id`),
  KEY `outbox_external` (`external_id`,`topic`,`failing_since`),
  KEY `outbox_dead` (`dead_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox` VALUES
(1,'acme','email','sent','','null',NULL,'01a2b304-8c3f-7f2a-a281-2acd8866f897','order:1',0,NULL,'sent',1,16,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-26 15:42:29.461975','2026-12-26 15:42:29.458506',NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.458506',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(2,'acme','email','retrying','','null',NULL,'01a2b304-8c3f-7f33-b136-5ecd384d5bf0','order:2',0,NULL,'pending',1,16,'2026-12-26 15:43:01.537736',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.460047Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.460047',NULL,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL),
(3,'','email','rejected','','null',NULL,'01a2b304-8c3f-7f39-861b-d830fde9563b',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.460047Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.460047',NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.460047',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(4,'','email','failed','','null',NULL,'01a2b304-8c3f-7f3e-ab34-4822d52a06fa',NULL,NULL,NULL,'failed',1,1,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.460047Z\", \"attempt\": 1, \"status\": \"failed\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.460047',NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.460047',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(5,'','email','cancelled','','null',NULL,'01a2b304-8c40-7000-9202-dfbb58fda906',NULL,NULL,NULL,'cancelled',0,16,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.444339',NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.444339',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(6,'','email','scheduled','','null',NULL,'01a2b304-8c40-700f-80fe-8ee8b7d4e92b',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(7,'blue','email','paused tenant','','null',NULL,'01a2b304-8c40-7014-88df-cbcf72a4e942',NULL,NULL,NULL,'pending',0,16,'2026-12-26 16:42:29.449014',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.441038','2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(8,'','news','paused topic','','null',NULL,'01a2b304-8c40-7018-8404-e1bde446532d',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(9,'','sms','limited','','null',NULL,'01a2b304-8c40-701b-9a77-003c99450ff7',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:43:35.322106',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.460047Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"rate_limited\", \"code\": null, \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.460047',NULL,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL),
(10,'','orders','blocking','','null',NULL,'01a2b304-8c40-7020-83e1-d612577bf813',NULL,NULL,'order:1','rejected',1,16,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.460047Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.460047',1,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.460047',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(11,'','orders','blocked','','null',NULL,'01a2b304-8c40-7024-8936-f8c97bdaf2cc',NULL,NULL,'order:1','pending',0,16,'2026-12-26 15:42:29.441038',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.441038','2026-12-26 15:42:29.460047',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2b304-8c57-73c8-a42e-92f823a10935',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.463557','2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(13,'','email','expired','','null',NULL,'01a2b304-8c57-73d6-9804-d5ba6885a8dd',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.463557','2026-12-26 15:43:29.463152',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.463557','2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(14,'','orders','first','','null',NULL,'01a2b304-8c57-73da-afa2-303369e0435b',NULL,NULL,'order:2','pending',0,16,'2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.463557','2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(15,'','orders','second','','null',NULL,'01a2b304-8c57-73de-96f1-49b01acfb453',NULL,NULL,'order:2','pending',0,16,'2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.463557','2026-12-26 15:42:29.463557',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(16,'','push','leased','','null',NULL,'01a2b304-8c57-73e0-b3df-defd455edd63',NULL,NULL,NULL,'processing',1,16,'2026-12-26 15:42:29.463557',NULL,'GcvXe-8Zqx9Z2OEa','worker','2026-12-26 15:44:29.512495',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.463557','2026-12-26 15:42:29.512495',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"OVXU3BKZCRQI6IPG4A3BBCHQO3\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-26 15:42:55.578077',NULL,NULL,NULL,NULL,'network','49a1f2c0-58e3-5325-bd4d-b054f575',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.485900Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"49a1f2c0-58e3-5325-bd4d-b054f575\", \"owner\": \"worker\"}]','2026-12-26 15:42:29.477813',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.485900',NULL,'2026-12-26 15:42:29.464804',NULL,NULL,NULL,NULL,NULL,'customer:7#246ebaed59d48c95'),
(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"22L7HCDNRHSUQCFJLXSNBFTMDZ\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-26 15:43:00.777589',NULL,NULL,NULL,NULL,'network','0d481023-8209-599a-8603-f5bf441e',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.485900Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"0d481023-8209-599a-8603-f5bf441e\", \"owner\": \"worker\"}]','2026-12-26 15:42:29.477813',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.485900',NULL,'2026-12-26 15:42:29.464804',NULL,NULL,NULL,NULL,NULL,'customer:7#00d82f3bc9c7f274'),
(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"RZSFPG7RXKF3BYDJCVVLEMW7WA\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-26 15:43:03.141137',NULL,NULL,NULL,NULL,'network','3bc0df23-2960-533c-8f55-6554daeb',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.482866Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"3bc0df23-2960-533c-8f55-6554daeb\", \"owner\": \"worker\"}]','2026-12-26 15:42:29.473983',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.482866',NULL,'2026-12-26 15:42:29.464804',NULL,NULL,NULL,NULL,NULL,NULL),
(20,'features','calls','in the call','','null',NULL,'01a2b304-8c58-722a-83ae-2d2378f84393',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:43:01.688812',NULL,NULL,NULL,NULL,'network','6dd9e4c0e363f504b1ca4f453f83f4cf',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.487821Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"6dd9e4c0e363f504b1ca4f453f83f4cf\", \"owner\": \"worker\"}]','2026-12-26 15:42:29.483169',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.487821',NULL,'2026-12-26 15:42:29.464804',NULL,NULL,'20x3',NULL,NULL,NULL),
(21,'features','calls','in the call','','null',NULL,'01a2b304-8c58-722d-97ea-62eb489f7d0d',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:43:01.688812',NULL,NULL,NULL,NULL,'network','6dd9e4c0e363f504b1ca4f453f83f4cf',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.487821Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"6dd9e4c0e363f504b1ca4f453f83f4cf\", \"owner\": \"worker\"}]','2026-12-26 15:42:29.483169',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.487821',NULL,'2026-12-26 15:42:29.464804',NULL,NULL,'20x3',NULL,NULL,NULL),
(22,'features','calls','in the call','','null',NULL,'01a2b304-8c58-7231-862b-1729a20ed3ac',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:43:01.688812',NULL,NULL,NULL,NULL,'network','6dd9e4c0e363f504b1ca4f453f83f4cf',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.487821Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"6dd9e4c0e363f504b1ca4f453f83f4cf\", \"owner\": \"worker\"}]','2026-12-26 15:42:29.483169',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.487821',NULL,'2026-12-26 15:42:29.464804',NULL,NULL,'20x3',NULL,NULL,NULL),
(23,'features','invoices','handled','','null',NULL,'01a2b304-8c58-7233-bb68-2e18dd29a035',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.464804',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.482866Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.482866',NULL,'2026-12-26 15:42:29.464804','2026-12-26 15:42:29.482866',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.482866',NULL,NULL),
(24,'features','invoices','unhandled','','null',NULL,'01a2b304-8c75-799b-b158-3adaf8ec291b',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.493812',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.499674Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.499674',NULL,'2026-12-26 15:42:29.493812','2026-12-26 15:42:29.499674',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2b304-8c7c-7b61-87f1-36bea0ca11d1',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.500961',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.500961','2026-12-26 15:42:29.500961',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(26,'features','events','price','','100',NULL,'01a2b304-8c7d-75a6-961d-84bf5f246fac',NULL,NULL,'product:1','cancelled',0,16,'2026-12-26 15:42:29.501514',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.503876',NULL,'2026-12-26 15:42:29.501514','2026-12-26 15:42:29.503876',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(27,'features','events','price','','200',NULL,'01a2b304-8c7e-7392-8c5e-5c09cef8d189','v2',0,'product:1','rejected',0,16,'2026-12-26 15:42:29.501514',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.507090',NULL,'2026-12-26 15:42:29.502681','2026-12-26 15:42:29.507090',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(28,'features','events','price','','300',NULL,'01a2b304-8c81-70bf-9d6c-03ebf85e8679','v3',0,'product:1','pending',0,16,'2026-12-26 15:42:29.501514',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.505675','2026-12-26 15:42:29.505675',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'product:1');
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox_handlers` VALUES
('invoices','2026-12-26 15:42:29.466740','2026-12-26 15:42:29.489300');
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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox_lanes` VALUES
('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2026-12-26 15:42:29.438736',NULL,NULL,NULL,NULL),
('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2026-12-26 15:42:29.438404',NULL,NULL,NULL,NULL),
('sms','',NULL,'','rate_limited','2026-12-26 15:43:32.837581',0,0,'k8_VK-B205zn4V29','2026-12-26 15:42:29.461693',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint(20) NOT NULL,
  `topic` varchar(255) NOT NULL,
  `sent` bigint(20) NOT NULL,
  `failed` bigint(20) NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
CREATE TABLE `outbox_processed` (
  `consumer` varchar(255) NOT NULL,
  `message_id` varchar(255) NOT NULL,
  `processed_at` datetime(6) NOT NULL,
  `tenant_id` varchar(255) NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox_processed` VALUES
('billing','message 1','2026-12-26 15:42:29.462899','');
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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox_workers` VALUES
('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2026-12-26 15:42:29.469475','2026-12-26 15:42:29.469475','2026-12-26 15:57:29.469475'),
('worker','39b47289727bc04c','[\"push\"]','','scheduled','2026-12-26 15:42:29.508952','2026-12-26 15:42:29.508952','2026-12-26 15:57:29.508952'),
('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2026-12-26 15:42:29.494767','2026-12-26 15:42:29.494767','2026-12-26 15:57:29.494767'),
('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2026-12-26 15:42:29.445529','2026-12-26 15:42:29.445529','2026-12-26 15:57:29.445529');
