#!/usr/bin/env bash
# What steady single-row commits, each to 3 webhooks and a stream, cost PostgreSQL beside an unpublished table.
# [--rates N,...] commits a second (0,20,200,1000); [--replicas N,...] of each process (2); [--seconds N] for each (15);
# [--answer-ms N] the mean time that the receiver takes (0).
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=bench/fleet/lib.sh
. "$root/bench/fleet/lib.sh"
fleet_bench ordinary "$@"
