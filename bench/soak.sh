#!/usr/bin/env bash
# The fleet under a steady load with a retention of two minutes: do CPU per event, latency or table sizes grow?
# [--minutes N] measured (30); [--rate N] events a second, 8 in each commit (200);
# [--warm-up N] minutes before that (6). Sizes must grow until then: 2 minutes fill the retention, pruning comes
# once a minute, and an index reuses a page only after a second vacuum.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
. "$root/bench/fleet/lib.sh"
# The default of a minute is half of this retention. Sizes would then depend on the drifting gap between pruning and vacuum.
postgres_settings=(autovacuum_naptime=10s)
fleet_bench soak "$@"
