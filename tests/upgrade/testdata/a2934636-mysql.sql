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
  KEY `outbox_failed` (`blocks_key`,`dead_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2e410-01c0-7369-85c7-c608c7bef7ad','order:1',0,NULL,'sent',1,16,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 04:16:24.061198','2027-01-05 04:16:24.050274',NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.050274',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2e410-01c0-7370-aaac-c3e92226a9d2','order:2',0,NULL,'pending',1,16,'2027-01-05 04:16:52.407575',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.052349Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.052349',NULL,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2e410-01c0-7375-8851-9d5e0a2318ca',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.052349Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.052349',NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.052349',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2e410-01c0-7376-8c58-f55478de5b6e',NULL,NULL,NULL,'failed',1,1,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.052349Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.052349',NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.052349',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2e410-01c0-7378-a8d0-d596ef1e2bb2',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.006580',0,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.006580',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2e410-01c0-738c-933b-af1ff3d3e949',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2e410-01c0-738d-aa36-c0d6042ad77a',NULL,NULL,NULL,'pending',0,16,'2027-01-05 05:16:24.033599',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.001463','2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2e410-01c0-738f-8690-7609c7697502',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2e410-01c0-7391-8082-5ef0adc58a13',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:17:30.409915',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.052349Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.052349',NULL,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2e410-01c0-7392-91d4-ed8570c25813',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.052349Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.052349',1,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.052349',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2e410-01c0-7393-aa20-5cc5aa04211a',NULL,NULL,'order:1','pending',0,16,'2027-01-05 04:16:24.001463',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.001463','2027-01-05 04:16:24.052349',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2e410-0200-74a4-995b-dc8939a6bb5f',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.065225','2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2e410-0200-74b5-b1d9-2031cba683f7',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.065225','2027-01-05 04:17:24.064229',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.065225','2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2e410-0200-74b7-960d-06ea0f3d5d86',NULL,NULL,'order:2','pending',0,16,'2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.065225','2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2e410-0200-74b9-ae08-ca82dfa694a1',NULL,NULL,'order:2','pending',0,16,'2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.065225','2027-01-05 04:16:24.065225',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2e410-0200-74ba-a1e5-2924847bc7de',NULL,NULL,NULL,'processing',1,16,'2027-01-05 04:16:24.065225',NULL,'0puaCCAy8cSY1SdQ','worker','2027-01-05 04:18:24.167271',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.065225','2027-01-05 04:16:24.167271',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"GCCYRWS7T2FXZSEQJS5JKXIDZO\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 04:16:57.516205',NULL,NULL,NULL,NULL,'network','2eaf91f2-784a-552e-bb9c-45f52486',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.105802Z\", \"code\": \"2eaf91f2-784a-552e-bb9c-45f52486\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 04:16:24.099120',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.105802',NULL,'2027-01-05 04:16:24.067504',NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"6YVKB5DONDHNDXDMUEFJLV36A7\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 04:16:52.189495',NULL,NULL,NULL,NULL,'network','914b1537-43dc-53c4-83b3-e2204bb4',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.105802Z\", \"code\": \"914b1537-43dc-53c4-83b3-e2204bb4\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 04:16:24.099120',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.105802',NULL,'2027-01-05 04:16:24.067504',NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"G6UDIUYCP27XZHHKM444R6FV2L\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 04:16:57.343690',NULL,NULL,NULL,NULL,'network','f30d59ad-cf7d-5723-a0bc-2a7c651e',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.105802Z\", \"code\": \"f30d59ad-cf7d-5723-a0bc-2a7c651e\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 04:16:24.092814',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.105802',NULL,'2027-01-05 04:16:24.067504',NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2e410-0201-7a6a-bf95-9efac20ee31d',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:55.240400',NULL,NULL,NULL,NULL,'network','30fee7606b5c1ff4b5f73d5a47d6fdcf',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.098524Z\", \"code\": \"30fee7606b5c1ff4b5f73d5a47d6fdcf\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 04:16:24.085623',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.098524',NULL,'2027-01-05 04:16:24.067504',NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2e410-0201-7a6e-96df-f0d4bbd8d621',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:55.240400',NULL,NULL,NULL,NULL,'network','30fee7606b5c1ff4b5f73d5a47d6fdcf',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.098524Z\", \"code\": \"30fee7606b5c1ff4b5f73d5a47d6fdcf\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 04:16:24.085623',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.098524',NULL,'2027-01-05 04:16:24.067504',NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2e410-0201-7a70-8b15-bfa4b732c995',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:55.240400',NULL,NULL,NULL,NULL,'network','30fee7606b5c1ff4b5f73d5a47d6fdcf',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.098524Z\", \"code\": \"30fee7606b5c1ff4b5f73d5a47d6fdcf\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 04:16:24.085623',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.098524',NULL,'2027-01-05 04:16:24.067504',NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2e410-0201-7a71-b7d1-10060fb8d7d0',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:24.067504',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.105802Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.105802',NULL,'2027-01-05 04:16:24.067504','2027-01-05 04:16:24.105802',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.105802',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2e410-023a-7ce5-acaf-131b58942544',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:24.122963',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:24.153360Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.153360',NULL,'2027-01-05 04:16:24.122963','2027-01-05 04:16:24.153360',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2e410-025b-7e43-99ae-a57c1bb6548a',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:24.156446',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.156446','2027-01-05 04:16:24.156446',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2e410-025d-73c9-85fc-fd5adec35c4f',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 04:16:24.158590',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.161047',0,'2027-01-05 04:16:24.158590','2027-01-05 04:16:24.161047',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2e410-025f-73a6-9646-d02debe91e35','v2',0,'product:1','rejected',0,16,'2027-01-05 04:16:24.158590',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.162197',0,'2027-01-05 04:16:24.159836','2027-01-05 04:16:24.162197',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2e410-0261-7649-b9c3-6a4a04d1587b','v3',0,'product:1','pending',0,16,'2027-01-05 04:16:24.158590',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:24.161603','2027-01-05 04:16:24.161603',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES ('invoices','2027-01-05 04:16:24.077972','2027-01-05 04:16:24.111355');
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
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2027-01-05 04:16:23.997622',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2027-01-05 04:16:23.995960',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2027-01-05 04:17:29.889262',0,0,'T-M2Ji388zNOIHB-','2027-01-05 04:16:24.054836',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES (29985376,'calls',0,3),(29985376,'email',1,3),(29985376,'events',0,3),(29985376,'invoices',0,2),(29985376,'orders',0,1),(29985376,'sms',0,1);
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
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2027-01-05 04:16:24.064077','');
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
INSERT INTO `outbox_workers` VALUES ('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2027-01-05 04:16:24.081505','2027-01-05 04:16:24.081505','2027-01-05 04:31:24.081505'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2027-01-05 04:16:24.165569','2027-01-05 04:16:24.165569','2027-01-05 04:31:24.165569'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2027-01-05 04:16:24.133642','2027-01-05 04:16:24.133642','2027-01-05 04:31:24.133642'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2027-01-05 04:16:24.027744','2027-01-05 04:16:24.027744','2027-01-05 04:31:24.027744');
