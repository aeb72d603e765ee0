#!/usr/bin/env bash
# Streams of single rows: the gateway's CPU for an event, with 1 and with 10,000 streams of other rows of the same tenant.
# [--rounds N] (3); [--connections N] (10000); [--events N] (50000).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$(dirname "${BASH_SOURCE[0]}")/sse/servers.sh"
rounds=3 connections=10000 events=50000
while [ $# -gt 0 ]; do
    case $1 in
    --rounds) rounds=$2 ;;
    --connections) connections=$2 ;;
    --events) events=$2 ;;
    *) die "there is no option $1" 2 ;;
    esac
    shift 2
done
bench_start fsync=off
at_end+=(sse_stop)
redis_start "$run"
ulimit -n "$(ulimit -Hn)"

printf '%8s %12s %16s\n' streams KiB/stream 'CPU us/event'
for ((round = 0; round < rounds; round++)); do
    for streams in 1 "$connections"; do
        server_start rowbell tenants
        lines=$(python3 "$root/bench/sse/rows.py" "$port" "$server_group" "$database_url" "$streams" "$events")
        server_stop
        value "$lines" cpu_us >>"$run/$streams.cpu"
        printf '%8s %12s %16s\n' "$streams" "$(value "$lines" idle_kib)" "$(value "$lines" cpu_us)"
    done
done
echo
ratio sse_rows_cpu_many_vs_one "$(paste "$run/$connections.cpu" "$run/1.cpu" | awk '{print $1 / $2}' | median)"
