#!/usr/bin/env bash
# The CPU instructions of a single-row write, which do not depend on the machine's load.
# [--beside PROGRAM...]: other builds of `rowbell` to count beside this one, such as that of the last release.
# Callgrind counts 100 prepared statements, each its own transaction, in a single-user PostgreSQL that has made its plans.
# Tables: plain (not published), captured, included (with two values), parted (published, written through its root),
# serial_plain and serial (not published and published, with a text as the scope and a sequence, so lastval() is kept).
# "adds" compares what the builds add to the write on the table that is not published.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

[ $# -eq 0 ] || { [ "$1" = --beside ] && shift; } || die "there is no option $1" 2
tables=(plain captured included parted serial_plain serial) writes=(insert update delete)

statements() {
    local table write key
    for table in "${tables[@]}"; do
        if [[ $table = serial* ]]; then key=default; else key=\$1; fi
        echo "prepare insert_$table (int) as insert into $table values ($key, 1, 'open', 5)"
        echo "prepare update_$table (int) as update $table set status = 'paid' where id = \$1"
        echo "prepare delete_$table (int) as delete from $table where id = \$1"
        for write in "${writes[@]}"; do
            seq -f "execute ${write}_$table (%g)" 101 110
            echo 'select pg_backend_pid()' # the count begins
            seq -f "execute ${write}_$table (%g)" 1 100
            echo 'select pg_sleep(0)' # and ends
        done
    done
}

packages_need build run bench_instructions
build_targets=(cli/rowbell)
builds=("$(bench_build)/cli/rowbell" "$@")
run=$(mktemp -d)
pg_start_temporary "$run"
for i in "${!builds[@]}"; do
    psql -Xq "$pg_url/postgres" -c "create database build_$i"
    "${builds[i]}" migrate --no-roles --database-url "$pg_url/build_$i" >/dev/null
    psql -Xq -v ON_ERROR_STOP=1 "$pg_url/build_$i" >/dev/null <<'END'
create table plain (id int primary key, tenant int, status text, total int);
create table captured (like plain including all);
create table included (like plain including all);
create table parted (like plain including all) partition by range (id);
create table part partition of parted default;
create table serial_plain (id serial primary key, tenant text, status text, total int);
create table serial (id serial primary key, tenant text, status text, total int);
select rowbell.publish('serial', 'tenant');
select rowbell.set_wake('poll'), rowbell.publish('captured', 'tenant'), rowbell.publish('parted', 'tenant'),
       rowbell.publish_table('included', '{"scope": "tenant", "include": ["status", "total"]}');
END
done
pg_stop "$run" fast

data=$(readlink -f "$run/pg")
for i in "${!builds[@]}"; do
    statements | as_postgres valgrind -q --tool=callgrind --zero-before=pg_backend_pid --dump-before=pg_sleep \
        --callgrind-out-file="$data/count.$i" "$(pg_bin_find)/postgres" --single -F -c exit_on_error=on -c log_checkpoints=off \
        -D "$data" "build_$i" >/dev/null
done
printf '%-20s %10s %s\n' write 'this build' "$*"
part=0
declare -A unpublished
for table in "${tables[@]}"; do
    for write in "${writes[@]}"; do
        part=$((part + 1))
        [[ $table != *plain ]] || unpublished[$write]=$(sed -n 's/^summary: //p' "$data/count.0.$part")
        printf '%-20s' "$write $table"
        awk -v plain="${unpublished[$write]}" '/^summary:/ {
                printf " %10d", $2 / 100
                if (!ours) ours = $2
                else if (ours != plain) printf " (this build: %+.1f %%, adds %.2f)", 100 * (ours / $2 - 1), (ours - plain) / ($2 - plain)
            }
            END { print "" }' "$data"/count.*."$part"
    done
done
