#!/usr/bin/env bash
# Your own serializer in Node and Python, from a commit to its webhooks: for one row, and for a statement that changes many.
# [--rows N] of that statement (5000); [--commits N] of one row (200); [--rounds N] of that statement (3); [--only node|python].
#
# Each order has three lines, which the serializer reads with one query. The worker has a concurrency of 10.
# For one row, the table divides the median by the times at which the tracker, the worker and the receiver had it.
set -euo pipefail
# shellcheck source=bench/lib.sh
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
# shellcheck source=bench/fleet/lib.sh
. "$root/bench/fleet/lib.sh"
python_need
export BENCH_PYTHON=$python_bin/python
fleet_bench serializer "$@"
