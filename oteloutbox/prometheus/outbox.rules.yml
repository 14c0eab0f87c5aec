# Alerts for the metrics of oteloutbox. They expect metric names with underscores and suffixes,
# which the OTLP receiver of Prometheus creates by default. docs/telemetry.md describes the settings
# of exporters.
groups:
  - name: outbox
    rules:
      - alert: OutboxLate
        expr: |
          max by (outbox_table, messaging_destination_name) (outbox_oldest_due_age_seconds) > 300
          unless
          max by (outbox_table, messaging_destination_name) (outbox_topic_held) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.messaging_destination_name }} wait for {{ $value | humanizeDuration }}"
          description: Check that a processor with a transport for the topic is running, and that its provider works.

      - alert: OutboxIdle
        expr: |
          max by (outbox_table, messaging_destination_name) (outbox_messages{outbox_state="due"}) > 0
          unless
          sum by (outbox_table, messaging_destination_name) (rate(messaging_process_duration_seconds_count[10m])) > 0
          unless
          max by (outbox_table, messaging_destination_name) (outbox_topic_held) > 0
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: "Messages of {{ $labels.messaging_destination_name }} are due, but no delivery is attempted"
          description: No processor has a transport for the topic, or none can reach the database.

      - alert: OutboxHeld
        expr: max by (outbox_table, messaging_destination_name, outbox_hold) (outbox_topic_held) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.messaging_destination_name }} has been held for an hour: {{ $labels.outbox_hold }}"
          description: Resume the topic if it was paused. Otherwise the provider refuses messages. Check the categories of the failures.

      - alert: OutboxBreakerOpen
        expr: max by (outbox_table, messaging_destination_name) (outbox_topic_held{outbox_hold=~"breaker_open|refused"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The provider of {{ $labels.messaging_destination_name }} fails, and its messages wait"
          description: The outbox tries the provider with one message at a time. Delivery resumes when the provider accepts one.

      - alert: OutboxFailing
        expr: |
          max by (outbox_table, messaging_destination_name) (outbox_oldest_failing_age_seconds) > 900
          unless
          max by (outbox_table, messaging_destination_name) (outbox_topic_held) > 0
          unless
          sum by (outbox_table, messaging_destination_name) (increase(messaging_process_duration_seconds_count{error_type=""}[30m]))
          > 0.5 * sum by (outbox_table, messaging_destination_name) (increase(messaging_process_duration_seconds_count[30m]))
        labels: {severity: critical}
        annotations:
          summary: "A message of {{ $labels.messaging_destination_name }} has failed for {{ $value | humanizeDuration }}, and most others fail, too"
          description: The provider refuses the messages, which wait for their next attempts. "outbox failures" shows the cause.

      - alert: OutboxDead
        expr: |
          max by (outbox_table, messaging_destination_name) (outbox_messages{outbox_state="failed"})
          - min by (outbox_table, messaging_destination_name) (min_over_time(outbox_messages{outbox_state="failed"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages of {{ $labels.messaging_destination_name }} have failed in the last hour"
          description: They have no attempts left. Group them by cause with "outbox failures", fix the cause, then redrive them.

      - alert: OutboxBlocked
        expr: max by (outbox_table, messaging_destination_name) (outbox_keys_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} ordering keys of {{ $labels.messaging_destination_name }} wait for a dead message"
          description: Later messages of these keys are not sent. List the dead ones with "outbox list --blocking", then redrive or cancel them.

      - alert: OutboxLost
        expr: sum by (outbox_table) (increase(outbox_processor_records_total{outbox_outcome="lost"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Leases of {{ $labels.outbox_table }} ended before the outcome was written"
          description: The messages may have been delivered twice. Check for stalls and outages, or raise Lease.

      - alert: OutboxDatabase
        expr: sum by (outbox_table) (increase(outbox_processor_errors_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The database refuses statements of the processors of {{ $labels.outbox_table }}"
          description: The log of the processors shows the error code.

      - alert: OutboxUnserved
        expr: max by (outbox_table, messaging_destination_name) (outbox_topic_unserved) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No processor has served {{ $labels.messaging_destination_name }} for minutes"
          description: Messages wait, and no processor of the topic is alive. "outbox workers" shows when each was last seen.

      - alert: OutboxBlind
        expr: absent(outbox_oldest_due_age_seconds)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: No process reports the backlog of the outbox
          description: No process that called Backlog is running, or none can reach the database. Alerts about the backlog cannot fire.
