#!/usr/bin/env bash
# The whole path at its limit: 8 writers, 3 webhooks for each event and 1,000 streams, all on this machine.
# [--replicas N,...] of each process (1,2,4); [--seconds N] of each load, which runs twice (15).
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$root/bench/fleet/lib.sh"
fleet_bench path "$@"
