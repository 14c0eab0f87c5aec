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
  KEY `outbox_failed` (`blocks_key`,`dead_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` VALUES
(1,'acme','email','sent','','null',NULL,'01a2e410-0102-7492-91fc-a6357ea327fa','order:1',0,NULL,'sent',1,16,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2027-01-05 04:16:23.837483','2027-01-05 04:16:23.829724',NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.829724',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(2,'acme','email','retrying','','null',NULL,'01a2e410-0102-7497-b3cb-6704cadd9f23','order:2',0,NULL,'pending',1,16,'2027-01-05 04:16:49.966043',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.830586Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.830586',NULL,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL),
(3,'','email','rejected','','null',NULL,'01a2e410-0102-749a-bb4d-99fa10f2c1d5',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.830586Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.830586',NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.830586',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(4,'','email','failed','','null',NULL,'01a2e410-0102-749b-ae3c-b0a4140a176b',NULL,NULL,NULL,'failed',1,1,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.830586Z\", \"attempt\": 1, \"status\": \"failed\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.830586',NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.830586',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(5,'','email','cancelled','','null',NULL,'01a2e410-0102-749f-beb4-5d9398c9431f',NULL,NULL,NULL,'cancelled',0,16,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.813465',0,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.813465',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(6,'','email','scheduled','','null',NULL,'01a2e410-0102-74cf-9650-9a5fa1a87a60',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(7,'blue','email','paused tenant','','null',NULL,'01a2e410-0102-74d1-9794-966621a6f5bb',NULL,NULL,NULL,'pending',0,16,'2027-01-05 05:16:23.824173',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.810884','2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(8,'','news','paused topic','','null',NULL,'01a2e410-0102-74d2-bef7-14497466001c',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(9,'','sms','limited','','null',NULL,'01a2e410-0102-74d3-8886-dac8173bd0da',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:17:32.602133',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.830586Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"rate_limited\", \"code\": null, \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.830586',NULL,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL),
(10,'','orders','blocking','','null',NULL,'01a2e410-0102-74d4-a164-4da885e14755',NULL,NULL,'order:1','rejected',1,16,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.830586Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.830586',1,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.830586',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(11,'','orders','blocked','','null',NULL,'01a2e410-0102-74d6-b552-3d195b26ec18',NULL,NULL,'order:1','pending',0,16,'2027-01-05 04:16:23.810884',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.810884','2027-01-05 04:16:23.830586',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2e410-011e-7339-8311-fe386f1590a1',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.838380','2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(13,'','email','expired','','null',NULL,'01a2e410-011e-7399-9a43-70ad1ac31c6d',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:23.838380','2027-01-05 04:17:23.838122',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.838380','2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(14,'','orders','first','','null',NULL,'01a2e410-011e-739c-80f6-aaaf77bede5f',NULL,NULL,'order:2','pending',0,16,'2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.838380','2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(15,'','orders','second','','null',NULL,'01a2e410-011e-739d-ae71-0d388561da6f',NULL,NULL,'order:2','pending',0,16,'2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.838380','2027-01-05 04:16:23.838380',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(16,'','push','leased','','null',NULL,'01a2e410-011e-739e-ac39-a5b7a5d65bce',NULL,NULL,NULL,'processing',1,16,'2027-01-05 04:16:23.838380',NULL,'212zjMiKx82EYAeq','worker','2027-01-05 04:18:23.875170',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.838380','2027-01-05 04:16:23.875170',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"RWNSYZAD3GLHNVPC6S2UKLCCSA\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2027-01-05 04:16:50.398350',NULL,NULL,NULL,NULL,'network','f5052ecd-73bf-5ef9-8c0c-160a3eab',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.859221Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"f5052ecd-73bf-5ef9-8c0c-160a3eab\", \"owner\": \"worker\"}]','2027-01-05 04:16:23.856269',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.859221',NULL,'2027-01-05 04:16:23.839113',NULL,NULL,NULL,NULL,NULL,'customer:7#246ebaed59d48c95'),
(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"XK6FLS6WJA7KIWAYVXFPZI7PIP\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2027-01-05 04:16:57.712335',NULL,NULL,NULL,NULL,'network','32ccb3b9-9cdc-5cdb-8687-2e76e347',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.859221Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"32ccb3b9-9cdc-5cdb-8687-2e76e347\", \"owner\": \"worker\"}]','2027-01-05 04:16:23.856269',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.859221',NULL,'2027-01-05 04:16:23.839113',NULL,NULL,NULL,NULL,NULL,'customer:7#00d82f3bc9c7f274'),
(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"4AQA3SF2JAPPPHCO62UZ6YIOZT\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2027-01-05 04:16:48.265605',NULL,NULL,NULL,NULL,'network','ffa60b06-eb3f-5d4d-a2a7-8cb63106',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.858236Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"ffa60b06-eb3f-5d4d-a2a7-8cb63106\", \"owner\": \"worker\"}]','2027-01-05 04:16:23.854523',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.858236',NULL,'2027-01-05 04:16:23.839113',NULL,NULL,NULL,NULL,NULL,NULL),
(20,'features','calls','in the call','','null',NULL,'01a2e410-011e-7a5f-bcd7-635dc8c98443',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:56.059337',NULL,NULL,NULL,NULL,'network','76d2ab53b242d4f455657c86a2438fc5',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.852449Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"76d2ab53b242d4f455657c86a2438fc5\", \"owner\": \"worker\"}]','2027-01-05 04:16:23.848289',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.852449',NULL,'2027-01-05 04:16:23.839113',NULL,NULL,'20x3',NULL,NULL,NULL),
(21,'features','calls','in the call','','null',NULL,'01a2e410-011e-7a61-8da5-fe7baf8aaa1d',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:56.059337',NULL,NULL,NULL,NULL,'network','76d2ab53b242d4f455657c86a2438fc5',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.852449Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"76d2ab53b242d4f455657c86a2438fc5\", \"owner\": \"worker\"}]','2027-01-05 04:16:23.848289',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.852449',NULL,'2027-01-05 04:16:23.839113',NULL,NULL,'20x3',NULL,NULL,NULL),
(22,'features','calls','in the call','','null',NULL,'01a2e410-011e-7a63-92b6-c31b5373144d',NULL,NULL,NULL,'pending',1,16,'2027-01-05 04:16:56.059337',NULL,NULL,NULL,NULL,'network','76d2ab53b242d4f455657c86a2438fc5',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.852449Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"76d2ab53b242d4f455657c86a2438fc5\", \"owner\": \"worker\"}]','2027-01-05 04:16:23.848289',NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.852449',NULL,'2027-01-05 04:16:23.839113',NULL,NULL,'20x3',NULL,NULL,NULL),
(23,'features','invoices','handled','','null',NULL,'01a2e410-011e-7a64-98b8-c5cab1dbe18c',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:23.839113',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.859221Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.859221',NULL,'2027-01-05 04:16:23.839113','2027-01-05 04:16:23.859221',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.859221',NULL,NULL),
(24,'features','invoices','unhandled','','null',NULL,'01a2e410-0137-7997-b567-4769c2df16e4',NULL,NULL,NULL,'rejected',1,16,'2027-01-05 04:16:23.863710',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2027-01-05T04:16:23.867974Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.867974',NULL,'2027-01-05 04:16:23.863710','2027-01-05 04:16:23.867974',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2e410-013c-7df7-ad3b-92d5302fd0c6',NULL,NULL,NULL,'pending',0,16,'2027-01-05 04:16:23.868985',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.868985','2027-01-05 04:16:23.868985',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(26,'features','events','price','','100',NULL,'01a2e410-013d-71f5-b96c-e7072ae46e27',NULL,NULL,'product:1','cancelled',0,16,'2027-01-05 04:16:23.869195',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.870260',0,'2027-01-05 04:16:23.869195','2027-01-05 04:16:23.870260',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(27,'features','events','price','','200',NULL,'01a2e410-013d-77b4-be60-d7c0ddd1ce72','v2',0,'product:1','rejected',0,16,'2027-01-05 04:16:23.869195',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.871520',0,'2027-01-05 04:16:23.869691','2027-01-05 04:16:23.871520',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(28,'features','events','price','','300',NULL,'01a2e410-013e-79a1-ba3e-76dd0de82d94','v3',0,'product:1','pending',0,16,'2027-01-05 04:16:23.869195',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2027-01-05 04:16:23.870937','2027-01-05 04:16:23.870937',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'product:1');
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES
('invoices','2027-01-05 04:16:23.843814','2027-01-05 04:16:23.860987');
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
('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2027-01-05 04:16:23.809573',NULL,NULL,NULL,NULL),
('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2027-01-05 04:16:23.809325',NULL,NULL,NULL,NULL),
('sms','',NULL,'','rate_limited','2027-01-05 04:17:25.713717',0,0,'lsZZoEKFCJNfTUXZ','2027-01-05 04:16:23.832425',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint(20) NOT NULL,
  `topic` varchar(255) NOT NULL,
  `sent` bigint(20) NOT NULL,
  `failed` bigint(20) NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES
(29985376,'calls',0,3),
(29985376,'email',1,3),
(29985376,'events',0,3),
(29985376,'invoices',0,2),
(29985376,'orders',0,1),
(29985376,'sms',0,1);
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
('billing','message 1','2027-01-05 04:16:23.838020','');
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
('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2027-01-05 04:16:23.845394','2027-01-05 04:16:23.845394','2027-01-05 04:31:23.845394'),
('worker','39b47289727bc04c','[\"push\"]','','scheduled','2027-01-05 04:16:23.873286','2027-01-05 04:16:23.873286','2027-01-05 04:31:23.873286'),
('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2027-01-05 04:16:23.865447','2027-01-05 04:16:23.865447','2027-01-05 04:31:23.865447'),
('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2027-01-05 04:16:23.817251','2027-01-05 04:16:23.817251','2027-01-05 04:31:23.817251');
