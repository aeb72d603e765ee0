#!/usr/bin/env bash
# A no-op worker in Node on a worker subscription, beside graphile-worker and pg-boss, at batch sizes 1 and 500.
# [--jobs N] per run in batches (100000), and a twentieth of that one at a time; [--rounds N] (3).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
jobs=100000 rounds=3
while [ $# -gt 0 ]; do
    case $1 in
    --jobs) jobs=$2 ;;
    --rounds) rounds=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_npm
bench_start
sql "create role app login password 'app' in role rowbell_app; set role app;
     select rowbell.declare_type('task'), rowbell.add_worker('task', '{task}', 't')" >/dev/null

# work QUEUE URL [OPTION...]: prints the jobs/s of `count` jobs in batches of `batch`.
work() { "$node" "$root/bench/queues.mjs" "$1" run "$2" --jobs "$count" --batch "$batch" "${@:3}" | tail -n 1 | cut -d' ' -f1; }
# ours MAX_IN_FLIGHT [OPTION...]
ours() {
    sql "truncate rowbell.events, rowbell.jobs, rowbell.attempts_stored; select rowbell.set_worker('task', '{\"max_in_flight\": $1}');
         select count(rowbell.record('task', n::text, jsonb_build_object('n', n), 't')) from generate_series(1, $count) n" >/dev/null
    "$build_directory/relay/rowbell-relay" --database-url "$database_url" --once --log-level error
    sql 'vacuum analyze rowbell.events, rowbell.jobs'
    work rowbell "postgres://app:app@${database_url#*@}" "${@:2}"
    [ "$(sql 'select count(*) from rowbell.jobs')" = 0 ] || die 'jobs are left'
}
# peer QUEUE
peer() {
    pg_psql -c "create database $1"
    "$node" "$root/bench/queues.mjs" "$1" fill "$pg_url/$1" --jobs "$count"
    work "$1" "$pg_url/$1"
    pg_psql -c "drop database $1 with (force)"
}
# compare SUFFIX: one run of each queue; sets rate to ours.
compare() {
    local queue theirs
    rate=$(ours null)
    row rowbell "$rate"
    for queue in graphile pgboss; do
        theirs=$(peer $queue)
        row $queue "$theirs"
        divide "$rate" "$theirs" >>"$run/worker_vs_$queue$1"
    done
}
row() { printf '%-26s %6s %10s\n' "$1" "$batch" "$2"; }

batch=batch row queue jobs/s
for ((round = 0; round < rounds; round++)); do
    batch=500 count=$jobs
    compare _batched
    batch=1 count=$((jobs / 20))
    compare ''
    apart=$(ours null --calls 2)
    row 'rowbell, two calls a job' "$apart"
    divide "$apart" "$rate" >>"$run/worker_with_two_calls"
    limited=$(ours 8)
    row 'rowbell, max_in_flight 8' "$limited"
    divide "$limited" "$rate" >>"$run/worker_with_slots"
done
echo
for file in "$run"/worker_*; do ratio "${file##*/}" "$(median <"$file")"; done
