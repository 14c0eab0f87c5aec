# Cases for "promtool test rules". Each expects the alerts that fire at a time, and no others.
rule_files: [../../../oteloutbox/prometheus/outbox.rules.yml]
evaluation_interval: 1m
tests:
  - name: a total outage in a small shop, four attempts a minute
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="sms"}', values: 0x180}
      - {series: 'outbox_oldest_failing_age_seconds{outbox_table="outbox", messaging_destination_name="sms"}', values: 0+60x180}
      - {series: 'outbox_topic_held{outbox_table="outbox", messaging_destination_name="sms", outbox_hold="paused"}', values: 0x180}
      - {series: 'messaging_process_duration_seconds_count{outbox_table="outbox", messaging_destination_name="sms"}', values: 100x180}
      - {series: 'messaging_process_duration_seconds_count{outbox_table="outbox", messaging_destination_name="sms", error_type="network"}', values: 0+4x180}
    promql_expr_test: &firing
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 17m, exp_samples: [{labels: '{alertname="OutboxFailing"}', value: 1}]}
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3h, exp_samples: [{labels: '{alertname="OutboxFailing"}', value: 1}]}

  - name: the same at night, when no attempt is due for hours
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="sms"}', values: 0x180}
      - {series: 'outbox_oldest_failing_age_seconds{outbox_table="outbox", messaging_destination_name="sms"}', values: 0+60x180}
      - {series: 'messaging_process_duration_seconds_count{outbox_table="outbox", messaging_destination_name="sms"}', values: 100x180}
      - {series: 'messaging_process_duration_seconds_count{outbox_table="outbox", messaging_destination_name="sms", error_type="network"}', values: 7x180}
    promql_expr_test: *firing

  - name: one address that refuses for hours, while the others accept
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0x180}
      - {series: 'outbox_oldest_failing_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0+60x180}
      - {series: 'messaging_process_duration_seconds_count{outbox_table="outbox", messaging_destination_name="email"}', values: 0+1x180}
    promql_expr_test: &silent
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 17m, exp_samples: []}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 3h, exp_samples: []}

  - name: the only processor is dead, and the web process reports the backlog
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="sms"}', values: 0+60x10}
      - {series: 'outbox_topic_unserved{outbox_table="outbox", messaging_destination_name="sms"}', values: 0 1x9}
    promql_expr_test:
      - {expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{alertname="OutboxUnserved", severity="critical"}', value: 1}]}

  - name: one bounce
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0x180}
      - {series: 'outbox_messages{outbox_table="outbox", messaging_destination_name="email", outbox_state="rejected"}', values: 0x5 1x180}
    promql_expr_test: *silent

  - name: a paused topic whose messages had failed before
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0+60x50}
      - {series: 'outbox_oldest_failing_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0+60x50}
      - {series: 'outbox_topic_held{outbox_table="outbox", messaging_destination_name="email", outbox_hold="paused"}', values: 1x50}
    promql_expr_test:
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 50m, exp_samples: []}

  - name: one message without attempts left; the alert ends after an hour
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0x180}
      - {series: 'outbox_messages{outbox_table="outbox", messaging_destination_name="email", outbox_state="failed"}', values: 3x5 4x180}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{alertname="OutboxDead"}', value: 1}]}
      - {expr: 'ALERTS{alertstate="firing"}', eval_time: 70m, exp_samples: []}

  - name: one blocked key
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="orders"}', values: 0x180}
      - {series: 'outbox_messages{outbox_table="outbox", messaging_destination_name="orders", outbox_state="blocked"}', values: 5x180}
      - {series: 'outbox_messages{outbox_table="outbox", messaging_destination_name="orders", outbox_state="due"}', values: 0x180}
      - {series: 'outbox_keys_blocked{outbox_table="outbox", messaging_destination_name="orders"}', values: 1x180}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 3h, exp_samples: [{labels: '{alertname="OutboxBlocked"}', value: 1}]}

  - name: nobody serves a topic
    interval: 1m
    input_series:
      - {series: 'outbox_oldest_due_age_seconds{outbox_table="outbox", messaging_destination_name="email"}', values: 0+60x30}
      - {series: 'outbox_messages{outbox_table="outbox", messaging_destination_name="email", outbox_state="due"}', values: 1x30}
    promql_expr_test:
      - {expr: 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{alertname="OutboxLate"}', value: 1}, {labels: '{alertname="OutboxIdle"}', value: 1}]}
