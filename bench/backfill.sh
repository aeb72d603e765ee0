#!/usr/bin/env bash
# A backfill with values to a webhook: its time and memory at two sizes, and the p99 of another webhook beside it.
# [--rows N] of the smaller table (100000); [--sizes 1|2] with 2, also ten times as many (2); [--seconds N] without a backfill (30);
# [--rate N] live events a second (200); [--beside release|PROGRAM]: the last release, or the build of this cli/rowbell, also backfills the smaller table.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rows=100000 sizes=2 seconds=30 rate=200 beside=''
while [ $# -gt 0 ]; do
    case $1 in
    --rows) rows=$2 ;;
    --sizes) sizes=$2 ;;
    --beside) beside=$2 ;;
    --seconds) seconds=$2 ;;
    --rate) rate=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
[[ $sizes = [12] ]] || die '--sizes is 1 or 2' 2
beside=$(bench_beside "$beside")
packages_need node
node=$(node_find)
# shellcheck disable=SC2119 # it takes the server's settings, not ours
bench_start
: >"$run/port"
"$node" "$root/bench/receiver.mjs" 0 >"$run/port" &
background+=($!)
until [ -s "$run/port" ]; do kill -0 $!; done
url=http://127.0.0.1:$(cat "$run/port")
echo 'insert into live default values;' >"$run/write.sql"

# live_start: adds the other webhook to the database, and starts a relay; sets relay.
live_start() {
    sql "create table live (id bigserial primary key); select rowbell.publish('live');
         select rowbell.add_webhook('other', '$url/other', '{live.*}', null, '{\"allow_http\": true}', all_scopes => true)" >/dev/null
    "$build_directory/relay/rowbell-relay" --database-url "$database_url" --log-level error &
    relay=$!
    background+=("$relay")
}

now() { sql 'select clock_timestamp()'; }
# private_kb PID: its memory without files and shared buffers.
private_kb() { awk '/^RssAnon:/ {print $2}' "/proc/$1/status"; }

# measure COMMAND...: runs it beside live writes and a new dispatcher. Sets took, p99 (from commit to response, in ms), and the
# highest memory of the dispatcher and of the housekeeper's backend.
measure() {
    local dispatcher writer work backend='' since until kb
    "$build_directory/dispatcher/rowbell-dispatcher" --database-url "$database_url" --allow-egress 127.0.0.1 --log-level error &
    dispatcher=$!
    background+=("$dispatcher")
    until [ -n "$backend" ]; do
        kill -0 "$dispatcher"
        backend=$(sql "select pid from pg_stat_activity where application_name = 'rowbell-dispatcher-housekeeper'
                          and pid in (select pid from pg_locks where locktype = 'advisory' and granted)")
        sleep 0.2
    done
    pgbench -n -f "$run/write.sql" -R "$rate" -T 86400 "$database_url" >/dev/null 2>&1 &
    writer=$!
    background+=("$writer")
    since=$(now)
    "$@" >/dev/null 2>"$run/work.log" &
    work=$!
    background+=("$work")
    dispatcher_kb=0 backend_kb=0
    while kill -0 "$work" 2>/dev/null; do
        kb=$(private_kb "$dispatcher") && dispatcher_kb=$((kb > dispatcher_kb ? kb : dispatcher_kb))
        kb=$(private_kb "$backend") && backend_kb=$((kb > backend_kb ? kb : backend_kb))
        sleep 0.2
    done
    wait "$work" || die "$1 failed: $(tail -n 1 "$run/work.log")"
    until=$(now)
    kill "$writer"
    until [ "$(sql 'select not exists (select from rowbell.jobs) and not exists (select from rowbell.events where fanned_out_at is null)')" = t ]; do
        kill -0 "$dispatcher"
        sleep 0.2
    done
    kill "$dispatcher"
    wait "$dispatcher" "$writer" 2>/dev/null || true
    took=$(sql "select round(extract(epoch from timestamptz '$until' - '$since'), 1)")
    p99=$(sql "select round(percentile_cont(0.99) within group (order by extract(epoch from a.started_at - e.occurred_at) * 1000 + a.total_ms)::numeric, 1)
                 from rowbell.attempts a join rowbell.events e on e.seq = a.event_seq
                where a.subscription_id = (select id from rowbell.subscriptions where name = 'other') and a.class = 'delivered'
                  and e.occurred_at between '$since' and '$until'")
    sql 'truncate rowbell.events, rowbell.event_values, rowbell.attempts_stored'
}
report() { printf '%-18s %9s s   p99 of the other: %7s ms   dispatcher: %6s kB   its backend: %6s kB\n' "$1" "$took" "$p99" "$dispatcher_kb" "$backend_kb"; }

# backfill TABLE ROWS
backfill() {
    sql "create table $1 (id bigint primary key, status text, total numeric);
         insert into $1 select i, 'paid', i / 100.0 from generate_series(1, $2) i;
         select rowbell.publish_table('$1', '{\"include\": [\"status\", \"total\"]}');
         select rowbell.add_webhook('$1', '$url/$1', '{$1.*}', null,
                                    '{\"allow_http\": true, \"include\": [\"status\", \"total\"], \"max_in_flight\": 64}',
                                      all_scopes => true)" >/dev/null
    sql "vacuum analyze $1"
    sql checkpoint
    measure "$build_directory/cli/rowbell" backfill start "$1" --database-url "$database_url"
    [ "$(sql "select sent from rowbell.backfill_status('$1')")" = "$2" ] || die "not all $2 rows were sent"
    report "$2 rows"
}

# smaller: measures without a backfill, and then with that of the smaller table; sets others_p99, their ratio.
smaller() {
    local alone
    live_start
    measure sleep "$seconds"
    report 'no backfill'
    alone=$p99
    backfill small "$rows"
    others_p99=$(divide "$p99" "$alone")
}

smaller
small_took=$took small_kb=$((dispatcher_kb + backend_kb))
ratio backfill_others_p99 "$others_p99"
if [ "$sizes" = 2 ]; then
    backfill large $((rows * 10))
    ratio backfill_time_tenfold "$(divide "$took" "$small_took")"
    ratio backfill_memory_tenfold "$(divide $((dispatcher_kb + backend_kb)) "$small_kb")"
fi
if [ -n "$beside" ]; then
    kill "$relay"
    wait "$relay" || true
    pg_stop "$run" immediate
    printf '\n%s\n' "${beside#"$root"/}"
    build_directory=$beside
    bench_server "$run/beside"
    smaller
    ratio backfill_others_p99_beside "$others_p99"
    ratio backfill_vs_beside "$(divide "$took" "$small_took")"
fi
