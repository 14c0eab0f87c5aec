CREATE TABLE `outbox` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `tenant_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL DEFAULT '',
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `type` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `recipient` varchar(2000) COLLATE utf8mb4_0900_bin NOT NULL,
  `payload` longtext COLLATE utf8mb4_0900_bin NOT NULL,
  `headers` longtext COLLATE utf8mb4_0900_bin,
  `message_id` char(36) COLLATE utf8mb4_0900_bin NOT NULL,
  `idempotency_key` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `replaces` bigint DEFAULT NULL,
  `ordering_key` varchar(200) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `status` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `attempts` int NOT NULL,
  `max_attempts` int NOT NULL,
  `due_at` datetime(6) NOT NULL,
  `expires_at` datetime(6) DEFAULT NULL,
  `lease_token` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `lease_owner` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `leased_until` datetime(6) DEFAULT NULL,
  `last_error_category` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `last_error_code` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `last_error_text` varchar(2000) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `external_id` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `history` longtext COLLATE utf8mb4_0900_bin,
  `unknown_since` datetime(6) DEFAULT NULL,
  `report_status` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `report_code` varchar(255) COLLATE utf8mb4_0900_bin DEFAULT NULL,
  `report_at` datetime(6) DEFAULT NULL,
  `sent_at` datetime(6) DEFAULT NULL,
  `dead_at` datetime(6) DEFAULT NULL,
  `blocks_key` tinyint(1) DEFAULT NULL,
  `created_at` datetime(6) NOT NULL,
  `updated_at` datetime(6) NOT NULL,
  `due_before_hold` datetime(6) DEFAULT NULL,
  `failing_since` datetime(6) DEFAULT NULL,
  `copy_id` bigint DEFAULT NULL,
  `redacted_at` datetime(6) DEFAULT NULL,
  `batch_ids` text COLLATE utf8mb4_0900_bin,
  `dead_handled_at` datetime(6) DEFAULT NULL,
  `dead_retry_at` datetime(6) DEFAULT NULL,
  `open_key` varchar(200) COLLATE utf8mb4_0900_bin GENERATED ALWAYS AS ((case when ((`sent_at` is null) and ((`dead_at` is null) or (0 <> `blocks_key`))) then `ordering_key` end)) STORED,
  PRIMARY KEY (`id`),
  UNIQUE KEY `outbox_key` (`tenant_id`,`idempotency_key`),
  KEY `outbox_due` (`topic`,`sent_at`,`dead_at`,`ordering_key`,`due_at`,`id`),
  KEY `outbox_ordered` (`topic`,`open_key`,`tenant_id`,`id`),
  KEY `outbox_external` (`external_id`,`topic`,`failing_since`),
  KEY `outbox_dead` (`dead_at`,`id`),
  KEY `outbox_failed` (`blocks_key`,`dead_at`,`id`),
  KEY `outbox_failed_keys` (`blocks_key`,`ordering_key`,`dead_at`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2e480-bc2f-7687-8bcc-fd1054dee34b','order:1',0,NULL,'sent',1,16,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 06:19:31.778080','2027-01-05 06:19:31.774745',NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.774745',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2e480-bc2f-768d-a8e9-b17392536f10','order:2',0,NULL,'pending',1,16,'2027-01-05 06:20:06.599975',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.775727Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.775727',NULL,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2e480-bc2f-7690-9958-1517011ae5e9',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.775727Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.775727',NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.775727',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2e480-bc2f-76a0-b674-7e95f8e0b0c5',NULL,NULL,NULL,'failed',1,1,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.775727Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.775727',NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.775727',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2e480-bc2f-76a1-bd13-0c3b7fba7d8c',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.762003',0,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.762003',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2e480-bc2f-76ac-af72-cee0bd90d2e8',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2e480-bc2f-76ae-9a9a-8c3f790e1cb1',NULL,NULL,NULL,'pending',0,16,'2027-01-05 07:19:31.769576',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.759988','2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2e480-bc2f-76af-8c95-68e1b7325628',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2e480-bc2f-76b0-8f92-09e036da6a7b',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:20:38.119373',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.775727Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.775727',NULL,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2e480-bc2f-76b2-808a-deba05f7b3cd',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.775727Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.775727',1,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.775727',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2e480-bc2f-76b3-831f-e558b6d4fbed',NULL,NULL,'order:1','pending',0,16,'2027-01-05 06:19:31.759988',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.759988','2027-01-05 06:19:31.775727',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2e480-bc43-7056-acfd-e70949724307',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779152','2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2e480-bc43-7062-b8da-68b037136be1',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.779152','2027-01-05 06:20:31.778936',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779152','2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2e480-bc43-7064-97cf-b3819900ad43',NULL,NULL,'order:2','pending',0,16,'2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779152','2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2e480-bc43-7065-9cb1-837b295256be',NULL,NULL,'order:2','pending',0,16,'2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779152','2027-01-05 06:19:31.779152',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2e480-bc43-7067-a82c-255514573811',NULL,NULL,NULL,'processing',1,16,'2027-01-05 06:19:31.779152',NULL,'PAE_T6ceY5f4z4rE','worker','2027-01-05 06:21:31.822133',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779152','2027-01-05 06:19:31.822133',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"IHDQ22YGFV3AJMQ73EUMFD762X\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 06:20:01.411844',NULL,NULL,NULL,NULL,'network','d2f406d2-a6a3-505e-90bb-2957cc66',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.801663Z\", \"code\": \"d2f406d2-a6a3-505e-90bb-2957cc66\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 06:19:31.798627',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.801663',NULL,'2027-01-05 06:19:31.779865',NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"PG2RGFNH6LDIVNBWJI3XLS2F6H\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 06:20:07.466575',NULL,NULL,NULL,NULL,'network','3697cb18-a0e5-57ce-8f83-3e795f1c',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.801663Z\", \"code\": \"3697cb18-a0e5-57ce-8f83-3e795f1c\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 06:19:31.798627',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.801663',NULL,'2027-01-05 06:19:31.779865',NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"HQGRTWF72RGPCHMHORFJZWNT5G\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 06:20:02.648627',NULL,NULL,NULL,NULL,'network','7e04fa44-27b4-5c16-8bc9-a2b2df0f',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.800453Z\", \"code\": \"7e04fa44-27b4-5c16-8bc9-a2b2df0f\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 06:19:31.795073',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.800453',NULL,'2027-01-05 06:19:31.779865',NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2e480-bc43-777e-8340-5ddb0ed94f52',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.069687',NULL,NULL,NULL,NULL,'network','0617a9993830b0fef20b078b9174c355',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.796916Z\", \"code\": \"0617a9993830b0fef20b078b9174c355\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 06:19:31.792413',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.796916',NULL,'2027-01-05 06:19:31.779865',NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2e480-bc43-7780-b74c-ee206d206702',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.069687',NULL,NULL,NULL,NULL,'network','0617a9993830b0fef20b078b9174c355',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.796916Z\", \"code\": \"0617a9993830b0fef20b078b9174c355\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 06:19:31.792413',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.796916',NULL,'2027-01-05 06:19:31.779865',NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2e480-bc43-7781-b13f-d277135eab0e',NULL,NULL,NULL,'pending',1,16,'2027-01-05 06:20:06.069687',NULL,NULL,NULL,NULL,'network','0617a9993830b0fef20b078b9174c355',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.796916Z\", \"code\": \"0617a9993830b0fef20b078b9174c355\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 06:19:31.792413',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.796916',NULL,'2027-01-05 06:19:31.779865',NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2e480-bc43-7783-a454-df14f9e2b5ad',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.779865',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.801663Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.801663',NULL,'2027-01-05 06:19:31.779865','2027-01-05 06:19:31.801663',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.801663',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2e480-bc5d-7d8b-b852-b14fe404e155',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 06:19:31.805970',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T06:19:31.812883Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.812883',NULL,'2027-01-05 06:19:31.805970','2027-01-05 06:19:31.812883',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2e480-bc65-7c8a-bab4-633a02180816',NULL,NULL,NULL,'pending',0,16,'2027-01-05 06:19:31.813893',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.813893','2027-01-05 06:19:31.813893',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2e480-bc66-7087-ac40-613243a61d32',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 06:19:31.814090',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.815339',0,'2027-01-05 06:19:31.814090','2027-01-05 06:19:31.815339',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2e480-bc66-770c-960a-fe6a503d0d39','v2',0,'product:1','rejected',0,16,'2027-01-05 06:19:31.814090',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.816429',0,'2027-01-05 06:19:31.814684','2027-01-05 06:19:31.816429',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2e480-bc67-7c19-a096-03dd8eba7d3a','v3',0,'product:1','pending',0,16,'2027-01-05 06:19:31.814090',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 06:19:31.815995','2027-01-05 06:19:31.815995',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES ('invoices','2027-01-05 06:19:31.784134','2027-01-05 06:19:31.803075');
CREATE TABLE `outbox_lanes` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `tenant_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `paused_until` datetime(6) DEFAULT NULL,
  `note` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `reason` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `held_until` datetime(6) DEFAULT NULL,
  `failures` bigint NOT NULL,
  `opened` bigint NOT NULL,
  `fence` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `updated_at` datetime(6) NOT NULL,
  `tokens` bigint DEFAULT NULL,
  `granted` bigint DEFAULT NULL,
  `refilled_at` datetime(6) DEFAULT NULL,
  `rate` bigint DEFAULT NULL,
  PRIMARY KEY (`topic`,`tenant_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2027-01-05 06:19:31.758355',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2027-01-05 06:19:31.758164',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2027-01-05 06:20:32.909058',0,0,'EmYBCNeUHPL6uWMT','2027-01-05 06:19:31.776296',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES (29985499,'calls',0,3),(29985499,'email',1,3),(29985499,'events',0,3),(29985499,'invoices',0,2),(29985499,'orders',0,1),(29985499,'sms',0,1);
CREATE TABLE `outbox_operations` (
  `id` bigint NOT NULL AUTO_INCREMENT,
  `action` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `actor` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `selection` longtext COLLATE utf8mb4_0900_bin,
  `state` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `done` bigint NOT NULL,
  `expected` bigint NOT NULL,
  `rate` bigint NOT NULL,
  `note` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `stopping` bigint NOT NULL,
  `began_at` datetime(6) DEFAULT NULL,
  `updated_at` datetime(6) DEFAULT NULL,
  `ended_at` datetime(6) DEFAULT NULL,
  PRIMARY KEY (`id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
CREATE TABLE `outbox_processed` (
  `consumer` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `message_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `processed_at` datetime(6) NOT NULL,
  `tenant_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2027-01-05 06:19:31.778738','');
CREATE TABLE `outbox_workers` (
  `owner` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `topics_hash` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `topics` longtext COLLATE utf8mb4_0900_bin NOT NULL,
  `version` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `mode` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `started_at` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  `alive_until` datetime(6) NOT NULL,
  PRIMARY KEY (`owner`,`topics_hash`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_workers` VALUES ('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2027-01-05 06:19:31.790106','2027-01-05 06:19:31.790106','2027-01-05 06:34:31.790106'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2027-01-05 06:19:31.820078','2027-01-05 06:19:31.820078','2027-01-05 06:34:31.820078'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2027-01-05 06:19:31.809787','2027-01-05 06:19:31.809787','2027-01-05 06:34:31.809787'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2027-01-05 06:19:31.767550','2027-01-05 06:19:31.767550','2027-01-05 06:34:31.767550');
