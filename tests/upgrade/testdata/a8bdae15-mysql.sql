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
) ENGINE=InnoDB AUTO_INCREMENT=35 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2e712-90fe-7a87-a242-6e151f0b51fa','order:1',0,NULL,'sent',1,16,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 18:18:03.508583','2027-01-05 18:18:03.487882',NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.487882',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2e712-90fe-7a92-bccc-2f194948b3f2','order:2',0,NULL,'pending',1,16,'2027-01-05 18:18:35.272553',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.494009Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.494009',NULL,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2e712-90fe-7a97-af81-7b6c01f390d2',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.494009Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.494009',NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.494009',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2e712-90fe-7a9b-90b1-8fbe301419ef',NULL,NULL,NULL,'failed',1,1,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.494009Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.494009',NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.494009',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2e712-90fe-7aab-8ba0-5e23f5375446',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.405317',0,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.405317',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2e712-90fe-7ac0-a9f4-290f89217ff0',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2e712-90fe-7ac5-97c0-ec8e71669cfa',NULL,NULL,NULL,'pending',0,16,'2027-01-05 19:18:03.463583',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.397641','2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2e712-90fe-7ac9-bf1c-cfd66feda438',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2e712-90fe-7acd-9c85-d98b9ff9d9ea',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:19:05.940916',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.494009Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.494009',NULL,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2e712-90fe-7ad1-8e8b-a26c438f910d',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.494009Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.494009',1,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.494009',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2e712-90fe-7ad4-b1cf-e33fb9be0eca',NULL,NULL,'order:1','pending',0,16,'2027-01-05 18:18:03.397641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.397641','2027-01-05 18:18:03.494009',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2e712-9177-750a-85da-fe080dee40b0',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.511726','2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2e712-9177-7526-8821-6847babc8349',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:03.511726','2027-01-05 18:19:03.511185',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.511726','2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2e712-9177-752a-9de1-b160131b31da',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.511726','2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2e712-9177-752f-b0dd-c04f71f31a1a',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.511726','2027-01-05 18:18:03.511726',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2e712-9177-7532-8738-7f282961283e',NULL,NULL,NULL,'processing',1,16,'2027-01-05 18:18:03.511726',NULL,'zb-mFZt_yMaPqipV','worker','2027-01-05 18:20:03.785919',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.511726','2027-01-05 18:18:03.785919',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"X4P2LPULNBUUDIHCZSA4KNOGBP\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 18:18:27.684436',NULL,NULL,NULL,NULL,'network','e94cd0c6-4b6d-5580-a3a8-f52cb00c',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.596590Z\", \"code\": \"e94cd0c6-4b6d-5580-a3a8-f52cb00c\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:18:03.567647',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.596590',NULL,'2027-01-05 18:18:03.518520',NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"2LRGQEEDGQ734Q6HLNGYKNC4XH\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 18:18:29.563427',NULL,NULL,NULL,NULL,'network','2a17ebbb-0557-5642-9d42-bf0d29ba',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.596590Z\", \"code\": \"2a17ebbb-0557-5642-9d42-bf0d29ba\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:18:03.567647',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.596590',NULL,'2027-01-05 18:18:03.518520',NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"YTRXKXRUPIHEWEVAQ4WGSPESZZ\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 18:18:36.145922',NULL,NULL,NULL,NULL,'network','354af7a1-15f7-57f6-bf68-7338c7ff',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.596590Z\", \"code\": \"354af7a1-15f7-57f6-bf68-7338c7ff\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:18:03.560588',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.596590',NULL,'2027-01-05 18:18:03.518520',NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2e712-917d-731d-b95c-ef9e777d745e',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:18:37.996823',NULL,NULL,NULL,NULL,'network','3404c870ccc51fe6e3fd8df74ac1d9c4',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.601092Z\", \"code\": \"3404c870ccc51fe6e3fd8df74ac1d9c4\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:18:03.582521',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.601092',NULL,'2027-01-05 18:18:03.518520',NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2e712-917d-7323-b41a-47dbcdab7c6f',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:18:37.996823',NULL,NULL,NULL,NULL,'network','3404c870ccc51fe6e3fd8df74ac1d9c4',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.601092Z\", \"code\": \"3404c870ccc51fe6e3fd8df74ac1d9c4\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:18:03.582521',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.601092',NULL,'2027-01-05 18:18:03.518520',NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2e712-917d-7326-9df0-ac0138420507',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:18:37.996823',NULL,NULL,NULL,NULL,'network','3404c870ccc51fe6e3fd8df74ac1d9c4',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.601092Z\", \"code\": \"3404c870ccc51fe6e3fd8df74ac1d9c4\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:18:03.582521',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.601092',NULL,'2027-01-05 18:18:03.518520',NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2e712-917d-732a-8a5e-1a16edc0610f',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:18:03.518520',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.584597Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.584597',NULL,'2027-01-05 18:18:03.518520','2027-01-05 18:18:03.584597',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.584597',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2e712-91ec-7ef6-a0d0-8e541a0f6ec3',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:18:03.629359',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.662425Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.662425',NULL,'2027-01-05 18:18:03.629359','2027-01-05 18:18:03.662425',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2e712-9215-72ce-b93d-4207984171f6',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:18:03.669389',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.669389','2027-01-05 18:18:03.669389',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2e712-9215-7cdc-a814-ed86993a1fc5',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 18:18:03.670036',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.673172',0,'2027-01-05 18:18:03.670036','2027-01-05 18:18:03.673172',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2e712-9216-7e11-9462-ccef92675a67','v2',0,'product:1','rejected',0,16,'2027-01-05 18:18:03.670036',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.679453',0,'2027-01-05 18:18:03.671573','2027-01-05 18:18:03.679453',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2e712-921d-74a2-ac20-97339ad8403e','v3',0,'product:1','pending',0,16,'2027-01-05 18:18:03.670036',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.677998','2027-01-05 18:18:03.677998',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(29,'features','marks','sent anyway','','null',NULL,'01a2e712-9222-75a2-bc05-c7f023b15c6c','sent anyway',0,NULL,'sent',1,16,'2027-01-05 18:18:03.682956','1296-02-29 01:02:03.004000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.695968',NULL,NULL,'2027-01-05 18:18:03.682956','2027-01-05 18:18:03.695968',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(30,'features','marks','sent without expiry','','null',NULL,'01a2e712-9235-71c2-bc38-c52a03453db5','sent without expiry',0,NULL,'sent',1,16,'2027-01-05 18:18:03.701852','1800-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.712598',NULL,NULL,'2027-01-05 18:18:03.701852','2027-01-05 18:18:03.712598',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(31,'features','marks','stopped','','null',NULL,'01a2e712-9241-7094-9025-f552e9e7359e','stopped',0,NULL,'cancelled',1,16,'2027-01-05 18:18:03.713649','1296-02-29 01:02:03.004000',NULL,NULL,NULL,'unknown','eof',NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.729058Z\", \"code\": \"eof\", \"owner\": \"agent\", \"status\": \"cancelled\", \"attempt\": 1, \"category\": \"unknown\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.729058',0,'2027-01-05 18:18:03.713649','2027-01-05 18:18:03.729058',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(32,'features','marks','still claimed','','null',NULL,'01a2e712-9251-7f2b-9ffa-156c7b9f7807','still claimed',0,NULL,'processing',1,16,'2027-01-05 18:18:03.732298','1296-02-29 01:02:03.004000','0xJYuIM6Zg8l43h6','agent','2027-01-05 18:19:03.738439',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.732298','2027-01-05 18:18:03.738439',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(33,'features','updates','update','','null',NULL,'01a2e712-9260-79ac-b30e-8e9e9cbb9ef0',NULL,NULL,'product:2','rejected',1,16,'2027-01-05 18:18:03.744893',NULL,NULL,NULL,NULL,'rejected',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T18:18:03.763190Z\", \"code\": null, \"owner\": \"agent\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"rejected\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.763190',NULL,'2027-01-05 18:18:03.744893','2027-01-05 18:18:03.763190',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(34,'features','updates','update','','null',NULL,'01a2e712-9274-7082-aa17-a55ce5ad8f39',NULL,NULL,'product:2','pending',0,16,'2027-01-05 18:18:03.764260',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:18:03.764260','2027-01-05 18:18:03.764260',NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES ('invoices','2027-01-05 18:18:03.538920','2027-01-05 18:18:03.611581');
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
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2027-01-05 18:18:03.385751',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2027-01-05 18:18:03.383424',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2027-01-05 18:19:08.548364',0,0,'HXNzXTR6-g6GVyda','2027-01-05 18:18:03.495731',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES (29986218,'calls',0,3),(29986218,'email',1,3),(29986218,'events',0,3),(29986218,'invoices',0,2),(29986218,'marks',1,0),(29986218,'orders',0,1),(29986218,'sms',0,1);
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
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2027-01-05 18:18:03.510874','');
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
INSERT INTO `outbox_workers` VALUES ('(Claim)','52b87f624a800e62','[\"marks\"]','','scheduled','2027-01-05 18:18:03.684041','2027-01-05 18:18:03.684041','2027-01-05 18:34:03.684041'),('(Claim)','e210689b066b4fe4','[\"updates\"]','','scheduled','2027-01-05 18:18:03.746432','2027-01-05 18:18:03.746432','2027-01-05 18:34:03.746432'),('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2027-01-05 18:18:03.549917','2027-01-05 18:18:03.549917','2027-01-05 18:33:03.549917'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2027-01-05 18:18:03.778545','2027-01-05 18:18:03.778545','2027-01-05 18:33:03.778545'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2027-01-05 18:18:03.648945','2027-01-05 18:18:03.648945','2027-01-05 18:33:03.648945'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2027-01-05 18:18:03.452562','2027-01-05 18:18:03.452562','2027-01-05 18:33:03.452562');
