#!/usr/bin/env bash
# Webhooks, jobs and streams for 1,000 customers, from two orders a second to flat out, beside other systems (bench/quiet/README.md).
# [--only PART,...] of object_lone, object, object_busy, object_writers, object_rate, row and row_writers, which are the default,
# and the same parts with row, job or stream in place of object; [--rounds N] (2); [--seconds N] of each load (5 to 15, by its rate);
# [--once PART,...] further parts, for the first round only;
# [--alone] without the peers; [--beside release|PROGRAM] also measures the last release, or the build of this cli/rowbell.
# River (job) and Centrifugo (stream) are built with Go, or skipped without it.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=bench/sse/servers.sh
. "$root/bench/sse/servers.sh"

take_beside "$@"
beside=$(bench_beside "$beside")
bench_npm
river='' centrifugo=''
wants() { [[ ${options[*]} = *$1* && ${options[*]} != *--alone* ]]; }
if wants job; then
    if go=$(PATH=$PATH:/usr/local/go/bin command -v go); then
        river=$state/bench-river
        nice "$go" build -C "$root/bench/river" -buildvcs=false -o "$river" . || die 'cannot build bench/river'
    else
        say 'River is skipped: install Go to build it'
    fi
fi
if wants stream; then centrifugo_build; fi
# A vacuum or a checkpoint would fall into one short run and not into the next. commit_delay must also delay a lone commit.
bench_start autovacuum=off checkpoint_timeout=1d commit_siblings=0
ulimit -n "$(ulimit -Hn)"
BENCH_POSTGRES=$pg_url BENCH_BINARIES=$build_directory BENCH_BINARIES_BESIDE=$beside BENCH_DIRECTORY=$run \
    BENCH_RIVER=$river BENCH_CENTRIFUGO=${centrifugo:+$centrifugo_folder/centrifugo} \
    "$node" "$root/bench/quiet/main.mjs" "${options[@]}" &
background+=($!)
wait $!
