# Prometheus alert rules for any number of Rowbell installations. Scrape the --admin-listen address of every process.
# Each alert has a section in docs/operations/runbook.md (in the package: /usr/share/doc/rowbell/docs).
#
# Each process names its installation in rowbell_installation_info, and the rules join that label to its other metrics.
# The label is "unknown" until the process has reached its database.
#
# The metrics rowbell_own_* leave out the trouble that is for customers to mend.
groups:
  - name: rowbell
    rules:
      # 1 for each process, with its installation. topk keeps the joins valid if two targets have the same labels.
      - record: rowbell:target
        expr: |
          topk by (job, instance, namespace) (1,
            group by (job, instance, namespace, installation) (rowbell_installation_info))

      # The same with its program. Each program exports one of these metrics from its start.
      - record: rowbell:process
        expr: rowbell:target and on (job, instance, namespace) rowbell_fanout_passes_total
        labels: {program: relay}
      - record: rowbell:process
        expr: rowbell:target and on (job, instance, namespace) rowbell_leases_lost_total
        labels: {program: dispatcher}
      - record: rowbell:process
        expr: rowbell:target and on (job, instance, namespace) rowbell_stream_gap_fills_total
        labels: {program: gateway}
      - record: rowbell:process
        expr: rowbell:target and on (job, instance, namespace) rowbell_portal_open_requests
        labels: {program: portal}

      # The programs that each installation has run within a day. A target that now has another installation is
      # forgotten.
      - record: rowbell:seen
        expr: |
          group by (installation, program) (
            max_over_time(rowbell:process{installation!="unknown"}[1d])
              unless ignoring (installation) rowbell:process{installation!="unknown"}
            or rowbell:process{installation!="unknown"})

      # The programs that each installation lacks. It always needs a relay and a dispatcher.
      - record: rowbell:missing
        expr: |
          (rowbell:seen
            or label_replace(group by (installation) (rowbell:seen), "program", "relay", "", "")
            or label_replace(group by (installation) (rowbell:seen), "program", "dispatcher", "", ""))
          unless on (installation, program) rowbell:process

      - record: rowbell:shards
        expr: |
          sum by (installation, lane) (rowbell_shards_owned
            * on (job, instance, namespace) group_left (installation) rowbell:target{installation!="unknown"})

      # The last line covers a Prometheus that has seen no named installation.
      - alert: RowbellNoRelay
        expr: |
          group by (installation) (rowbell:missing{program="relay"})
          or on () absent(rowbell_fanout_passes_total)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.installation }}{{ . }}: {{ end }}No relay is running."
          runbook: docs/operations/runbook.md#rowbellnorelay

      - alert: RowbellNoDispatcher
        expr: |
          group by (installation) (rowbell:missing{program="dispatcher"})
          or on () absent(rowbell_leases_lost_total)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ with $labels.installation }}{{ . }}: {{ end }}No dispatcher is running."
          runbook: docs/operations/runbook.md#rowbellnodispatcher

      # A stream that is switched off needs no gateway.
      - alert: RowbellNoGateway
        expr: |
          group by (installation) (rowbell:missing{program="gateway"})
            unless on (installation) ((rowbell_stream_off == 1)
              * on (job, instance, namespace) group_left (installation) rowbell:target)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.installation }}: Every gateway is gone."
          runbook: docs/operations/runbook.md#rowbellnogateway

      - alert: RowbellBrowsersTurnedAway
        expr: |
          count by (installation) ((rowbell_auth_failing_seconds > 0)
            * on (job, instance, namespace) group_left (installation) rowbell:target)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: >-
            {{ $labels.installation }}:
            {{ $value }} gateways admit nobody, because the callout or the JWK Set fails.
          runbook: docs/operations/runbook.md#rowbellbrowsersturnedaway

      - alert: RowbellNoPortal
        expr: |
          group by (installation) (rowbell:missing{program="portal"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.installation }}: Every portal is gone."
          runbook: docs/operations/runbook.md#rowbellnoportal

      - alert: RowbellDatabaseDisconnected
        expr: |
          (rowbell_database_connected == 0 or rowbell_portal_database_connections == 0)
            * on (job, instance, namespace) group_left (installation) rowbell:target
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.installation }}: {{ $labels.instance }} has lost its database."
          runbook: docs/operations/runbook.md#rowbelldatabasedisconnected

      - alert: RowbellNotWorking
        expr: |
          (rowbell_working == 0 unless (rowbell_database_connected == 0 or rowbell_portal_database_connections == 0))
            * on (job, instance, namespace) group_left (installation) rowbell:target
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.installation }}: {{ $labels.instance }} runs, but cannot work."
          runbook: docs/operations/runbook.md#rowbellnotworking

      - alert: RowbellFailover
        expr: |
          time() - max by (installation, loss) ((rowbell_failover_timestamp_seconds{loss!="none"} > 0)
            * on (job, instance, namespace) group_left (installation) rowbell:target) < 3600
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.installation }}:
            The database has failed over, with a {{ $labels.loss }} loss of commits that receivers have events of.
          runbook: docs/operations/runbook.md#rowbellfailover

      - alert: RowbellShardsUnowned
        expr: |
          rowbell:shards < 64
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.installation }}: Some {{ $labels.lane }} subscriptions have no dispatcher."
          runbook: docs/operations/runbook.md#rowbellshardsunowned

      - alert: RowbellManyCustomersFailing
        expr: |
          max by (installation) (rowbell_customers_outage
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.installation }}: Many customers fail together, so the cause is probably on your side."
          runbook: docs/operations/runbook.md#rowbellmanycustomersfailing

      # The outbox belongs to no customer, so only the total has that lane.
      - alert: RowbellBacklogOld
        expr: |
          max by (installation, lane) (
            (rowbell_own_oldest_due_age_seconds or rowbell_oldest_due_age_seconds{lane="outbox"})
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.installation }}:
            The oldest due work in {{ $labels.lane }} is {{ $value | humanizeDuration }} old.
          runbook: docs/operations/runbook.md#rowbellbacklogold

      # `for` is longer than the range, so that one late burst does not fire it.
      - alert: RowbellDeliveriesLate
        expr: |
          histogram_quantile(0.9, sum by (installation, lane, le) (rate(rowbell_own_delivery_delay_seconds_bucket[10m])
            * on (job, instance, namespace) group_left (installation) rowbell:target)) > 60
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.installation }}:
            A tenth of the deliveries in {{ $labels.lane }} come over {{ $value | humanizeDuration }} after the write.
          runbook: docs/operations/runbook.md#rowbelldeliverieslate

      - alert: RowbellTimersOverdue
        expr: |
          max by (installation) (rowbell_timers_overdue_seconds
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: A timer has been due for {{ $value | humanizeDuration }}."
          runbook: docs/operations/runbook.md#rowbelltimersoverdue

      - alert: RowbellTimersFailing
        expr: |
          max by (installation) (rowbell_timers_failing
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: {{ $value }} timers or schedules cannot fire."
          runbook: docs/operations/runbook.md#rowbelltimersfailing

      - alert: RowbellSubscriptionFailing
        expr: |
          max by (installation, lane) (rowbell_own_subscriptions_unhealthy{health="failing"}
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: {{ $value }} {{ $labels.lane }} subscriptions are failing."
          runbook: docs/operations/runbook.md#rowbellsubscriptionfailing

      - alert: RowbellSubscriptionDisabled
        expr: |
          max by (installation, lane) (rowbell_own_subscriptions_unhealthy{health="disabled"}
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: {{ $value }} {{ $labels.lane }} subscriptions are disabled."
          runbook: docs/operations/runbook.md#rowbellsubscriptiondisabled

      - alert: RowbellJobsPoisoned
        expr: |
          max by (installation, lane) (rowbell_own_backlog_jobs{state="poisoned"}
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: {{ $value }} {{ $labels.lane }} jobs wait for an operator."
          runbook: docs/operations/runbook.md#rowbelljobspoisoned

      - alert: RowbellEventsPoisoned
        expr: |
          max by (installation) (rowbell_backlog_events{state="poisoned"}
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: {{ $value }} events wait for an operator."
          runbook: docs/operations/runbook.md#rowbelleventspoisoned

      - alert: RowbellOldEventsKept
        expr: |
          max by (installation, subscription) (rowbell_beyond_retention_seconds
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.installation }}:
            {{ $labels.subscription }} keeps events {{ $value | humanizeDuration }} beyond the retention.
          runbook: docs/operations/runbook.md#rowbelloldeventskept

      - alert: RowbellManyRedeliveries
        expr: |
          sum by (installation, lane) (rate(rowbell_own_attempts_total{class!~"delivered|aborted"}[15m])
            * on (job, instance, namespace) group_left (installation) rowbell:target)
          / sum by (installation, lane) (rate(rowbell_own_attempts_total[15m])
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0.2
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: >-
            {{ $labels.installation }}:
            {{ $value | humanizePercentage }} of {{ $labels.lane }} attempts must be repeated.
          runbook: docs/operations/runbook.md#rowbellmanyredeliveries

      - alert: RowbellRedisDisconnected
        expr: |
          count by (installation) ((rowbell_redis_connected == 0)
            * on (job, instance, namespace) group_left (installation) rowbell:target)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: {{ $value }} processes cannot reach Redis."
          runbook: docs/operations/runbook.md#rowbellredisdisconnected

      - alert: RowbellClockWrong
        expr: |
          abs(rowbell_clock_offset_seconds)
            * on (job, instance, namespace) group_left (installation) rowbell:target > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: The clock of {{ $labels.instance }} differs from that of the database."
          runbook: docs/operations/runbook.md#rowbellclockwrong

      - alert: RowbellHousekeepingFailing
        expr: |
          max by (installation, chore) (rowbell_housekeeping_failing_since
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: The chore {{ $labels.chore }} is failing."
          runbook: docs/operations/runbook.md#rowbellhousekeepingfailing

      - alert: RowbellNoBacklogGauges
        expr: |
          group by (installation) (rowbell:process{program="dispatcher", installation!="unknown"})
            unless on (installation) (rowbell:target and on (job, instance, namespace) rowbell_backlog_events)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: No dispatcher measures the backlog."
          runbook: docs/operations/runbook.md#rowbellnobackloggauges

      - alert: RowbellLongTransaction
        expr: |
          max by (installation) (rowbell_oldest_transaction_age_seconds
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 3600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: A transaction has been open for {{ $value | humanizeDuration }}."
          runbook: docs/operations/runbook.md#rowbelllongtransaction

      - alert: RowbellInactiveReplicationSlot
        expr: |
          max by (installation) (rowbell_inactive_slot_wal_bytes
            * on (job, instance, namespace) group_left (installation) rowbell:target) > 2 ^ 30
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.installation }}: An inactive replication slot holds {{ $value | humanize1024 }}B of WAL."
          runbook: docs/operations/runbook.md#rowbellinactivereplicationslot
