#!/usr/bin/env bash
# A day with many customers: what commits with values cost at several numbers of endpoints (bench/tenants/README.md).
# [--endpoints N,...] (10,100,1000,10000); [--rate N] commits a second (200); [--seconds N] of each load (8);
# [--rounds N] (2); [--idle-seconds N] without events (60; 0 skips it); [--alone] without graphile-worker;
# [--quiet-seconds N] at 20 commits a second (25; 0 skips it); [--paces DURATION,...] also measures these values of --pace;
# [--bodies] also measures recorded events with templates, once on the endpoints and once on the types;
# [--beside release|PROGRAM] also measures the last release, or the build of this cli/rowbell.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

take_beside "$@"
beside=$(bench_beside "$beside")
bench_npm
# A vacuum or a checkpoint would fall into one short run and not into the next.
bench_start autovacuum=off checkpoint_timeout=1d max_connections=300
if [ -n "$beside" ]; then
    sql 'create database beside'
    build_directory=$beside migrate "$pg_url/beside" >"$run/migrate.log" 2>&1 || die "$(cat "$run/migrate.log")"
fi
ulimit -n "$(ulimit -Hn)"
export ROWBELL_ENVIRONMENT=bench # each load runs on a copy, which delivers only if its dispatcher claims it
BENCH_POSTGRES=$pg_url BENCH_BINARIES=$build_directory BENCH_BINARIES_BESIDE=$beside BENCH_DIRECTORY=$run \
    "$node" "$root/bench/tenants/main.mjs" "${options[@]}" &
background+=($!)
wait $!
