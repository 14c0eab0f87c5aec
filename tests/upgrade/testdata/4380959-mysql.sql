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
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2bb73-e93a-7290-abba-84b52f26afed','order:1',0,NULL,'sent',1,16,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-28 07:01:05.910624','2026-12-28 07:01:05.809513',NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.809513',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2bb73-e93a-72a1-adac-ddc438bcc2e2','order:2',0,NULL,'pending',1,16,'2026-12-28 07:01:39.510361',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:05.844580Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.844580',NULL,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2bb73-e93a-72a7-94fa-7e345c72934c',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:05.844580Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.844580',NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.844580',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2bb73-e93a-72ec-a392-6b9510845050',NULL,NULL,NULL,'failed',1,1,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:05.844580Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.844580',NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.844580',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2bb73-e93a-72f2-92f7-95c726a01f53',NULL,NULL,NULL,'cancelled',0,16,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.535941',0,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.535941',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2bb73-e93a-7313-a6a5-9f333059762c',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2bb73-e93a-731b-8065-48a17a342f55',NULL,NULL,NULL,'pending',0,16,'2026-12-28 08:01:05.624057',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.475116','2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2bb73-e93a-7321-9126-6051fd4d56f8',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2bb73-e93a-7327-b066-8463d472a89c',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:02:12.901045',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2026-12-28T07:01:05.844580Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.844580',NULL,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2bb73-e93a-732c-86ac-6b5bc865b5ac',NULL,NULL,'order:1','rejected',1,16,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:05.844580Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.844580',1,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.844580',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2bb73-e93a-7330-af25-7d4ca205afaf',NULL,NULL,'order:1','pending',0,16,'2026-12-28 07:01:05.475116',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.475116','2026-12-28 07:01:05.844580',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2bb73-eb0c-7a43-ad9a-9627f87e82b2',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.933390','2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2bb73-eb0c-7a73-9980-3ef3d7332ea2',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:05.933390','2026-12-28 07:02:05.927311',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.933390','2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2bb73-eb0c-7a7a-84ad-596d2ff69478',NULL,NULL,'order:2','pending',0,16,'2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.933390','2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2bb73-eb0c-7a80-8648-dcb5442e8555',NULL,NULL,'order:2','pending',0,16,'2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.933390','2026-12-28 07:01:05.933390',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2bb73-eb0c-7a85-9337-52ee303523f8',NULL,NULL,NULL,'processing',1,16,'2026-12-28 07:01:05.933390',NULL,'ezatBvUy1--o6c2i','worker','2026-12-28 07:03:06.631386',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.933390','2026-12-28 07:01:06.631386',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"MEDJ3PUKWPOOED6ZYBFR27JUJQ\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-28 07:01:34.537842',NULL,NULL,NULL,NULL,'network','c7bcb62a-f8d3-5806-802b-799c01c8',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.224700Z\", \"code\": \"c7bcb62a-f8d3-5806-802b-799c01c8\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-28 07:01:06.124941',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.224700',NULL,'2026-12-28 07:01:05.952210',NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"ZYCUIVBRTYVWQG2DNKCUBHHP3K\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-28 07:01:35.712701',NULL,NULL,NULL,NULL,'network','a9d2e8d6-57ce-5398-adf3-5838cb7e',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.224700Z\", \"code\": \"a9d2e8d6-57ce-5398-adf3-5838cb7e\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-28 07:01:06.124941',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.224700',NULL,'2026-12-28 07:01:05.952210',NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"2V7HXWRUCM4X3GK2OYNPOYBPSS\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-28 07:01:39.882086',NULL,NULL,NULL,NULL,'network','955f4c1d-a31e-5a54-bd9c-c389d48f',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.224700Z\", \"code\": \"955f4c1d-a31e-5a54-bd9c-c389d48f\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-28 07:01:06.072023',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.224700',NULL,'2026-12-28 07:01:05.952210',NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2bb73-eb1b-7d64-bac7-1652c9b029e4',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:37.190179',NULL,NULL,NULL,NULL,'network','c05770c5e495114fa70a276d26e4e796',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.248657Z\", \"code\": \"c05770c5e495114fa70a276d26e4e796\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-28 07:01:06.197632',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.248657',NULL,'2026-12-28 07:01:05.952210',NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2bb73-eb1b-7d6e-94ae-219e296eae97',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:37.190179',NULL,NULL,NULL,NULL,'network','c05770c5e495114fa70a276d26e4e796',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.248657Z\", \"code\": \"c05770c5e495114fa70a276d26e4e796\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-28 07:01:06.197632',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.248657',NULL,'2026-12-28 07:01:05.952210',NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2bb73-eb1b-7d74-81ec-c7453a971c1f',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:37.190179',NULL,NULL,NULL,NULL,'network','c05770c5e495114fa70a276d26e4e796',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.248657Z\", \"code\": \"c05770c5e495114fa70a276d26e4e796\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2026-12-28 07:01:06.197632',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.248657',NULL,'2026-12-28 07:01:05.952210',NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2bb73-eb1b-7d79-845d-49055877bd02',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:05.952210',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.184003Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.184003',NULL,'2026-12-28 07:01:05.952210','2026-12-28 07:01:06.184003',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.184003',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2bb73-ed0f-744a-9607-e2e74ca778a1',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:06.449679',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:06.518196Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.518196',NULL,'2026-12-28 07:01:06.449679','2026-12-28 07:01:06.518196',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2bb73-ed6e-7574-b76d-a84996a948f4',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:06.542856',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.542856','2026-12-28 07:01:06.542856',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2bb73-ed71-7d3a-93dc-6d381d1c0aaa',NULL,NULL,'product:1','cancelled',0,16,'2026-12-28 07:01:06.546364',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.566542',0,'2026-12-28 07:01:06.546364','2026-12-28 07:01:06.566542',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2bb73-ed76-78f5-ae93-309228bd65bd','v2',0,'product:1','rejected',0,16,'2026-12-28 07:01:06.546364',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.599823',0,'2026-12-28 07:01:06.556521','2026-12-28 07:01:06.599823',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2bb73-ed98-7eb6-b79c-38a290ee8a15','v3',0,'product:1','pending',0,16,'2026-12-28 07:01:06.546364',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:06.586452','2026-12-28 07:01:06.586452',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox_handlers` VALUES ('invoices','2026-12-28 07:01:05.985472','2026-12-28 07:01:06.357286');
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
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2026-12-28 07:01:05.450423',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2026-12-28 07:01:05.447953',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2026-12-28 07:02:11.760645',0,0,'XrCVstFgiWbDePsG','2026-12-28 07:01:05.859084',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin;
INSERT INTO `outbox_minutes` VALUES (29974021,'calls',0,3),(29974021,'email',1,3),(29974021,'events',0,3),(29974021,'invoices',0,2),(29974021,'orders',0,1),(29974021,'sms',0,1);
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
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2026-12-28 07:01:05.926758','');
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
INSERT INTO `outbox_workers` VALUES ('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2026-12-28 07:01:06.015050','2026-12-28 07:01:06.015050','2026-12-28 07:16:06.015050'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2026-12-28 07:01:06.608309','2026-12-28 07:01:06.608309','2026-12-28 07:16:06.608309'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2026-12-28 07:01:06.456574','2026-12-28 07:01:06.456574','2026-12-28 07:16:06.456574'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2026-12-28 07:01:05.558246','2026-12-28 07:01:05.558246','2026-12-28 07:16:05.558246');
