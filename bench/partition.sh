#!/usr/bin/env bash
# The experiment of decision 0008: the life of an event in rowbell.events, and in a copy with 8 partitions by seq.
# [--events N] in each partition (50000). Reports the backend's CPU time, WAL and buffer accesses.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
events=50000
while [ $# -gt 0 ]; do
    case $1 in
    --events) events=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_start autovacuum=off shared_preload_libraries=pg_stat_statements max_parallel_maintenance_workers=0
sql 'create extension pg_stat_statements; create table partitioned (like rowbell.events including all) partition by range (seq)'
for i in {0..7}; do
    sql "create table partition_$i partition of partitioned for values from ($((i * events + 1))) to ($(((i + 1) * events + 1)))"
done

# measure LABEL COUNT STATEMENT: prints the cost of the statement, divided by COUNT. The settings are those of our sessions.
measure() {
    local cpu_us="split_part(pg_read_file('/proc/self/schedstat'), ' ', 1)::numeric / 1000"
    psql -qXAt -v ON_ERROR_STOP=1 "$database_url" <<END
set plan_cache_mode = force_generic_plan; set enable_seqscan = off; set enable_bitmapscan = off; set jit = off;
select pg_stat_statements_reset(), pg_current_wal_insert_lsn() as lsn, $cpu_us as cpu_us \gset
$3;
select format('%-16s %-26s %10s %10s %10s', '$table', '$1', round(($cpu_us - :cpu_us) / $2, 2),
              round((pg_current_wal_insert_lsn() - :'lsn') / $2), round(sum(shared_blks_hit + shared_blks_read) / $2, 2))
  from pg_stat_statements;
END
}
# repeat COUNT STATEMENT: prints a block that runs the statement for i from 1 to COUNT.
repeat() { echo "do \$\$ begin for i in 1..$1 loop $2; end loop; end \$\$"; }

printf '%-16s %-26s %10s %10s %10s\n' table 'per event or statement' 'CPU us' 'WAL bytes' buffers
for table in rowbell.events partitioned; do
    sql "insert into $table (occurred_at, type_id, key, op, subject, fanned_out_at, fanout)
         select now() - interval '8 days', 1, i, 'create', 'posts/' || i, now() - interval '8 days', '{1,2,3,4}'
           from generate_series(1, 7 * $events) i"
    sql "vacuum analyze $table" && sql checkpoint
    measure 'insert one row' "$events" \
        "$(repeat "$events" "insert into $table (type_id, key, op, subject) values (1, i, 'create', 'posts/' || i)")"
    measure 'mark as fanned out' "$events" "update $table set fanned_out_at = now(), fanout = '{1,2,3,4}' where seq > 7 * $events"
    measure 'read one row by seq' "$events" "$(repeat "$events" "perform key from $table where seq = 7 * $events + i")"
    measure 'empty claim' "$events" "$(repeat "$events" "perform from $table where seq > 8 * $events - 1 - i % 2
        and fanned_out_at is null and poisoned_at is null and retry_at is null order by seq limit 200 for update skip locked")"
    sql checkpoint # old pages were last written long ago, so their first change logs a full page
    if [ $table = partitioned ]; then
        measure 'remove the oldest eighth' "$events" 'drop table partition_0'
    else
        measure 'remove the oldest eighth' "$events" "$(repeat $((events / 1000)) 'perform rowbell.prune_events(1, (i - 1) * 1000, 1000)')"
    fi
    [ "$(sql "select count(*) from $table")" = $((7 * events)) ] || die '--events must be a multiple of 1000' 2
    measure 'find the oldest row' 1000 "$(repeat 1000 "perform from $table order by seq limit 1")"
    sql checkpoint
    measure vacuum "$events" "vacuum $table"
done
