# The rule of a recipe that applications have copied from version 0.10; see countUndelivered.
groups:
  - name: outbox-reports
    rules:
      - alert: OutboxUndelivered
        expr: |
          sum by (messaging_destination_name) (increase(outbox_undelivered_total[15m])) >= 5
          unless
          sum by (messaging_destination_name) (increase(outbox_undelivered_total[15m]))
          <= 0.5 * sum by (messaging_destination_name) (
            max by (outbox_table, messaging_destination_name) (
              outbox_recent_attempts{outbox_outcome="sent"}
            )
          )
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Most messages on {{ $labels.messaging_destination_name }} do not arrive"
