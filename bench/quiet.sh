#!/usr/bin/env bash
# Webhooks, jobs and streams for 1,000 customers, from two orders a second to flat out, beside hand-written triggers (bench/quiet/README.md).
# [--only PART,...] of object_lone, object, object_busy, object_writers, object_rate, row and row_writers, which are the default,
# and the same parts with row, job or stream in place of object; [--rounds N] (2); [--seconds N] of each load (5 to 15, by its rate);
# [--alone] without the peers; [--beside release|PROGRAM] also measures the last release, or the build of this cli/rowbell.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

take_beside "$@"
beside=$(bench_beside "$beside")
bench_npm
# A vacuum or a checkpoint would fall into one short run and not into the next. commit_delay must also delay a lone commit.
bench_start autovacuum=off checkpoint_timeout=1d commit_siblings=0
ulimit -n "$(ulimit -Hn)"
BENCH_POSTGRES=$pg_url BENCH_BINARIES=$build_directory BENCH_BINARIES_BESIDE=$beside BENCH_DIRECTORY=$run \
    "$node" "$root/bench/quiet/main.mjs" "${options[@]}" &
background+=($!)
wait $!
