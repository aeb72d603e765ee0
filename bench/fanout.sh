#!/usr/bin/env bash
# Fan-out by the real relay: events/s against the bound (the same job rows by one INSERT ... SELECT), and what slows others.
# [--rounds N] (3); [--events N] a run (100000); [--backlog N] events for the parts long_writer and backlog (1000000);
# [--only PART,...] of bound, subscriptions, held, long_writer, requeued, backlog.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rounds=3 events=100000 backlog=1000000 parts=(bound subscriptions held long_writer requeued backlog)
while [ $# -gt 0 ]; do
    case $1 in
    --rounds) rounds=$2 ;;
    --events) events=$2 ;;
    --backlog) backlog=$2 ;;
    --only) choose_parts "$2" ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_start
publish_posts() { sql "create table posts (id int primary key, title text); select rowbell.publish('posts')" >/dev/null; }
publish_posts
sql 'create table bound (like rowbell.jobs including all) with (fillfactor = 40)'
relay() { "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level warn "$@"; }

# subscriptions K [OTHERS]: K that want every event, and others that want none of them; the stream's own is paused away.
subscriptions() {
    sql "delete from rowbell.subscriptions where kind = 'webhook'; truncate rowbell.events, rowbell.jobs, rowbell.jobs_waiting;
         update rowbell.subscriptions set types = '{none.*}' where name = 'stream';
         select count(*) from generate_series(1, $1) i, rowbell.add_webhook('w' || i, 'https://example.com/', '{posts.*}');
         select count(*) from generate_series(1, ${2:-0}) i,
           rowbell.add_webhook('o' || i, 'https://example.com/', array['posts.*'], 'tenant-' || i)" >/dev/null
    sql 'vacuum analyze rowbell.subscriptions, rowbell.routes'
}
# waiting N [FIRST]: N events wait.
waiting() {
    sql "insert into rowbell.events (type_id, key, op, subject)
         select t.id, i::text, 'create', 'posts/' || i from rowbell.event_types t, generate_series(1, $1) i where t.type = 'posts.create'"
}
# imported N: the same, analyzed before the commit, as autovacuum may: statistics say that nothing is there.
imported() {
    psql -qX -v ON_ERROR_STOP=1 "$database_url" <<END
begin;
insert into rowbell.events (type_id, key, op, subject)
  select t.id, i::text, 'create', 'posts/' || i from rowbell.event_types t, generate_series(1, $1) i where t.type = 'posts.create';
\\! psql -qX "$database_url" -c 'analyze rowbell.events'
commit;
END
}
# rate_of_all TIME: events/s of the events that were fanned out since TIME.
rate_of_all() {
    sql "select count(*) / extract(epoch from max(fanned_out_at) - min(fanned_out_at)) from rowbell.events where fanned_out_at >= '$1'"
}
drain() {
    local since
    since=$(sql 'select clock_timestamp()')
    relay --once
    rate_of_all "$since"
}
empty() { sql 'truncate rowbell.events, rowbell.jobs, rowbell.jobs_waiting' && sql checkpoint; }

part_bound() {
    for k in 1 3 10; do
        : >"$run/ratios"
        subscriptions $k
        for ((round = 0; round < rounds; round++)); do
            empty
            waiting "$events"
            speed=$(drain)
            [ "$(sql 'select count(*) from rowbell.jobs')" = $((events * k)) ] || die 'jobs are missing'
            sql 'truncate bound'
            bound=$(sql "insert into bound (subscription_id, event_seq) select s, e from generate_series(1, $events) e, generate_series(1, $k) s;
                         select $events * $k / extract(epoch from clock_timestamp() - now())")
            awk -v s="$speed" -v k=$k -v b="$bound" 'BEGIN {print s * k / b}' >>"$run/ratios"
            printf '%-34s %12.0f %14.0f %8.2f\n' "K=$k" "$speed" "$bound" "$(tail -n 1 "$run/ratios")"
        done
        results+=("$(ratio fanout_vs_bound_$k "$(median <"$run/ratios")")")
    done
}

# Ten subscriptions that match, alone and among 10,000; rounds alternate.
part_subscriptions() {
    : >"$run/ratios"
    for ((round = 0; round < rounds; round++)); do
        subscriptions 10 && waiting "$events" && few=$(drain)
        subscriptions 10 9990 && waiting "$events" && many=$(drain)
        divide "$many" "$few" >>"$run/ratios"
        printf '%-34s %12.0f  (10: %.0f)\n' '10,000 subscriptions' "$many" "$few"
    done
    results+=("$(ratio fanout_10000_subscriptions "$(median <"$run/ratios")")")
}

# A held snapshot: nothing that is fanned out can be vacuumed, and rates of the later part count.
part_held() {
    : >"$run/ratios"
    subscriptions 3
    for ((round = 0; round < rounds; round++)); do
        empty && waiting "$events" && drain >/dev/null && waiting "$events" && free=$(drain)
        empty && session "begin isolation level repeatable read; select 1 from rowbell.installation" && waiting "$events" && drain >/dev/null && waiting "$events"
        held=$(drain)
        session_end
        divide "$held" "$free" >>"$run/ratios"
        printf '%-34s %12.0f  (free: %.0f)\n' 'held snapshot' "$held" "$free"
    done
    results+=("$(ratio fanout_held "$(median <"$run/ratios")")")
}

# The first 10,000 of a large backlog against 10,000 that wait alone.
part_backlog() {
    subscriptions 3
    : >"$run/ratios"
    first() {
        local pid
        sql checkpoint
        "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level warn >/dev/null 2>&1 &
        pid=$!
        sql "do \$\$ declare last bigint := (select min(seq) + 9999 from rowbell.events); begin
               while not exists (select from rowbell.events where seq = last and fanned_out_at is not null) loop
                 perform pg_sleep(0.01);
               end loop; end \$\$"
        kill $pid
        wait $pid || true
        sql "select count(*) / extract(epoch from max(f) - min(f)) from (select fanned_out_at as f from rowbell.events
             where fanned_out_at is not null order by fanned_out_at limit 10000) t"
    }
    for ((round = 0; round < rounds; round++)); do
        empty && waiting 10000 && few=$(first)
        empty && imported "$backlog" && many=$(first)
        divide "$many" "$few" >>"$run/ratios"
        printf '%-34s %12.0f  (10,000: %.0f)\n' "$backlog waiting" "$many" "$few"
    done
    results+=("$(ratio fanout_backlog "$(median <"$run/ratios")")")
}

# Three servers: a free one, one where a writer takes the first seq and stays open, and one with 50 more writers, each open for about
# a second at a time. A machine's speed drifts by more than the difference between them, so they run at once and share one core.
# The rates count from when the free one is half done until the first one is done.
part_long_writer() {
    local database_url pg_url pg_port pg_socket side core from to pids
    local -A url rate
    core=$(sed -n 's/^Cpus_allowed_list:\s*\([0-9]*\).*/\1/p' /proc/self/status)
    on() { database_url=${url[$1]} "${@:2}"; }
    on_all() { for side in free long many; do on $side "$@"; done; }
    for side in free long many; do
        bench_server "$run/$side" && publish_posts && subscriptions 3
        url[$side]=$database_url
        taskset -cp "$core" "$(head -n 1 "$run/$side/pg/postmaster.pid")" >/dev/null
    done
    open_writer() {
        session "begin; insert into posts values (-1, 'open')"
        until [ "$(sql "select count(*) from pg_stat_activity where wait_event = 'PgSleep'")" = 1 ]; do sleep 0.1; done
    }
    start_relay() {
        "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level warn --once &
        pids+=("$!") background+=("$!")
    }
    printf '%s\n' '\set open_ms random(500, 1500)' 'begin;' "insert into posts values (txid_current(), 'short');" \
        '\sleep :open_ms ms' 'commit;' >"$run/writer.sql"
    : >"$run/ratios"
    : >"$run/ratios_50"
    for ((round = 0; round < rounds; round++)); do
        on_all empty && on long open_writer && on many open_writer
        pgbench -n -f "$run/writer.sql" -c 50 -T 3600 "${url[many]}" >"$run/pgbench.log" 2>&1 &
        background+=("$!") writers=$! pids=()
        on_all waiting "$backlog"
        on_all start_relay
        for pid in "${pids[@]}"; do wait "$pid"; done
        kill "$writers" || die "pgbench ended early: $(tail -n 1 "$run/pgbench.log")"
        on many session_end && on long session_end
        from=$(on free sql "select extract(epoch from fanned_out_at) from rowbell.events order by seq offset $((backlog / 2)) limit 1")
        to=$(on_all sql 'select extract(epoch from max(fanned_out_at)) from rowbell.events' | sort -g | sed -n 1p)
        for side in free long many; do
            rate[$side]=$(on $side sql "select count(*) / ($to - $from) from rowbell.events
                                         where fanned_out_at > to_timestamp($from) and fanned_out_at <= to_timestamp($to)")
        done
        divide "${rate[long]}" "${rate[free]}" >>"$run/ratios"
        divide "${rate[many]}" "${rate[free]}" >>"$run/ratios_50"
        printf '%-34s %12.0f  (free: %.0f, with 50 short writers: %.0f)\n' 'long writer, a third of a core' "${rate[long]}" "${rate[free]}" "${rate[many]}"
    done
    for side in free long many; do pg_stop "$run/$side" immediate; done
    results+=("$(ratio fanout_long_writer "$(median <"$run/ratios")")" "$(ratio fanout_long_writer_50 "$(median <"$run/ratios_50")")")
}

# Events that were poisoned and then requeued, against new ones.
part_requeued() {
    : >"$run/ratios"
    subscriptions 3
    for ((round = 0; round < rounds; round++)); do
        empty && waiting "$events" && free=$(drain)
        empty && waiting "$events"
        sql "update rowbell.events set poisoned_at = now(), retry_at = now(), fanout_attempts = 5;
             insert into rowbell.events_set_aside select seq, subject from rowbell.events"
        sql 'select rowbell.requeue_events()' >/dev/null
        "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level warn &
        background+=("$!")
        while [ "$(sql 'select exists (select from rowbell.events_set_aside)')" = t ]; do sleep 1; done
        kill "${background[-1]}" && wait "${background[-1]}"
        speed=$(rate_of_all -infinity)
        divide "$speed" "$free" >>"$run/ratios"
        printf '%-34s %12.0f  (new: %.0f)\n' requeued "$speed" "$free"
    done
    results+=("$(ratio fanout_requeued "$(median <"$run/ratios")")")
}

printf '%-34s %12s %14s %8s\n' what events/s 'bound rows/s' share
for part in "${parts[@]}"; do "part_$part"; done
echo
printf '%s\n' "${results[@]}"
