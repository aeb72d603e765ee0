#!/usr/bin/env bash
# The portal: the time for a page of attempts when the table is ten times larger, and while others flood the API.
# Then the log of events, its search and the polls of pull endpoints, with ten times the events of other customers.
# [--attempts N] in the larger database (10000000); [--rounds N] (3); [--seconds N] for each measurement of a round (5);
# [--connections N] of a flood (128).
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=bench/fleet/lib.sh
. "$root/bench/fleet/lib.sh"
# With these settings, the load of the attempts writes no WAL.
postgres_settings=(wal_level=minimal max_wal_senders=0 autovacuum=off)
fleet_bench portal "$@"
