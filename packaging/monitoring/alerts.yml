# Prometheus alert rules for one Rowbell installation. Scrape the --admin-listen address of every process.
# Each alert has a section in docs/runbook.md (in the package: /usr/share/doc/rowbell/docs).
# The metrics rowbell_own_* leave out the trouble that is for customers to mend. Where one is absent, as with a
# dispatcher of an earlier release, `or` falls back on the total.
groups:
  - name: rowbell
    rules:
      - alert: RowbellNoRelay
        expr: absent(rowbell_fanout_passes_total)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No relay is running."
          runbook: docs/runbook.md#rowbellnorelay

      - alert: RowbellNoDispatcher
        expr: absent(rowbell_leases_lost_total)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "No dispatcher is running."
          runbook: docs/runbook.md#rowbellnodispatcher

      - alert: RowbellNoGateway
        expr: absent(rowbell_stream_gap_fills_total) and on () count(count_over_time(rowbell_stream_gap_fills_total[1d]))
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Every gateway is gone."
          runbook: docs/runbook.md#rowbellnogateway

      - alert: RowbellDatabaseDisconnected
        expr: rowbell_database_connected == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost its database."
          runbook: docs/runbook.md#rowbelldatabasedisconnected

      - alert: RowbellShardsUnowned
        expr: sum by (lane) (rowbell_shards_owned) < 64
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Some {{ $labels.lane }} subscriptions have no dispatcher."
          runbook: docs/runbook.md#rowbellshardsunowned

      - alert: RowbellManyCustomersFailing
        expr: max(rowbell_customers_outage) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "Many customers fail together, so the cause is probably on your side."
          runbook: docs/runbook.md#rowbellmanycustomersfailing

      - alert: RowbellBacklogOld
        expr: |
          (max by (lane) (rowbell_own_oldest_due_age_seconds)
            or max by (lane) (rowbell_oldest_due_age_seconds)) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The oldest due work in {{ $labels.lane }} is {{ $value | humanizeDuration }} old."
          runbook: docs/runbook.md#rowbellbacklogold

      - alert: RowbellTimersOverdue
        expr: max(rowbell_timers_overdue_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A timer has been due for {{ $value | humanizeDuration }}."
          runbook: docs/runbook.md#rowbelltimersoverdue

      - alert: RowbellTimersFailing
        expr: max(rowbell_timers_failing) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} timers or schedules cannot fire."
          runbook: docs/runbook.md#rowbelltimersfailing

      - alert: RowbellSubscriptionFailing
        expr: |
          (max by (lane) (rowbell_own_subscriptions_unhealthy{health="failing"})
            or max by (lane) (rowbell_subscriptions_unhealthy{health="failing"})) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} {{ $labels.lane }} subscriptions are failing."
          runbook: docs/runbook.md#rowbellsubscriptionfailing

      - alert: RowbellSubscriptionDisabled
        expr: |
          (max by (lane) (rowbell_own_subscriptions_unhealthy{health="disabled"})
            or max by (lane) (rowbell_subscriptions_unhealthy{health="disabled"})) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} {{ $labels.lane }} subscriptions are disabled."
          runbook: docs/runbook.md#rowbellsubscriptiondisabled

      - alert: RowbellJobsPoisoned
        expr: |
          (max by (lane) (rowbell_own_backlog_jobs{state="poisoned"})
            or max by (lane) (rowbell_backlog_jobs{state="poisoned"})) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} {{ $labels.lane }} jobs wait for an operator."
          runbook: docs/runbook.md#rowbelljobspoisoned

      - alert: RowbellEventsPoisoned
        expr: max(rowbell_backlog_events{state="poisoned"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} events wait for an operator."
          runbook: docs/runbook.md#rowbelleventspoisoned

      - alert: RowbellOldEventsKept
        expr: max by (subscription) (rowbell_beyond_retention_seconds) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.subscription }} keeps events {{ $value | humanizeDuration }} beyond the retention."
          runbook: docs/runbook.md#rowbelloldeventskept

      - alert: RowbellManyRedeliveries
        expr: |
          (sum by (lane) (rate(rowbell_own_attempts_total{class!~"delivered|aborted"}[15m]))
              / sum by (lane) (rate(rowbell_own_attempts_total[15m]))
            or sum by (lane) (rate(rowbell_attempts_total{class!~"delivered|aborted"}[15m]))
              / sum by (lane) (rate(rowbell_attempts_total[15m]))) > 0.2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of {{ $labels.lane }} attempts must be repeated."
          runbook: docs/runbook.md#rowbellmanyredeliveries

      - alert: RowbellRedisDisconnected
        expr: count(rowbell_redis_connected == 0)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} processes cannot reach Redis."
          runbook: docs/runbook.md#rowbellredisdisconnected

      - alert: RowbellClockWrong
        expr: abs(rowbell_clock_offset_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} differs from that of the database."
          runbook: docs/runbook.md#rowbellclockwrong

      - alert: RowbellHousekeepingFailing
        expr: max by (chore) (rowbell_housekeeping_failing_since) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The chore {{ $labels.chore }} is failing."
          runbook: docs/runbook.md#rowbellhousekeepingfailing

      - alert: RowbellNoBacklogGauges
        expr: absent(rowbell_backlog_events) and on () count(rowbell_leases_lost_total)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "No dispatcher measures the backlog."
          runbook: docs/runbook.md#rowbellnobackloggauges

      - alert: RowbellLongTransaction
        expr: max(rowbell_oldest_transaction_age_seconds) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A transaction has been open for {{ $value | humanizeDuration }}."
          runbook: docs/runbook.md#rowbelllongtransaction

      - alert: RowbellInactiveReplicationSlot
        expr: max(rowbell_inactive_slot_wal_bytes) > 2 ^ 30
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "An inactive replication slot holds {{ $value | humanize1024 }}B of WAL."
          runbook: docs/runbook.md#rowbellinactivereplicationslot
