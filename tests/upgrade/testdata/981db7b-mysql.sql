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
  KEY `outbox_order` (`topic`,`open_key`,`id`),
  KEY `outbox_external` (`external_id`,`topic`,`failing_since`),
  KEY `outbox_dead` (`dead_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2b304-8ccd-762e-bb53-1c20d176604a','order:1',0,NULL,'sent',1,16,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-26 15:42:29.599300','2026-12-26 15:42:29.596534',NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.596534',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2b304-8ccd-7639-8f18-3c27c9a34524','order:2',0,NULL,'pending',1,16,'2026-12-26 15:43:00.909044',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.598094Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.598094',NULL,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2b304-8ccd-7640-ad4e-56918fef8388',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.598094Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.598094',NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.598094',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2b304-8ccd-7646-8ad8-5ced1a7f52fa',NULL,NULL,NULL,'failed',1,1,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.598094Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.598094',NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.598094',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2b304-8ccd-764a-b553-80d776ede88e',NULL,NULL,NULL,'cancelled',0,16,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.584315',NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.584315',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2b304-8ccd-765c-bd6f-a5cff5ad8488',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2b304-8ccd-7660-898a-339562c4fb9d',NULL,NULL,NULL,'pending',0,16,'2026-12-26 16:42:29.588934',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.582332','2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2b304-8ccd-7664-ba82-acfcf1f840ec',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2b304-8ccd-7668-b86f-aab2df6e2592',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:43:33.682935',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.598094Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.598094',NULL,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2b304-8ccd-766b-ba7a-f12494de78ab',NULL,NULL,'order:1','rejected',1,16,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.598094Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.598094',1,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.598094',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2b304-8ccd-766f-a74a-1d622e97da8c',NULL,NULL,'order:1','pending',0,16,'2026-12-26 15:42:29.582332',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.582332','2026-12-26 15:42:29.598094',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2b304-8ce0-7e49-8d2d-9d89e57244c4',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.601225','2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2b304-8ce0-7e57-8719-f4d8038067f2',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.601225','2026-12-26 15:43:29.600843',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.601225','2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2b304-8ce0-7e5b-972e-a1b1991d6dbb',NULL,NULL,'order:2','pending',0,16,'2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.601225','2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2b304-8ce0-7e5d-bdc6-0f287f427f0b',NULL,NULL,'order:2','pending',0,16,'2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.601225','2026-12-26 15:42:29.601225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2b304-8ce0-7e60-a10b-ebb04959ceaa',NULL,NULL,NULL,'processing',1,16,'2026-12-26 15:42:29.601225',NULL,'QUbSl3B2UrAH576z','worker','2026-12-26 15:44:29.641335',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.601225','2026-12-26 15:42:29.641335',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"HTRBJ5HUEBE3XSEFLOTWQU25TV\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-26 15:43:01.752876',NULL,NULL,NULL,NULL,'network','e6166a2b-1b70-5494-a4ee-ddf8edcd',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.622033Z\", \"code\": \"e6166a2b-1b70-5494-a4ee-ddf8edcd\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-26 15:42:29.614258',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.622033',NULL,'2026-12-26 15:42:29.602507',NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"T7NJ3F67N2LSQFE6M5MI7MRO27\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-26 15:42:57.644790',NULL,NULL,NULL,NULL,'network','ebc41f67-4ae9-5138-9d0a-58fcd800',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.622033Z\", \"code\": \"ebc41f67-4ae9-5138-9d0a-58fcd800\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-26 15:42:29.614258',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.622033',NULL,'2026-12-26 15:42:29.602507',NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"326RXDDJDBC56SCWPM2BHT2HH3\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-26 15:42:56.927028',NULL,NULL,NULL,NULL,'network','7438d076-fd19-5d30-8329-9871f965',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.620029Z\", \"code\": \"7438d076-fd19-5d30-8329-9871f965\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-26 15:42:29.611246',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.620029',NULL,'2026-12-26 15:42:29.602507',NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2b304-8ce1-7d2b-a23f-1cab79584298',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:43:02.625783',NULL,NULL,NULL,NULL,'network','db481478651e4a5bd5aa1f7a99888767',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.622033Z\", \"code\": \"db481478651e4a5bd5aa1f7a99888767\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-26 15:42:29.618828',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.622033',NULL,'2026-12-26 15:42:29.602507',NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2b304-8ce1-7d2f-9fdf-d01961b2bcb7',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:43:02.625783',NULL,NULL,NULL,NULL,'network','db481478651e4a5bd5aa1f7a99888767',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.622033Z\", \"code\": \"db481478651e4a5bd5aa1f7a99888767\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-26 15:42:29.618828',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.622033',NULL,'2026-12-26 15:42:29.602507',NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2b304-8ce1-7d31-a060-20087b38d952',NULL,NULL,NULL,'pending',1,16,'2026-12-26 15:43:02.625783',NULL,NULL,NULL,NULL,'network','db481478651e4a5bd5aa1f7a99888767',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.622033Z\", \"code\": \"db481478651e4a5bd5aa1f7a99888767\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-26 15:42:29.618828',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.622033',NULL,'2026-12-26 15:42:29.602507',NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2b304-8ce1-7d35-8ef0-40a7534e5c0a',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.602507',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.620029Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.620029',NULL,'2026-12-26 15:42:29.602507','2026-12-26 15:42:29.620029',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.620029',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2b304-8cfa-7933-af68-6e4a8aa81d61',NULL,NULL,NULL,'rejected',1,16,'2026-12-26 15:42:29.626786',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-26T15:42:29.632142Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.632142',NULL,'2026-12-26 15:42:29.626786','2026-12-26 15:42:29.632142',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2b304-8d00-7c93-a00e-7757667993f1',NULL,NULL,NULL,'pending',0,16,'2026-12-26 15:42:29.632957',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.632957','2026-12-26 15:42:29.632957',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2b304-8d01-7397-af1e-706107b3a9ad',NULL,NULL,'product:1','cancelled',0,16,'2026-12-26 15:42:29.633346',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.635183',NULL,'2026-12-26 15:42:29.633346','2026-12-26 15:42:29.635183',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2b304-8d01-7e02-9748-e9ac3a46052c','v2',0,'product:1','rejected',0,16,'2026-12-26 15:42:29.633346',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.637318',NULL,'2026-12-26 15:42:29.634262','2026-12-26 15:42:29.637318',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2b304-8d04-70fe-a6ab-cfb10529f515','v3',0,'product:1','pending',0,16,'2026-12-26 15:42:29.633346',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-26 15:42:29.636416','2026-12-26 15:42:29.636416',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox_handlers` VALUES ('invoices','2026-12-26 15:42:29.605191','2026-12-26 15:42:29.623283');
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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2026-12-26 15:42:29.579301',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2026-12-26 15:42:29.578963',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2026-12-26 15:43:32.513090',0,0,'yPhJlheFhPbqa8qm','2026-12-26 15:42:29.599071',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
CREATE TABLE `outbox_processed` (
  `consumer` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `message_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `processed_at` datetime(6) NOT NULL,
  `tenant_id` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL DEFAULT '',
  PRIMARY KEY (`consumer`,`message_id`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2026-12-26 15:42:29.600590','');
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
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox_workers` VALUES ('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2026-12-26 15:42:29.608495','2026-12-26 15:42:29.608495','2026-12-26 15:57:29.608495'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2026-12-26 15:42:29.638759','2026-12-26 15:42:29.638759','2026-12-26 15:57:29.638759'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2026-12-26 15:42:29.627612','2026-12-26 15:42:29.627612','2026-12-26 15:57:29.627612'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2026-12-26 15:42:29.585908','2026-12-26 15:42:29.585908','2026-12-26 15:57:29.585908');
