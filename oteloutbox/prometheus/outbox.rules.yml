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
          summary: "Messages on {{ $labels.messaging_destination_name }} have been waiting for {{ $value | humanizeDuration }}"
          description: Check that a processor with a transport for the topic is running, and that its provider is working.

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
          summary: "Messages on {{ $labels.messaging_destination_name }} are due, but no delivery is attempted"
          description: No processor has a transport for the topic, or none can reach the database.

      - alert: OutboxHeld
        expr: max by (outbox_table, messaging_destination_name, outbox_hold) (outbox_topic_held) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.messaging_destination_name }} has been held for an hour: {{ $labels.outbox_hold }}"
          description: Resume the topic if it was paused. Otherwise the provider is throttling or failing. Check the failure categories.

      - alert: OutboxBreakerOpen
        expr: max by (outbox_table, messaging_destination_name) (outbox_topic_held{outbox_hold=~"breaker_open|refused"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The provider for {{ $labels.messaging_destination_name }} is failing, and its messages are waiting"
          description: The outbox probes the provider with one message at a time. Delivery resumes when the provider accepts one.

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
          summary: "A message on {{ $labels.messaging_destination_name }} has been failing for {{ $value | humanizeDuration }}, and most others are failing too"
          description: The provider is failing, and the messages are waiting for a retry. "outbox failures" shows the cause.

      - alert: OutboxDead
        expr: |
          max by (outbox_table, messaging_destination_name) (outbox_messages{outbox_state="failed"})
          - min by (outbox_table, messaging_destination_name) (min_over_time(outbox_messages{outbox_state="failed"}[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} messages on {{ $labels.messaging_destination_name }} have failed in the last hour"
          description: They have no attempts left. Group them by cause with "outbox failures", fix the cause, then redrive them.

      - alert: OutboxBlocked
        expr: max by (outbox_table, messaging_destination_name) (outbox_keys_blocked) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} ordering keys on {{ $labels.messaging_destination_name }} are blocked by a dead message"
          description: Later messages with these keys are not sent. List the dead ones with "outbox list --blocking", then redrive or cancel them.

      - alert: OutboxLost
        expr: sum by (outbox_table) (increase(outbox_processor_records_total{outbox_outcome="lost"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "Leases on {{ $labels.outbox_table }} expired before the outcome was written"
          description: The messages may have been delivered twice. Check for stalls and outages, or raise Lease.

      - alert: OutboxDatabase
        expr: sum by (outbox_table) (increase(outbox_processor_errors_total[5m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Processors of {{ $labels.outbox_table }} are getting database errors"
          description: The processors' logs show the error code.

      - alert: OutboxUnserved
        expr: max by (outbox_table, messaging_destination_name) (outbox_topic_unserved) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No processor has served {{ $labels.messaging_destination_name }} for minutes"
          description: Messages are waiting, and no processor for the topic is alive. "outbox workers" shows when each was last seen.

      - alert: OutboxBlind
        expr: absent(outbox_oldest_due_age_seconds)
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: No process is reporting the outbox backlog
          description: No process that called Backlog is running, or none can reach the database. Alerts about the backlog cannot fire.
