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
  KEY `outbox_dead` (`dead_at`,`id`),
  KEY `outbox_failed` (`blocks_key`,`dead_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2c2b3-3efa-71e1-b86a-71dd1a0fcc44','order:1',0,NULL,'sent',1,16,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-29 16:47:36.738652','2026-12-29 16:47:36.723525',NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.723525',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2c2b3-3efa-71e9-a320-add6cc3e00f4','order:2',0,NULL,'pending',1,16,'2026-12-29 16:48:06.874739',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.727475Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.727475',NULL,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2c2b3-3efa-71ed-b14a-c16965ac8780',NULL,NULL,NULL,'rejected',1,16,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.727475Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.727475',NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.727475',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2c2b3-3efa-71f0-b687-2b0cb0cc0d76',NULL,NULL,NULL,'failed',1,1,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.727475Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.727475',NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.727475',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2c2b3-3efa-71f2-91c2-18b7c9f82db0',NULL,NULL,NULL,'cancelled',0,16,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.703139',0,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.703139',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2c2b3-3efa-7200-9636-18e117ee7cff',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2c2b3-3efa-7202-a03a-d457693be6aa',NULL,NULL,NULL,'pending',0,16,'2026-12-29 17:47:36.710366',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.699147','2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2c2b3-3efa-7205-b9ad-502769450d63',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2c2b3-3efa-7207-a865-2e0ca49dd17f',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:48:40.071910',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.727475Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.727475',NULL,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2c2b3-3efa-7209-adce-43193dc82f2f',NULL,NULL,'order:1','rejected',1,16,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.727475Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.727475',1,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.727475',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2c2b3-3efa-720c-8bd8-4e652fa6fbbe',NULL,NULL,'order:1','pending',0,16,'2026-12-29 16:47:36.699147',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.699147','2026-12-29 16:47:36.727475',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2c2b3-3f25-70f1-9939-e775e55b2b50',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.741371','2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2c2b3-3f25-7103-994c-379bdc6e92f3',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.741371','2026-12-29 16:48:36.740891',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.741371','2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2c2b3-3f25-7107-a830-8928a5071651',NULL,NULL,'order:2','pending',0,16,'2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.741371','2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2c2b3-3f25-7109-8c13-bda0b245f13e',NULL,NULL,'order:2','pending',0,16,'2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.741371','2026-12-29 16:47:36.741371',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2c2b3-3f25-710c-993e-5973509a4b07',NULL,NULL,NULL,'processing',1,16,'2026-12-29 16:47:36.741371',NULL,'fNTZHSL6c2mCQjQQ','worker','2026-12-29 16:49:36.827335',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.741371','2026-12-29 16:47:36.827335',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"SLEC3OGR67KVVGSCABHN2UXZ2K\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-29 16:48:02.435146',NULL,NULL,NULL,NULL,'network','579245ea-68c9-5cff-b40f-29b61f12',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.771529Z\", \"code\": \"579245ea-68c9-5cff-b40f-29b61f12\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-29 16:47:36.758981',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.771529',NULL,'2026-12-29 16:47:36.742884',NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"AJUQ3MTI3SIQNDVY72QMG6JHTS\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-29 16:48:01.801835',NULL,NULL,NULL,NULL,'network','6100f3ea-5597-59fd-9859-7eea9efc',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.771529Z\", \"code\": \"6100f3ea-5597-59fd-9859-7eea9efc\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-29 16:47:36.758981',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.771529',NULL,'2026-12-29 16:47:36.742884',NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"Q3VZAF5TCUFWFQLOKDCAJYYHRK\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-29 16:48:08.333068',NULL,NULL,NULL,NULL,'network','7c3c8dcc-80d8-5c95-bb9f-2b214b6e',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.771529Z\", \"code\": \"7c3c8dcc-80d8-5c95-bb9f-2b214b6e\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-29 16:47:36.754388',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.771529',NULL,'2026-12-29 16:47:36.742884',NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2c2b3-3f26-71c1-aade-de3f42f1ed9a',NULL,NULL,NULL,'pending',1,16,'2026-12-29 16:48:08.520344',NULL,NULL,NULL,NULL,'network','b351df30b8656209336f9df91f40ca26',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.774117Z\", \"code\": \"b351df30b8656209336f9df91f40ca26\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-29 16:47:36.768130',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.774117',NULL,'2026-12-29 16:47:36.742884',NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2c2b3-3f26-71c5-8960-4191b22063b0',NULL,NULL,NULL,'pending',1,16,'2026-12-29 16:48:08.520344',NULL,NULL,NULL,NULL,'network','b351df30b8656209336f9df91f40ca26',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.774117Z\", \"code\": \"b351df30b8656209336f9df91f40ca26\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-29 16:47:36.768130',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.774117',NULL,'2026-12-29 16:47:36.742884',NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2c2b3-3f26-71c8-b8eb-28b25738e834',NULL,NULL,NULL,'pending',1,16,'2026-12-29 16:48:08.520344',NULL,NULL,NULL,NULL,'network','b351df30b8656209336f9df91f40ca26',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.774117Z\", \"code\": \"b351df30b8656209336f9df91f40ca26\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-29 16:47:36.768130',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.774117',NULL,'2026-12-29 16:47:36.742884',NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2c2b3-3f26-71ca-b072-9931c3af6858',NULL,NULL,NULL,'rejected',1,16,'2026-12-29 16:47:36.742884',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.767281Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.767281',NULL,'2026-12-29 16:47:36.742884','2026-12-29 16:47:36.767281',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.767281',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2c2b3-3f53-789f-8bae-3ef3895e477d',NULL,NULL,NULL,'rejected',1,16,'2026-12-29 16:47:36.787876',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.806990Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.806990',NULL,'2026-12-29 16:47:36.787876','2026-12-29 16:47:36.806990',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2c2b3-3f6c-7f34-ad4d-25d36656e5a1',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.813186',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.813186','2026-12-29 16:47:36.813186',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2c2b3-3f6d-77c8-bbb0-d2ba58b515c2',NULL,NULL,'product:1','cancelled',0,16,'2026-12-29 16:47:36.813668',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.816640',0,'2026-12-29 16:47:36.813668','2026-12-29 16:47:36.816640',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2c2b3-3f6e-796e-8e10-77a11a2c7e2a','v2',0,'product:1','rejected',0,16,'2026-12-29 16:47:36.813668',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.819863',0,'2026-12-29 16:47:36.815264','2026-12-29 16:47:36.819863',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2c2b3-3f71-7bc3-957d-2c43bc4ce6b2','v3',0,'product:1','pending',0,16,'2026-12-29 16:47:36.813668',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.818303','2026-12-29 16:47:36.818303',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES ('invoices','2026-12-29 16:47:36.746735','2026-12-29 16:47:36.778529');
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
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2026-12-29 16:47:36.696057',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2026-12-29 16:47:36.695668',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2026-12-29 16:48:41.205685',0,0,'l1a-FR7Uvr0WtnPQ','2026-12-29 16:47:36.732212',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES (29976047,'calls',0,3),(29976047,'email',1,3),(29976047,'events',0,3),(29976047,'invoices',0,2),(29976047,'orders',0,1),(29976047,'sms',0,1);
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
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2026-12-29 16:47:36.740511','');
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
INSERT INTO `outbox_workers` VALUES ('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2026-12-29 16:47:36.750663','2026-12-29 16:47:36.750663','2026-12-29 17:02:36.750663'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2026-12-29 16:47:36.823214','2026-12-29 16:47:36.823214','2026-12-29 17:02:36.823214'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2026-12-29 16:47:36.794314','2026-12-29 16:47:36.794314','2026-12-29 17:02:36.794314'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2026-12-29 16:47:36.706499','2026-12-29 16:47:36.706499','2026-12-29 17:02:36.706499');
