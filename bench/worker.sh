#!/usr/bin/env bash
# Empty handlers in rowbell/worker, beside graphile-worker, pg-boss and River (if there is Go), in batches and as single jobs.
# [--jobs N] per run in batches (100000), and a twentieth of that as single jobs; [--rounds N] (3); [--only node|go|python|fair].
#
# One process empties a prepared, analyzed backlog. The rate is from its first handler to its last; all jobs must then be complete.
# Batches: Rowbell (concurrency 24, prefetch 2,000) and pg-boss hold four batches of 500. River is set as in `river bench` (2,000 workers).
# graphile-worker is set as on its page "Performance" (24 at a time, a local queue of 500, batched completion), and runs again with 2,000.
# Single jobs: four at a time, and none is leased before a handler is free. Rowbell and River still let the jobs that end together share a
# statement; graphile-worker can do that only for completions, and does. The row "sql" makes one call of worker_next for each job.
# worker_fair: the batches with jobs of 1,000 tenants, with the option fair against without (must: 0.6, aim: 0.9).
# worker_fair_ordered: the same with fair and ordered, against the slower of the two alone (must: 0.8).
# Go: the package, with the settings of Node, beside River. It is skipped without Go.
# Python: the package beside Procrastinate from PyPI, as single jobs (queues.py).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
jobs=100000 rounds=3 parts=(node go python fair)
while [ $# -gt 0 ]; do
    case $1 in
    --jobs) jobs=$2 ;;
    --rounds) rounds=$2 ;;
    --only) choose_parts "$2" ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
has_part() { [[ " ${parts[*]} " = *" $1 "* ]]; }
if has_part python; then
    packages_need node
    node=$(node_find)
    pip_need procrastinate 3.12.0 'psycopg[binary]==3.3.11'
    python=$state/procrastinate/bin/python
fi
if has_part node || has_part fair; then bench_npm; fi
if has_part go; then
    packages_need node
    node=$(node_find)
fi
peers=(graphile pgboss)
if ! has_part node && ! has_part go; then
    peers=()
elif go=$(PATH=$PATH:/usr/local/go/bin command -v go); then
    (cd "$root/bench/river" && "$go" build -buildvcs=false -o "$state/bench-river" .) || die 'cannot build bench/river'
    peers+=(river)
else
    echo 'River and the package for Go are skipped: go is not installed'
fi
bench_start
sql "create role app login password 'app' in role rowbell_app; grant execute on function rowbell.all_scopes to app; set role app;
     select rowbell.declare_type('task'), rowbell.add_worker('task', '{task}', all_scopes => true)" >/dev/null

# queue QUEUE ACTION URL
queue() {
    if [ "$1" = river ]; then
        "$state/bench-river" "$2" "$3" --jobs "$count" --batch "$batch"
    elif [ "$1" = go ]; then
        "$state/bench-river" rowbell "$3" --jobs "$count" --batch "$batch"
    elif [[ $1 = python* || $1 = procrastinate ]]; then
        PYTHONPATH=$root/python "$python" -B "$root/bench/queues.py" "$@" "$count"
    else
        "$node" "$root/bench/queues.mjs" "$@" --jobs "$count" --batch "$batch"
    fi
}
server_seconds() {
    "$node" --input-type=module -e "import { familySeconds } from '$root/bench/fleet/cpu.mjs';
        console.log(familySeconds($(head -n 1 "$run/pg/postmaster.pid")))"
}
row() { printf '%-26s %6s %10s %16s %14s\n' "$1" "$batch" "${@:2}"; }
per_job() { awk -v count="$count" "BEGIN {printf \"%.1f\", ($1) * 1e6 / count}"; }
# work LABEL QUEUE URL: prints a row, and sets rate.
work() {
    local before result own
    pg_psql -c checkpoint
    before=$(server_seconds)
    result=$(queue "$2" run "$3" | tail -n 1)
    read -r rate _ own <<<"$result"
    row "$1" "$rate" "$(per_job "$(server_seconds) - $before")" "$(per_job "$own")"
}
# ours LABEL QUEUE MAX_IN_FLIGHT [TENANTS]
ours() {
    sql "truncate rowbell.events, rowbell.jobs, rowbell.attempts_stored; select rowbell.set_worker('task', '{\"max_in_flight\": $3}');
         select count(rowbell.record('task', n::text, jsonb_build_object('n', n), 't' || n % ${4:-1})) from generate_series(1, $count) n" >/dev/null
    "$build_directory/relay/rowbell-relay" --database-url "$database_url" --once --log-level error
    sql 'vacuum analyze rowbell.events, rowbell.jobs'
    work "$1" "$2" "postgres://app:app@${database_url#*@}"
    [ "$(sql 'select count(*) from rowbell.jobs')" = 0 ] || die 'jobs are left'
    sql 'truncate rowbell.events, rowbell.jobs, rowbell.attempts_stored' # or autovacuum would work during the next run
}
# peer QUEUE
peer() {
    local -A open=([graphile]='graphile_worker.jobs' [pgboss]="pgboss.job where state <> 'completed'" [river]="river_job where state <> 'completed'"
        [procrastinate]="procrastinate_jobs where status <> 'succeeded'")
    pg_psql -c "create database $1"
    queue "$1" fill "$pg_url/$1"
    work "$1" "$1" "$pg_url/$1"
    [ "$(database_url=$pg_url/$1 sql "select count(*) from ${open[$1]}")" = 0 ] || die "$1: jobs are left"
    pg_psql -c "drop database $1 with (force)"
}
# compare SUFFIX: one run of each queue; sets our_rate.
compare() {
    local name
    ours rowbell rowbell null
    our_rate=$rate
    for name in "${peers[@]}"; do
        peer "$name"
        divide "$our_rate" "$rate" >>"$run/worker_vs_$name$1"
    done
}

# compare_go SUFFIX
compare_go() {
    ours 'rowbell, Go' go null
    our_rate=$rate
    peer river
    divide "$our_rate" "$rate" >>"$run/worker_go_vs_river$1"
}
round_go() {
    [ -n "${go:-}" ] || return 0
    batch=500 count=$jobs compare_go _batched
    batch=1 count=$((jobs / 20)) compare_go ''
}
round_python() {
    local plain async
    batch=1 count=$((jobs / 20))
    ours 'rowbell, Python' python null
    plain=$rate
    ours 'rowbell, async Python' python_async null
    async=$rate
    peer procrastinate
    divide "$plain" "$rate" >>"$run/worker_python_vs_procrastinate"
    divide "$async" "$rate" >>"$run/worker_python_async_vs_procrastinate"
}
# ours_with LABEL FAIR ORDERED. No dispatcher runs, so this takes the housekeeper's two steps after the change.
ours_with() {
    sql "select rowbell.set_worker('task', '{\"fair\": $2, \"ordered\": $3}')" >/dev/null
    for _ in 1 2; do sql 'select rowbell.turns_tend()' >/dev/null; done
    [ "$(sql 'select count(unsorted_xact) from rowbell.fair_queues')" = 0 ] || die 'the turns are not sorted'
    ours "1,000 tenants, $1" rowbell null 1000
    sql "select rowbell.set_worker('task', '{\"fair\": null, \"ordered\": false}'); truncate rowbell.turns" >/dev/null
}
# compare_fair SUFFIX
compare_fair() {
    ours '1,000 tenants' rowbell null 1000
    local without=$rate fair ordered
    ours_with 'fair' true false
    fair=$rate
    ours_with 'ordered' false true
    ordered=$rate
    ours_with 'both' true true
    divide "$fair" "$without" >>"$run/worker_fair$1"
    divide "$rate" "$(printf '%s\n' "$fair" "$ordered" | sort -n | head -n 1)" >>"$run/worker_fair_ordered$1"
}
round_fair() {
    batch=500 count=$jobs compare_fair ''
    batch=1 count=$((jobs / 20)) compare_fair _single
}
round_node() {
    batch=500 count=$jobs
    compare _batched
    batch=2000 peer graphile
    divide "$our_rate" "$rate" >>"$run/worker_vs_graphile_batched_2000"
    batch=1 count=$((jobs / 20))
    compare ''
    ours 'sql' sql null
    divide "$rate" "$our_rate" >>"$run/worker_with_a_call_a_job"
    ours 'rowbell, max_in_flight 8' rowbell 8
    divide "$rate" "$our_rate" >>"$run/worker_with_slots"
}

batch=batch row queue jobs/s 'server us/job' 'worker us/job'
for ((round = 0; round < rounds; round++)); do
    for part in "${parts[@]}"; do "round_$part"; done
done
echo
for file in "$run"/worker_*; do ratio "${file##*/}" "$(median <"$file")"; done
