#!/usr/bin/env bash
# What a new connection pays for its first writes: their time, and the memory that it then keeps for each table.
# [--rounds N] connections for each kind of table (15); [--tables N] that each connection writes (20).
# Tables: plain (not published), published (with a scope), values (also five included columns).
# The time is that of an INSERT, without the wait for the disk. Memory is read after ten INSERTs, UPDATEs and DELETEs on each table.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
rounds=15 tables=20 kinds=(plain published values)
while [ $# -gt 0 ]; do
    case $1 in
    --rounds) rounds=$2 ;;
    --tables) tables=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
[ "$tables" -ge 2 ] || die '--tables is at least 2' 2
bench_start synchronous_commit=off

for ((n = 1; n <= tables; n++)); do
    for kind in "${kinds[@]}"; do
        sql "create table ${kind}_$n (id bigint generated always as identity primary key, tenant int not null, status text default 'open',
                                      total numeric default 19.90, items int default 1, paid boolean, created_at timestamptz default now())"
    done
    sql "select rowbell.publish_table('published_$n', '{\"scope\": \"tenant\"}'),
                rowbell.publish_table('values_$n', '{\"scope\": \"tenant\",
                                                     \"include\": [\"status\", \"total\", \"items\", \"paid\", \"created_at\"]}')" >/dev/null
done
sql 'vacuum analyze'

# inserts TABLE...
inserts() { printf 'insert into %s (tenant) values (1);\n' "$@"; }
# use TABLE...: writes so often that the connection keeps its plans, and then prints its memory.
use() {
    local table
    for table in "$@"; do
        for _ in {1..10}; do inserts "$table" && echo "update $table set items = 2; delete from $table;"; done
    done
    echo 'select sum(used_bytes) / 1024 from pg_backend_memory_contexts;'
}
connection() { psql -qXAt -v ON_ERROR_STOP=1 "$database_url"; }

printf '%-10s %10s %16s %10s %14s\n' table 'first ms' 'next table ms' 'later ms' 'KiB a table'
for kind in "${kinds[@]}"; do
    mapfile -t names < <(seq -f "${kind}_%.0f" "$tables")
    : >"$run/first" && : >"$run/next" && : >"$run/later"
    for ((round = 0; round < rounds; round++)); do
        { printf '\\timing on\n' && for _ in {1..10}; do inserts "${names[@]}"; done; } | connection | awk '{print $2}' >"$run/times"
        head -n 1 "$run/times" >>"$run/first"
        sed -n "2,${tables}p" "$run/times" >>"$run/next"
        tail -n "$tables" "$run/times" >>"$run/later"
    done
    kib=$({ use "${names[0]}" && use "${names[@]:1}"; } | connection | paste -s | awk -v n=$((tables - 1)) '{print ($2 - $1) / n}')
    printf '%-10s %10.2f %16.2f %10.3f %14.0f\n' "$kind" "$(median <"$run/first")" "$(median <"$run/next")" "$(median <"$run/later")" "$kib"
done
