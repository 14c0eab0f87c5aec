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
) ENGINE=InnoDB AUTO_INCREMENT=29 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox` VALUES
(1,'acme','email','sent','','null',NULL,'01a2bb73-dd5b-7910-95f6-3200e760e0bf','order:1',0,NULL,'sent',1,16,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'sent',NULL,NULL,'delivered','250','2026-12-28 07:01:03.136088','2026-12-28 07:01:03.037838',NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.037838',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(2,'acme','email','retrying','','null',NULL,'01a2bb73-dd5b-791f-ada4-fe1b74a784b4','order:2',0,NULL,'pending',1,16,'2026-12-28 07:01:27.783514',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.070979Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.070979',NULL,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL),
(3,'','email','rejected','','null',NULL,'01a2bb73-dd5b-7928-a8c0-0978b22f9cb3',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.070979Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.070979',NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.070979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(4,'','email','failed','','null',NULL,'01a2bb73-dd5b-792e-a4ab-c14ae07cd8d6',NULL,NULL,NULL,'failed',1,1,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,'network','503',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.070979Z\", \"attempt\": 1, \"status\": \"failed\", \"category\": \"network\", \"code\": \"503\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.070979',NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.070979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(5,'','email','cancelled','','null',NULL,'01a2bb73-dd5b-7933-b252-1570b897a315',NULL,NULL,NULL,'cancelled',0,16,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.707636',0,'2026-12-28 07:01:02.465979','2026-12-28 07:01:02.707636',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(6,'','email','scheduled','','null',NULL,'01a2bb73-dd5b-795a-a48b-e109e4613e30',NULL,NULL,NULL,'pending',0,16,'2099-01-01 00:00:00.000000',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(7,'blue','email','paused tenant','','null',NULL,'01a2bb73-dd5b-7960-b656-0b2b666db7cf',NULL,NULL,NULL,'pending',0,16,'2026-12-28 08:01:02.879355',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:02.465979','2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(8,'','news','paused topic','','null',NULL,'01a2bb73-dd5b-7967-a3fb-e11ca0fe0236',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(9,'','sms','limited','','null',NULL,'01a2bb73-dd5b-796d-9ad1-15cda0925da4',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:02:06.276944',NULL,NULL,NULL,NULL,'rate_limited',NULL,NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.070979Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"rate_limited\", \"code\": null, \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.070979',NULL,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL),
(10,'','orders','blocking','','null',NULL,'01a2bb73-dd5b-7973-aff7-d6afa9bdba34',NULL,NULL,'order:1','rejected',1,16,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.070979Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.070979',1,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.070979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(11,'','orders','blocked','','null',NULL,'01a2bb73-dd5b-7979-9846-4a1e26fb784e',NULL,NULL,'order:1','pending',0,16,'2026-12-28 07:01:02.465979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:02.465979','2026-12-28 07:01:03.070979',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:1'),
(12,'','email','pending','ann@example.com','{\"amount\": 12345678901234567890.10, \"name\": \"Zoë 🚚\"}','{\"traceparent\":\"00-1\"}','01a2bb73-e030-7a49-b853-99158b295ad3',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.154013','2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(13,'','email','expired','','null',NULL,'01a2bb73-e030-7a78-984e-01108aeff031',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:03.154013','2026-12-28 07:02:03.152460',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.154013','2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(14,'','orders','first','','null',NULL,'01a2bb73-e030-7a7f-8f20-c9c22cab8e9b',NULL,NULL,'order:2','pending',0,16,'2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.154013','2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(15,'','orders','second','','null',NULL,'01a2bb73-e030-7a86-9ada-ab0fbf6ec2aa',NULL,NULL,'order:2','pending',0,16,'2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.154013','2026-12-28 07:01:03.154013',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'order:2'),
(16,'','push','leased','','null',NULL,'01a2bb73-e030-7a8e-b671-b65fe079a636',NULL,NULL,NULL,'processing',1,16,'2026-12-28 07:01:03.154013',NULL,'1PY0vIgjUzBXid0U','worker','2026-12-28 07:03:04.104194',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.154013','2026-12-28 07:01:04.104194',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(17,'features','events','routed','https://a.invalid','null','{\"outbox-key-seed\":\"OD74IU65O5NLIX6X4UJEESOWDE\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#97a0fd8e50df96e6',0,'customer:7#246ebaed59d48c95','pending',1,16,'2026-12-28 07:01:31.310324',NULL,NULL,NULL,NULL,'network','036f6546-8dbf-53f8-b943-5aad9d92',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.548023Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"036f6546-8dbf-53f8-b943-5aad9d92\", \"owner\": \"worker\"}]','2026-12-28 07:01:03.388012',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.548023',NULL,'2026-12-28 07:01:03.176907',NULL,NULL,NULL,NULL,NULL,'customer:7#246ebaed59d48c95'),
(18,'features','events','routed','https://b.invalid','null','{\"outbox-key-seed\":\"33K6XXKQ6EC6CVVQEZAXA445UZ\"}','8a59f4f5-d4a5-4f9f-8351-000000000001','8a59f4f5-d4a5-4f9f-8351-000000000001#0cb8eb339187ee40',0,'customer:7#00d82f3bc9c7f274','pending',1,16,'2026-12-28 07:01:36.355437',NULL,NULL,NULL,NULL,'network','07b255e7-2071-5732-a88c-7faf5b6f',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.548023Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"07b255e7-2071-5732-a88c-7faf5b6f\", \"owner\": \"worker\"}]','2026-12-28 07:01:03.388012',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.548023',NULL,'2026-12-28 07:01:03.176907',NULL,NULL,NULL,NULL,NULL,'customer:7#00d82f3bc9c7f274'),
(19,'features','events','chosen','','null','{\"outbox-key-seed\":\"B4QCVWXWAX5C6XUHJFGOIXVJKP\"}','8a59f4f5-d4a5-4f9f-8351-000000000002','8a59f4f5-d4a5-4f9f-8351-000000000002',0,NULL,'pending',1,16,'2026-12-28 07:01:28.018146',NULL,NULL,NULL,NULL,'network','f0b35317-5669-5189-8439-22dc2d0c',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.548023Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"f0b35317-5669-5189-8439-22dc2d0c\", \"owner\": \"worker\"}]','2026-12-28 07:01:03.313931',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.548023',NULL,'2026-12-28 07:01:03.176907',NULL,NULL,NULL,NULL,NULL,NULL),
(20,'features','calls','in the call','','null',NULL,'01a2bb73-e03d-7814-99a4-465639bbef57',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:37.419346',NULL,NULL,NULL,NULL,'network','ae8129af29eb3747421bf87fe554fc30',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.579844Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"ae8129af29eb3747421bf87fe554fc30\", \"owner\": \"worker\"}]','2026-12-28 07:01:03.489739',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.579844',NULL,'2026-12-28 07:01:03.176907',NULL,NULL,'20x3',NULL,NULL,NULL),
(21,'features','calls','in the call','','null',NULL,'01a2bb73-e03d-7819-abff-5371d1c894da',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:37.419346',NULL,NULL,NULL,NULL,'network','ae8129af29eb3747421bf87fe554fc30',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.579844Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"ae8129af29eb3747421bf87fe554fc30\", \"owner\": \"worker\"}]','2026-12-28 07:01:03.489739',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.579844',NULL,'2026-12-28 07:01:03.176907',NULL,NULL,'20x3',NULL,NULL,NULL),
(22,'features','calls','in the call','','null',NULL,'01a2bb73-e03d-781e-8877-dd60f0ac31af',NULL,NULL,NULL,'pending',1,16,'2026-12-28 07:01:37.419346',NULL,NULL,NULL,NULL,'network','ae8129af29eb3747421bf87fe554fc30',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.579844Z\", \"attempt\": 1, \"status\": \"pending\", \"category\": \"network\", \"code\": \"ae8129af29eb3747421bf87fe554fc30\", \"owner\": \"worker\"}]','2026-12-28 07:01:03.489739',NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.579844',NULL,'2026-12-28 07:01:03.176907',NULL,NULL,'20x3',NULL,NULL,NULL),
(23,'features','invoices','handled','','null',NULL,'01a2bb73-e03d-7821-8459-b6c74dc493a8',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:03.176907',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.507736Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.507736',NULL,'2026-12-28 07:01:03.176907','2026-12-28 07:01:03.507736',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.507736',NULL,NULL),
(24,'features','invoices','unhandled','','null',NULL,'01a2bb73-e292-7920-bc66-eef06ccb0864',NULL,NULL,NULL,'rejected',1,16,'2026-12-28 07:01:03.763015',NULL,NULL,NULL,NULL,'number','no_such_user',NULL,NULL,'[{\"at\": \"2026-12-28T07:01:03.883795Z\", \"attempt\": 1, \"status\": \"rejected\", \"category\": \"number\", \"code\": \"no_such_user\", \"owner\": \"worker\"}]',NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.883795',NULL,'2026-12-28 07:01:03.763015','2026-12-28 07:01:03.883795',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(25,'features','events','binary','','[\"outbox.Bytes:c41f7be2\",\"application/avro\",\"AP8=\"]',NULL,'01a2bb73-e33b-7b27-b40b-7d8a2587d06e',NULL,NULL,NULL,'pending',0,16,'2026-12-28 07:01:03.932189',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.932189','2026-12-28 07:01:03.932189',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(26,'features','events','price','','100',NULL,'01a2bb73-e342-7b31-a8c5-dbdb205bbaf1',NULL,NULL,'product:1','cancelled',0,16,'2026-12-28 07:01:03.939130',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:03.989293',0,'2026-12-28 07:01:03.939130','2026-12-28 07:01:03.989293',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(27,'features','events','price','','200',NULL,'01a2bb73-e359-7263-9c38-97980893a470','v2',0,'product:1','rejected',0,16,'2026-12-28 07:01:03.939130',NULL,NULL,NULL,NULL,'suppressed','replaced',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:04.025920',0,'2026-12-28 07:01:03.974376','2026-12-28 07:01:04.025920',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL),
(28,'features','events','price','','300',NULL,'01a2bb73-e379-7804-870b-4b2206b5a698','v3',0,'product:1','pending',0,16,'2026-12-28 07:01:03.939130',NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,NULL,'2026-12-28 07:01:04.002715','2026-12-28 07:01:04.002715',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'product:1');
CREATE TABLE `outbox_handlers` (
  `topic` varchar(255) NOT NULL,
  `handled_until` datetime(6) NOT NULL,
  `seen_at` datetime(6) NOT NULL,
  PRIMARY KEY (`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox_handlers` VALUES
('invoices','2026-12-28 07:01:03.213803','2026-12-28 07:01:03.664819');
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
('email','blue','9999-12-31 00:00:00.000000','by Bob','',NULL,0,0,'','2026-12-28 07:01:02.376034',NULL,NULL,NULL,NULL),
('news','','9999-12-31 00:00:00.000000','by Ann','',NULL,0,0,'','2026-12-28 07:01:02.368445',NULL,NULL,NULL,NULL),
('sms','',NULL,'','rate_limited','2026-12-28 07:02:06.936892',0,0,'zFLnD3GHjKLU4CFH','2026-12-28 07:01:03.098423',NULL,NULL,NULL,NULL);
CREATE TABLE `outbox_minutes` (
  `minute` bigint(20) NOT NULL,
  `topic` varchar(255) NOT NULL,
  `sent` bigint(20) NOT NULL,
  `failed` bigint(20) NOT NULL,
  PRIMARY KEY (`minute`,`topic`)
) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_nopad_bin;
INSERT INTO `outbox_minutes` VALUES
(29974021,'calls',0,3),
(29974021,'email',1,3),
(29974021,'events',0,3),
(29974021,'invoices',0,2),
(29974021,'orders',0,1),
(29974021,'sms',0,1);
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
('billing','message 1','2026-12-28 07:01:03.151843','');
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
('worker','2d3e127bb33fa508','[\"calls\",\"events\",\"invoices\"]','','scheduled','2026-12-28 07:01:03.260046','2026-12-28 07:01:03.260046','2026-12-28 07:16:03.260046'),
('worker','39b47289727bc04c','[\"push\"]','','scheduled','2026-12-28 07:01:04.060750','2026-12-28 07:01:04.060750','2026-12-28 07:16:04.060750'),
('worker','4d1d71de08af423f','[\"invoices\"]','','scheduled','2026-12-28 07:01:03.780416','2026-12-28 07:01:03.780416','2026-12-28 07:16:03.780416'),
('worker','87a60013571b39dd','[\"email\",\"news\",\"orders\",\"push\",\"sms\"]','','scheduled','2026-12-28 07:01:02.785878','2026-12-28 07:01:02.785878','2026-12-28 07:16:02.785878');
