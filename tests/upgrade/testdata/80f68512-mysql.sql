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
  `cancelled_at` datetime(6) DEFAULT NULL,
  `replaced_at` datetime(6) DEFAULT NULL,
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
  KEY `outbox_failed_keys` (`blocks_key`,`ordering_key`,`cancelled_at`,`replaced_at`,`dead_at`)
) ENGINE=InnoDB AUTO_INCREMENT=35 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` (`id`, `tenant_id`, `topic`, `type`, `recipient`, `payload`, `headers`, `message_id`, `idempotency_key`, `replaces`, `ordering_key`, `status`, `attempts`, `max_attempts`, `due_at`, `expires_at`, `lease_token`, `lease_owner`, `leased_until`, `last_error_category`, `last_error_code`, `last_error_text`, `external_id`, `history`, `unknown_since`, `report_status`, `report_code`, `report_at`, `sent_at`, `dead_at`, `blocks_key`, `created_at`, `updated_at`, `due_before_hold`, `failing_since`, `copy_id`, `redacted_at`, `cancelled_at`, `replaced_at`, `batch_ids`, `dead_handled_at`, `dead_retry_at`) VALUES (1,'acme','email','sent','','null',NULL,'01a2e727-7c9a-71fa-898f-fa0b8547e25b','order:1',0,NULL,'sent',1,16,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 18:40:54.604084','2027-01-05 18:40:54.567969',NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.567969',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(2,'acme','email','retrying','','null',NULL,'01a2e727-7c9a-720a-b9f0-dc7fb57e47e2','order:2',0,NULL,'pending',1,16,'2027-01-05 18:41:30.508586',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.576545Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.576545',NULL,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(3,'','email','rejected','','null',NULL,'01a2e727-7c9a-720f-a355-e5aa4f23cbcb',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.576545Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.576545',NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.576545',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(4,'','email','failed','','null',NULL,'01a2e727-7c9a-7213-b78e-c909b3cdba12',NULL,NULL,NULL,'failed',1,1,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.576545Z\", \"code\": \"503\", \"owner\": \"worker\", \"status\": \"failed\", \"attempt\": 1, \"category\": \"network\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.576545',NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.576545',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(5,'','email','cancelled','','null',NULL,'01a2e727-7c9a-7216-8f95-c4f985874ee3',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.447161',0,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.447161',NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.447161',NULL,NULL,NULL,NULL),(6,'','email','scheduled','','null',NULL,'01a2e727-7c9a-7234-b2ea-fbff94dcc6ab',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(7,'blue','email','paused tenant','','null',NULL,'01a2e727-7c9a-7238-a539-43a9b2a658ca',NULL,NULL,NULL,'pending',0,16,'2027-01-05 19:40:54.518332',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.432455','2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(8,'','news','paused topic','','null',NULL,'01a2e727-7c9a-723b-b9a4-987c32c9a33b',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(9,'','sms','limited','','null',NULL,'01a2e727-7c9a-723e-b3c3-bdcbef6a3a28',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:41:59.212958',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.576545Z\", \"code\": null, \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"rate_limited\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.576545',NULL,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(10,'','orders','blocking','','null',NULL,'01a2e727-7c9a-7242-ab0a-a24cf6ef3532',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.576545Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.576545',1,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.576545',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(11,'','orders','blocked','','null',NULL,'01a2e727-7c9a-7246-8a44-aa0a33565823',NULL,NULL,'order:1','pending',0,16,'2027-01-05 18:40:54.432455',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.432455','2027-01-05 18:40:54.576545',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2e727-7d54-792c-b1f2-d891881ae26d',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.613641','2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(13,'','email','expired','','null',NULL,'01a2e727-7d54-794e-a385-b29dc46e938a',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:40:54.613641','2027-01-05 18:41:54.612443',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.613641','2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(14,'','orders','first','','null',NULL,'01a2e727-7d54-7952-a84d-a5a3324b73e8',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.613641','2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(15,'','orders','second','','null',NULL,'01a2e727-7d54-7956-b6e5-dc9eaf91846e',NULL,NULL,'order:2','pending',0,16,'2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.613641','2027-01-05 18:40:54.613641',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(16,'','push','leased','','null',NULL,'01a2e727-7d54-795a-baaf-8f2a9989cbed',NULL,NULL,NULL,'processing',1,16,'2027-01-05 18:40:54.613641',NULL,'fXvXtHV29ShuiZ1M','worker','2027-01-05 18:42:55.185450',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.613641','2027-01-05 18:40:55.185450',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"GZZOLYHA3X7K7OVAAZUJYIHBZN\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 18:41:29.677149',NULL,NULL,NULL,NULL,'network','30b82453-4872-5497-a9e0-5fdecd62',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.749245Z\", \"code\": \"30b82453-4872-5497-a9e0-5fdecd62\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:40:54.732546',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.749245',NULL,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"E5IFNG4JQB6HBTGBH47JINOKYX\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 18:41:28.450421',NULL,NULL,NULL,NULL,'network','0010e6dc-2a00-55be-b891-983cfa49',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.749245Z\", \"code\": \"0010e6dc-2a00-55be-b891-983cfa49\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:40:54.732546',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.749245',NULL,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"RJXRCQGCQPYCGCXZ77OPL2ICDF\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 18:41:21.413708',NULL,NULL,NULL,NULL,'network','55937e98-1e8c-543d-8381-cec5f7af',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.743635Z\", \"code\": \"55937e98-1e8c-543d-8381-cec5f7af\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:40:54.718172',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.743635',NULL,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,NULL,NULL,NULL),(20,'features','calls','in the call','','null',NULL,'01a2e727-7d5d-7335-bef7-4597e2407b72',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:41:30.415004',NULL,NULL,NULL,NULL,'network','c257baab932487b163bf12d3ff81df86',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.720357Z\", \"code\": \"c257baab932487b163bf12d3ff81df86\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:40:54.703176',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.720357',NULL,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,'20x3',NULL,NULL),(21,'features','calls','in the call','','null',NULL,'01a2e727-7d5d-733a-98e9-1bc515f6efdb',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:41:30.415004',NULL,NULL,NULL,NULL,'network','c257baab932487b163bf12d3ff81df86',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.720357Z\", \"code\": \"c257baab932487b163bf12d3ff81df86\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:40:54.703176',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.720357',NULL,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,'20x3',NULL,NULL),(22,'features','calls','in the call','','null',NULL,'01a2e727-7d5d-733e-b64d-80b053653b2a',NULL,NULL,NULL,'pending',1,16,'2027-01-05 18:41:30.415004',NULL,NULL,NULL,NULL,'network','c257baab932487b163bf12d3ff81df86',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.720357Z\", \"code\": \"c257baab932487b163bf12d3ff81df86\", \"owner\": \"worker\", \"status\": \"pending\", \"attempt\": 1, \"category\": \"network\"}]','2027-01-05 18:40:54.703176',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.720357',NULL,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,'20x3',NULL,NULL),(23,'features','invoices','handled','','null',NULL,'01a2e727-7d5d-7342-a194-4f66dc363731',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:40:54.628469',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.749245Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.749245',NULL,'2027-01-05 18:40:54.628469','2027-01-05 18:40:54.749245',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.749245',NULL),(24,'features','invoices','unhandled','','null',NULL,'01a2e727-7e05-7c58-a0f7-d47e21ba000b',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 18:40:54.791249',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:54.852210Z\", \"code\": \"no_such_user\", \"owner\": \"worker\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"number\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.852210',NULL,'2027-01-05 18:40:54.791249','2027-01-05 18:40:54.852210',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2e727-7e4e-7667-8ae9-e04db701f1a2',NULL,NULL,NULL,'pending',0,16,'2027-01-05 18:40:54.868533',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.868533','2027-01-05 18:40:54.868533',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(26,'features','events','price','','100',NULL,'01a2e727-7e55-7da1-8fc9-6c10a5a09866',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 18:40:54.870165',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.885032',0,'2027-01-05 18:40:54.870165','2027-01-05 18:40:54.885032',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(27,'features','events','price','','200',NULL,'01a2e727-7e5c-7829-8503-7d32f7007def','v2',0,'product:1','rejected',0,16,'2027-01-05 18:40:54.870165',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.905200',0,'2027-01-05 18:40:54.877581','2027-01-05 18:40:54.905200',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(28,'features','events','price','','300',NULL,'01a2e727-7e6c-76d1-9c15-d5268a5ee7e2','v3',0,'product:1','pending',0,16,'2027-01-05 18:40:54.870165',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.895214','2027-01-05 18:40:54.895214',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),(29,'features','marks','sent anyway','','null',NULL,'01a2e727-7e81-7581-a831-ff2892ddb560','sent anyway',0,NULL,'sent',1,16,'2027-01-05 18:40:54.915653','2096-02-29 01:02:03.004000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.948468',NULL,NULL,'2027-01-05 18:40:54.915653','2027-01-05 18:40:54.948468',NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.940920',NULL,NULL,NULL,NULL),(30,'features','marks','sent without expiry','','null',NULL,'01a2e727-7ea9-7412-94a0-c690fecac502','sent without expiry',0,NULL,'sent',1,16,'2027-01-05 18:40:54.958646',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.984023',NULL,NULL,'2027-01-05 18:40:54.958646','2027-01-05 18:40:54.984023',NULL,NULL,NULL,NULL,'2027-01-05 18:40:54.976861',NULL,NULL,NULL,NULL),(31,'features','marks','stopped','','null',NULL,'01a2e727-7ec9-761a-af1e-15bc3177508d','stopped',0,NULL,'cancelled',1,16,'2027-01-05 18:40:54.989560','2096-02-29 01:02:03.004000',NULL,NULL,NULL,'unknown','eof',NULL,NULL,'[{\"at\": \"2027-01-05T18:40:55.029389Z\", \"code\": \"eof\", \"owner\": \"agent\", \"status\": \"cancelled\", \"attempt\": 1, \"category\": \"unknown\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.029389',0,'2027-01-05 18:40:54.989560','2027-01-05 18:40:55.029389',NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.011775',NULL,NULL,NULL,NULL),(32,'features','marks','still claimed','','null',NULL,'01a2e727-7ef8-7f37-a0cd-f817fe0a08ed','still claimed',0,NULL,'processing',1,16,'2027-01-05 18:40:55.037277','2096-02-29 01:02:03.004000','idhhV16EN7eLcWYJ','agent','2027-01-05 18:41:55.053577',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.037277','2027-01-05 18:40:55.053577',NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.058356',NULL,NULL,NULL,NULL),(33,'features','updates','update','','null',NULL,'01a2e727-7f16-7516-b4ca-5abcb7f0fc15',NULL,NULL,'product:2','rejected',1,16,'2027-01-05 18:40:55.062652',NULL,NULL,NULL,NULL,'rejected',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T18:40:55.111283Z\", \"code\": null, \"owner\": \"agent\", \"status\": \"rejected\", \"attempt\": 1, \"category\": \"rejected\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.111283',NULL,'2027-01-05 18:40:55.062652','2027-01-05 18:40:55.111283',NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.129643',NULL,NULL,NULL),(34,'features','updates','update','','null',NULL,'01a2e727-7f4d-7ee9-8b6b-67753accca0e',NULL,NULL,'product:2','pending',0,16,'2027-01-05 18:40:55.118431',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 18:40:55.118431','2027-01-05 18:40:55.118431',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES ('invoices','2027-01-05 18:40:54.678755','2027-01-05 18:40:54.759813');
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
INSERT INTO `outbox_lanes` VALUES ('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2027-01-05 18:40:54.413957',NULL,NULL,NULL,NULL),('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2027-01-05 18:40:54.411985',NULL,NULL,NULL,NULL),('sms','',NULL,'','rate_limited','2027-01-05 18:42:00.384594',0,0,'I4CsZftmbf6JKa9t','2027-01-05 18:40:54.586785',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint NOT NULL,
  `topic` varchar(255) COLLATE utf8mb4_0900_bin NOT NULL,
  `sent` bigint NOT NULL,
  `failed` bigint NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_0900_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES (29986240,'calls',0,3),(29986240,'email',1,3),(29986240,'events',0,3),(29986240,'invoices',0,2),(29986240,'marks',1,0),(29986240,'orders',0,1),(29986240,'sms',0,1);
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
INSERT INTO `outbox_processed` VALUES ('billing','message 1','2027-01-05 18:40:54.611012','');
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
INSERT INTO `outbox_workers` VALUES ('(Claim)','52b87f624a800e62','[\"marks\"]','','scheduled','2027-01-05 18:40:54.922179','2027-01-05 18:40:54.922179','2027-01-05 18:56:54.922179'),('(Claim)','e210689b066b4fe4','[\"updates\"]','','scheduled','2027-01-05 18:40:55.072802','2027-01-05 18:40:55.072802','2027-01-05 18:56:55.072802'),('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2027-01-05 18:40:54.691682','2027-01-05 18:40:54.691682','2027-01-05 18:55:54.691682'),('worker','39b47289727bc04c','[\"push\"]','','scheduled','2027-01-05 18:40:55.167645','2027-01-05 18:40:55.167645','2027-01-05 18:55:55.167645'),('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2027-01-05 18:40:54.822274','2027-01-05 18:40:54.822274','2027-01-05 18:55:54.822274'),('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2027-01-05 18:40:54.495713','2027-01-05 18:40:54.495713','2027-01-05 18:55:54.495713');
