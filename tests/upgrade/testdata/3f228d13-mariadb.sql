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
  KEY `outbox_dead` (`dead_at`,`id`),
  KEY `outbox_failed` (`blocks_key`,`dead_at`,`id`)
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox` VALUES
(1,'acme','email','sent','','null',NULL,'01a2c2b3-3db4-7529-afe9-871875b12eb9','order:1',0,NULL,'sent',1,16,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-29 16:47:36.436439','2026-12-29 16:47:36.419659',NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.419659',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(2,'acme','email','retrying','','null',NULL,'01a2c2b3-3db4-7535-82a1-70bc824d6e69','order:2',0,NULL,'pending',1,16,'2026-12-29 16:48:00.488163',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.421929Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.421929',NULL,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL),
(3,'','email','rejected','','null',NULL,'01a2c2b3-3db4-753a-b69a-2ac07e2ff86e',NULL,NULL,NULL,'rejected',1,16,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.421929Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.421929',NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.421929',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(4,'','email','failed','','null',NULL,'01a2c2b3-3db4-753d-94d3-67608c4a0b6a',NULL,NULL,NULL,'failed',1,1,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.421929Z\", \"attempt\": 1, \"status\": \"failed\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.421929',NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.421929',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(5,'','email','cancelled','','null',NULL,'01a2c2b3-3db4-753f-927b-9a7814c3471e',NULL,NULL,NULL,'cancelled',0,16,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.378701',0,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.378701',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(6,'','email','scheduled','','null',NULL,'01a2c2b3-3db4-7556-a82a-2e2a9dfca7d5',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(7,'blue','email','paused tenant','','null',NULL,'01a2c2b3-3db4-755a-95f4-9abaa045796d',NULL,NULL,NULL,'pending',0,16,'2026-12-29 17:47:36.393469',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.374119','2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(8,'','news','paused topic','','null',NULL,'01a2c2b3-3db4-755c-bb5b-630da2039b4e',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(9,'','sms','limited','','null',NULL,'01a2c2b3-3db4-755e-85c0-ce6f7e8d1511',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:48:46.254092',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.421929Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"rate_limited\", \"code\": null, \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.421929',NULL,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL),
(10,'','orders','blocking','','null',NULL,'01a2c2b3-3db4-7560-8907-e13190ce3bc2',NULL,NULL,'order:1','rejected',1,16,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.421929Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.421929',1,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.421929',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(11,'','orders','blocked','','null',NULL,'01a2c2b3-3db4-7562-9488-0f122f22616e',NULL,NULL,'order:1','pending',0,16,'2026-12-29 16:47:36.374119',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.374119','2026-12-29 16:47:36.421929',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2c2b3-3df6-71b9-a5cf-b0e96bf55ab1',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.438402','2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(13,'','email','expired','','null',NULL,'01a2c2b3-3df6-71c9-a82b-f4e475180048',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.438402','2026-12-29 16:48:36.437996',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.438402','2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(14,'','orders','first','','null',NULL,'01a2c2b3-3df6-71ce-aff9-6bb1890805a0',NULL,NULL,'order:2','pending',0,16,'2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.438402','2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(15,'','orders','second','','null',NULL,'01a2c2b3-3df6-71d1-8695-ea64f08060be',NULL,NULL,'order:2','pending',0,16,'2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.438402','2026-12-29 16:47:36.438402',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(16,'','push','leased','','null',NULL,'01a2c2b3-3df6-71d3-be09-4b0f19d770b3',NULL,NULL,NULL,'processing',1,16,'2026-12-29 16:47:36.438402',NULL,'MkAkHIsITb8vyJwc','worker','2026-12-29 16:49:36.550228',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.438402','2026-12-29 16:47:36.550228',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"4VRUFLNFSPTP4KE3ZY6BPJLGUF\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-29 16:48:08.869110',NULL,NULL,NULL,NULL,'network','2ce8792a-d0d6-5988-a616-a3e1d120',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.478571Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"2ce8792a-d0d6-5988-a616-a3e1d120\", \"owner\": \"worker\"}]','2026-12-29 16:47:36.470177',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.478571',NULL,'2026-12-29 16:47:36.440449',NULL,NULL,NULL,NULL,NULL,'customer:7#246ebaed59d48c95'),
(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"OXWBSXUDIKUWFWFMJNJZIY2CDH\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-29 16:48:02.653447',NULL,NULL,NULL,NULL,'network','cf1db3d7-cbe6-5cd2-a5e5-c07a108a',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.478571Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"cf1db3d7-cbe6-5cd2-a5e5-c07a108a\", \"owner\": \"worker\"}]','2026-12-29 16:47:36.470177',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.478571',NULL,'2026-12-29 16:47:36.440449',NULL,NULL,NULL,NULL,NULL,'customer:7#00d82f3bc9c7f274'),
(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"KIBXYB5QN3UXIFMCGRG4SYRM4V\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-29 16:48:03.124030',NULL,NULL,NULL,NULL,'network','32473cbe-9d22-5ee9-a477-e4cf48bc',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.475608Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"32473cbe-9d22-5ee9-a477-e4cf48bc\", \"owner\": \"worker\"}]','2026-12-29 16:47:36.461807',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.475608',NULL,'2026-12-29 16:47:36.440449',NULL,NULL,NULL,NULL,NULL,NULL),
(20,'features','calls','in the call','','null',NULL,'01a2c2b3-3df6-7f28-9282-3a5a2fa00b80',NULL,NULL,NULL,'pending',1,16,'2026-12-29 16:48:12.106961',NULL,NULL,NULL,NULL,'network','26717db2ab373abf6bd3e76866f49ab3',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.468614Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"26717db2ab373abf6bd3e76866f49ab3\", \"owner\": \"worker\"}]','2026-12-29 16:47:36.458538',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.468614',NULL,'2026-12-29 16:47:36.440449',NULL,NULL,'20x3',NULL,NULL,NULL),
(21,'features','calls','in the call','','null',NULL,'01a2c2b3-3df6-7f2b-a4b6-4ec4f3a13709',NULL,NULL,NULL,'pending',1,16,'2026-12-29 16:48:12.106961',NULL,NULL,NULL,NULL,'network','26717db2ab373abf6bd3e76866f49ab3',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.468614Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"26717db2ab373abf6bd3e76866f49ab3\", \"owner\": \"worker\"}]','2026-12-29 16:47:36.458538',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.468614',NULL,'2026-12-29 16:47:36.440449',NULL,NULL,'20x3',NULL,NULL,NULL),
(22,'features','calls','in the call','','null',NULL,'01a2c2b3-3df6-7f2e-b2b2-a612237a91ab',NULL,NULL,NULL,'pending',1,16,'2026-12-29 16:48:12.106961',NULL,NULL,NULL,NULL,'network','26717db2ab373abf6bd3e76866f49ab3',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.468614Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"26717db2ab373abf6bd3e76866f49ab3\", \"owner\": \"worker\"}]','2026-12-29 16:47:36.458538',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.468614',NULL,'2026-12-29 16:47:36.440449',NULL,NULL,'20x3',NULL,NULL,NULL),
(23,'features','invoices','handled','','null',NULL,'01a2c2b3-3df6-7f30-bc2a-2c72e4951b13',NULL,NULL,NULL,'rejected',1,16,'2026-12-29 16:47:36.440449',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.478571Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.478571',NULL,'2026-12-29 16:47:36.440449','2026-12-29 16:47:36.478571',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.478571',NULL,NULL),
(24,'features','invoices','unhandled','','null',NULL,'01a2c2b3-3e29-7a95-85aa-790904fc3c88',NULL,NULL,NULL,'rejected',1,16,'2026-12-29 16:47:36.489906',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-29T16:47:36.508864Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.508864',NULL,'2026-12-29 16:47:36.489906','2026-12-29 16:47:36.508864',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2c2b3-3e40-7552-85fa-0265061388c9',NULL,NULL,NULL,'pending',0,16,'2026-12-29 16:47:36.512737',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.512737','2026-12-29 16:47:36.512737',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(26,'features','events','price','','100',NULL,'01a2c2b3-3e41-77ae-9513-e76862c37d61',NULL,NULL,'product:1','cancelled',0,16,'2026-12-29 16:47:36.513824',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.526076',0,'2026-12-29 16:47:36.513824','2026-12-29 16:47:36.526076',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(27,'features','events','price','','200',NULL,'01a2c2b3-3e43-70eb-8629-24819c911de2','v2',0,'product:1','rejected',0,16,'2026-12-29 16:47:36.513824',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.539483',0,'2026-12-29 16:47:36.518955','2026-12-29 16:47:36.539483',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(28,'features','events','price','','300',NULL,'01a2c2b3-3e50-74af-bb50-b8b0f2344bc6','v3',0,'product:1','pending',0,16,'2026-12-29 16:47:36.513824',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-29 16:47:36.531918','2026-12-29 16:47:36.531918',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'product:1');
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_handlers` VALUES
('invoices','2026-12-29 16:47:36.446753','2026-12-29 16:47:36.483167');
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
('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2026-12-29 16:47:36.366386',NULL,NULL,NULL,NULL),
('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2026-12-29 16:47:36.365868',NULL,NULL,NULL,NULL),
('sms','',NULL,'','rate_limited','2026-12-29 16:48:38.118630',0,0,'FxTNC-mRMO862Ud1','2026-12-29 16:47:36.428100',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint(20) NOT NULL,
  `topic` varchar(255) NOT NULL,
  `sent` bigint(20) NOT NULL,
  `failed` bigint(20) NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin ROW_FORMAT=DYNAMIC;
INSERT INTO `outbox_minutes` VALUES
(29976047,'calls',0,3),
(29976047,'email',1,3),
(29976047,'events',0,3),
(29976047,'invoices',0,2),
(29976047,'orders',0,1),
(29976047,'sms',0,1);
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
('billing','message 1','2026-12-29 16:47:36.437756','');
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
('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2026-12-29 16:47:36.454571','2026-12-29 16:47:36.454571','2026-12-29 17:02:36.454571'),
('worker','39b47289727bc04c','[\"push\"]','','scheduled','2026-12-29 16:47:36.544796','2026-12-29 16:47:36.544796','2026-12-29 17:02:36.544796'),
('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2026-12-29 16:47:36.495770','2026-12-29 16:47:36.495770','2026-12-29 17:02:36.495770'),
('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2026-12-29 16:47:36.383626','2026-12-29 16:47:36.383626','2026-12-29 17:02:36.383626');
