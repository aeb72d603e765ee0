#!/usr/bin/env bash
# Latency after a snapshot has held vacuum back for millions of events, divided by the latency before.
# [--events N] that are finished under the snapshot (5000000); [--seconds N] of each measurement (30); [--rate N] events a second (100).
# Latency is from the write to the start of the webhook, and to the start of the stream's append. The finished rows are inserted
# and deleted by SQL while the processes run, because delivering them would take hours.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
events=5000000 seconds=30 rate=100 batch=50000
while [ $# -gt 0 ]; do
    case $1 in
    --events) events=$2 ;;
    --seconds) seconds=$2 ;;
    --rate) rate=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_start autovacuum=off # it could remove nothing, and would only take a core
sql "create table posts (id serial primary key); select rowbell.publish('posts');
     select rowbell.add_webhook('w', 'https://example.com/', '{posts.*}')" >/dev/null
start_fleet() {
    "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level error &
    fleet=("$!")
    "$build_directory/dispatcher/rowbell-dispatcher" --database-url "$database_url" --sink discard --allow-discard --log-level error &
    fleet+=("$!") background+=("${fleet[@]}")
}

# measure LABEL: sets webhook and stream to their p99 in ms. An event that has not arrived a second later counts as 1,000 s.
measure() {
    local from row
    from=$(sql 'select last_value from rowbell.events_seq_seq')
    pgbench -n -M prepared -f <(echo 'insert into posts default values') -R "$rate" -T "$seconds" "$database_url" >"$run/pgbench.log" 2>&1
    sleep 1
    read -ra row <<<"$(sql "
        select array_to_string(percentile_cont('{0.5,0.99,1}'::float8[]) within group (order by coalesce(webhook, 1e6))
                            || percentile_cont('{0.5,0.99,1}'::float8[]) within group (order by coalesce(stream, 1e6)), ' ')
          from (select 1000 * extract(epoch from a.started_at - e.occurred_at) as webhook,
                       1000 * extract(epoch from l.appended_at - e.occurred_at) as stream
                  from rowbell.events e left join rowbell.attempts a on a.event_seq = e.seq
                  left join rowbell.stream_log l on l.event_seq = e.seq
                 where e.seq > $from and e.op is not null) t")"
    printf '%-28s %11.1f %8.1f %8.1f %11.1f %8.1f %8.1f\n' "$1" "${row[@]}"
    webhook=${row[1]} stream=${row[4]}
}

printf '%-28s %11s %8s %8s %11s %8s %8s\n' ms 'webhook p50' p99 max 'stream p50' p99 max
start_fleet
sleep 2
measure before
webhook_before=$webhook stream_before=$stream
session 'begin isolation level repeatable read; select 1 from rowbell.installation'
for ((made = 0; made < events; made += batch)); do
    from=$(sql 'select last_value from rowbell.events_seq_seq')
    sql "insert into rowbell.events (type_id) select 0 from generate_series(1, $batch);
         insert into rowbell.jobs select s.id, generate_series($from + 1, $from + $batch) from rowbell.subscriptions s;
         set enable_seqscan = off; delete from rowbell.events where seq > $from;
         delete from rowbell.jobs where subscription_id in (1, 2) and event_seq > $from"
done
sql checkpoint
measure "after $events events"
results=("$(ratio held_webhook_p99 "$(divide "$webhook" "$webhook_before")")" "$(ratio held_stream_p99 "$(divide "$stream" "$stream_before")")")
kill "${fleet[@]}" && wait "${fleet[@]}"
start_fleet
measure 'the same, during a restart'
echo
printf '%s\n' "${results[@]}"
