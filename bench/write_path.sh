#!/usr/bin/env bash
# What capture costs a writer: single-row INSERT transactions and one large INSERT, also into four partitions.
# [--seconds N] per run (3; in 1 s, the first planning of the trigger in sixteen sessions distorts the result); [--rounds N] (5).
# Tables: plain (no trigger), captured (published, a relay awake), no_lastval (the same, without preserving lastval()),
# minimal (a hand-written row trigger that inserts key and tenant into a table with one index).
# Each has a primary key, an index on its tenant and about 100 bytes a row.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
seconds=3 rounds=5
while [ $# -gt 0 ]; do
    case $1 in
    --seconds) seconds=$2 ;;
    --rounds) rounds=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_start
sql "select rowbell.set_wake('notify')" >/dev/null
for table in plain captured no_lastval minimal; do
    sql "create table $table (id bigint generated always as identity primary key, tenant int not null, title text not null,
                              body text not null, created_at timestamptz not null default now());
         create index on $table (tenant)"
    echo "insert into $table (tenant, title, body) values (1, 'hello world', 'a row of some hundred bytes, as most tables have them');" \
        >"$run/$table.sql"
done
sql "select rowbell.publish('captured', scope => 'tenant');
     select rowbell.publish('no_lastval', scope => 'tenant', lastval => false);
     create table outbox (id bigserial primary key, key bigint, tenant int);
     create function note() returns trigger language plpgsql as
       'begin insert into outbox (key, tenant) values (new.id, new.tenant); return null; end';
     create trigger note after insert on minimal for each row execute function note()" >/dev/null
session "select pg_advisory_lock_shared(x'726f7766'::int, 0)" # what an awake relay holds

printf '%-8s %12s %12s %12s %12s %12s\n' clients plain/s captured/s no_lastval/s minimal/s captured/plain
for clients in 1 4 16; do
    : >"$run/ratios" && : >"$run/no_lastval" && : >"$run/minimal"
    for ((round = 0; round < rounds; round++)); do
        no_lastval=$(tps "$run/no_lastval.sql" $clients "$seconds")
        plain=$(tps "$run/plain.sql" $clients "$seconds")
        captured=$(tps "$run/captured.sql" $clients "$seconds")
        minimal=$(tps "$run/minimal.sql" $clients "$seconds")
        divide "$captured" "$plain" >>"$run/ratios"
        divide "$no_lastval" "$plain" >>"$run/no_lastval"
        divide "$minimal" "$plain" >>"$run/minimal"
        printf '%-8s %12.0f %12.0f %12.0f %12.0f %12s\n' $clients "$plain" "$captured" "$no_lastval" "$minimal" "$(tail -n 1 "$run/ratios")"
        sql 'truncate rowbell.events, plain, captured, no_lastval, minimal, outbox'
    done
    results+=("$(ratio write_path_$clients "$(median <"$run/ratios")")")
    results+=("$(ratio write_no_lastval_$clients "$(median <"$run/no_lastval")")")
    results+=("$(ratio write_minimal_$clients "$(median <"$run/minimal")")")
done
session_end

echo
sql "create table partitioned (like plain including all) partition by hash (id)"
for part in 0 1 2 3; do sql "create table part_$part partition of partitioned for values with (modulus 4, remainder $part)"; done
sql "select rowbell.publish('partitioned', scope => 'tenant')" >/dev/null
: >"$run/ratios" && : >"$run/partitioned"
bulk() {
    psql -qXAt "$database_url" -c '\timing on' -c "insert into $1 (tenant, title, body) select i % 100, 'hello world', 'a row of some
        hundred bytes, as most tables have them' from generate_series(1, 100000) i" | sed -n 's/^Time: \([0-9.]*\) ms.*/\1/p'
}
for ((round = 0; round < rounds; round++)); do
    plain=$(bulk plain) captured=$(bulk captured)
    sql 'truncate rowbell.events'
    partitioned=$(bulk partitioned)
    divide "$captured" "$plain" >>"$run/ratios"
    divide "$partitioned" "$plain" >>"$run/partitioned"
    printf '100,000 rows: plain %.0f ms, captured %.0f ms, partitioned %.0f ms\n' "$plain" "$captured" "$partitioned"
    sql 'truncate rowbell.events, plain, captured, partitioned' && sql checkpoint
done
results+=("$(ratio write_bulk_100000 "$(median <"$run/ratios")")")
results+=("$(ratio write_bulk_partitioned "$(median <"$run/partitioned")")")
echo
printf '%s\n' "${results[@]}"
