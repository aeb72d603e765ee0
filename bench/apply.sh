#!/usr/bin/env bash
# The first and an unchanged `rowbell apply` of a large file, and the longest write to its tables meanwhile.
# [--tables N] (500), with two subscriptions for each.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
tables=500
while [ $# -gt 0 ]; do
    case $1 in
    --tables) tables=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
# shellcheck disable=SC2119 # it takes the server's settings, not ours
bench_start
{
    echo 'tables:'
    for ((i = 1; i <= tables; i++)); do echo "  t$i: {scope: tenant}"; done
    echo 'subscriptions:'
    for ((i = 1; i <= tables; i++)); do
        echo "  hook$i: {kind: webhook, url: 'https://partner.example/$i', types: t$i.*, secret: '\${SECRET}', retry: [5s, 5m]}"
        echo "  work$i: {kind: worker, types: [t$i.create, t$i.update], scope: a}"
    done
} >"$run/rowbell.yaml"
for ((i = 1; i <= tables; i++)); do echo "create table t$i (id bigserial primary key, tenant text, title text);"; done |
    psql -qX -v ON_ERROR_STOP=1 "$database_url"
printf '\\set t random(1, %d)\ninsert into t:t (tenant) values (1);\n' "$tables" >"$run/write.sql"
export SECRET=whsec_AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=

# measure LABEL: sets seconds.
measure() {
    local start writer
    rm -f "$run"/writes.*
    pgbench -n -f "$run/write.sql" -R 100 -T 3600 -l --log-prefix "$run/writes" "$database_url" >/dev/null 2>&1 &
    writer=$!
    background+=("$writer")
    start=$EPOCHREALTIME
    "$build_directory/cli/rowbell" apply --file "$run/rowbell.yaml" --database-url "$database_url" >"$run/out"
    seconds=$(awk -v a="$start" -v b="$EPOCHREALTIME" 'BEGIN {printf "%.2f", b - a}')
    kill -ALRM "$writer" # ends it as its timer would, so the log is complete
    wait "$writer"
    printf '%-10s %8s s   longest of %s writes: %s ms   %s\n' "$1" "$seconds" "$(cat "$run"/writes.* | wc -l)" \
        "$(awk '$3 - $7 > most {most = $3 - $7} END {printf "%.0f", most / 1000}' "$run"/writes.*)" "$(tail -n 1 "$run/out" | cut -d: -f1)"
}
measure first
first=$seconds
measure unchanged
ratio apply_unchanged "$(divide "$seconds" "$first")"
