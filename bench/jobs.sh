#!/usr/bin/env bash
# Claim and ack of no-op jobs: the real dispatcher (--sink discard, attempts recorded) beside graphile-worker and pg-boss.
# [--jobs N] per run (100000); [--rounds N] (3); [--decay N] jobs to process before the last measurement (1000000).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
jobs=100000 rounds=3 decay=1000000
while [ $# -gt 0 ]; do
    case $1 in
    --jobs) jobs=$2 ;;
    --rounds) rounds=$2 ;;
    --decay) decay=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_npm
bench_start
subscriptions=16
sql "create table posts (id int primary key); select rowbell.publish('posts');
     select count(a.*) from generate_series(1, $subscriptions) i,
            rowbell.add_webhook('w' || i, 'https://example.com/', '{posts.*}', null, '{\"max_in_flight\": 64}') a" >/dev/null

# fill N: creates N jobs, each with its own event, spread evenly over the subscriptions.
fill() {
    sql "truncate rowbell.events, rowbell.jobs, rowbell.attempts_stored" && more "$1"
    sql 'vacuum analyze rowbell.events, rowbell.jobs, rowbell.attempts_stored' && sql checkpoint
}
more() {
    sql "with e as (insert into rowbell.events (type_id, key, op, subject, fanned_out_at)
           select t.id, i::text, 'create', 'posts/' || i, now() from rowbell.event_types t, generate_series(1, $1) i
            where t.type = 'posts.create' returning seq)
         insert into rowbell.jobs (subscription_id, event_seq)
           select (select min(id) from rowbell.subscriptions where kind = 'webhook') + seq % $subscriptions, seq from e"
}
# work: jobs/s of one dispatcher from its first claim to its last ack.
work() {
    local since
    since=$(sql 'select clock_timestamp()')
    "$build_directory/dispatcher/rowbell-dispatcher" --database-url "$database_url" --once --lanes webhook --sink discard \
        --allow-discard --concurrency webhook=1000 --log-level error
    [ "$(sql 'select count(*) from rowbell.jobs')" = 0 ] || die 'jobs are left'
    sql "select count(*) / extract(epoch from max(started_at) - min(started_at)) from rowbell.attempts where started_at >= '$since'"
}
# bound: jobs/s if one backend only writes the same rows, all at once: a lease, a delete and an attempt. It reads no event, looks up
# nothing, and sends nothing to a client. No dispatcher can be faster with these tables and one connection.
bound() {
    sql "update rowbell.jobs set lease_until = now(), lease_token = 2, attempts = 1;
         with done as (delete from rowbell.jobs returning subscription_id, event_seq)
         insert into rowbell.attempts_stored (subscription_id, event_seq, attempt, started_at, total_ms, class)
           select subscription_id, event_seq, 1, now(), 0, 'delivered' from done;
         select $jobs / extract(epoch from clock_timestamp() - now())"
}
# peer QUEUE [OPTION...]: prints that queue's jobs/s.
peer() {
    local url=$pg_url/$1
    pg_psql -c "create database $1"
    "$node" "$root/bench/queues.mjs" "$1" fill "$url" --jobs "$jobs" "${@:2}" && pg_psql -c checkpoint
    "$node" "$root/bench/queues.mjs" "$1" run "$url" --jobs "$jobs" | tail -n 1 | cut -d' ' -f1
    pg_psql -c "drop database $1 with (force)"
}

printf '%-26s %12s\n' queue jobs/s
for name in graphile pgboss held decay; do : >"$run/$name"; done
for ((round = 0; round < rounds; round++)); do
    fill "$jobs" && ours=$(work)
    graphile=$(peer graphile)
    fill "$jobs" && writes=$(bound)
    unanalyzed=$(peer graphile --statistics no)
    pgboss=$(peer pgboss)
    printf '%-26s %12.0f\n' rowbell "$ours" 'only its writes' "$writes" \
        graphile-worker "$graphile" 'the same, no statistics' "$unanalyzed" pg-boss "$pgboss"
    divide "$ours" "$graphile" >>"$run/graphile"
    divide "$writes" "$graphile" >>"$run/bound"
    divide "$ours" "$unanalyzed" >>"$run/unanalyzed"
    divide "$ours" "$pgboss" >>"$run/pgboss"
    # Vacuum cannot remove delivered jobs. Run twice as many, and measure the second half.
    fill "$jobs" && session 'begin isolation level repeatable read; select 1 from rowbell.installation'
    work >/dev/null && more "$jobs" && sql checkpoint && held=$(work)
    session_end
    fill "$jobs" && work >/dev/null && more "$jobs" && sql checkpoint && free=$(work)
    printf '%-26s %12.0f  (free: %.0f)\n' 'rowbell, held snapshot' "$held" "$free"
    divide "$held" "$free" >>"$run/held"
done
results=("$(ratio jobs_vs_graphile "$(median <"$run/graphile")")" "$(ratio jobs_vs_pgboss "$(median <"$run/pgboss")")"
    "$(ratio jobs_bound_vs_graphile "$(median <"$run/bound")")"
    "$(ratio jobs_vs_graphile_no_statistics "$(median <"$run/unanalyzed")")" "$(ratio jobs_held "$(median <"$run/held")")")
fill "$jobs" && before=$(work)
more "$decay" && work >/dev/null
more "$jobs" && sql checkpoint && after=$(work)
printf '%-26s %12.0f  (before: %.0f)\n' "rowbell, after $decay" "$after" "$before"
results+=("$(ratio jobs_decay "$(divide "$after" "$before")")")
echo
printf '%s\n' "${results[@]}"
