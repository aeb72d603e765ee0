#!/usr/bin/env bash
# Runs the benchmarks of bench/report/plan.mjs, records them in bench/results.json, and rewrites the figures in the docs.
# [RUN...] only these runs; [--list] the runs; [--docs] only rewrites the docs;
# [--check] fails unless each record is of this version, and from one idle machine;
# [--smoke] tiny sizes, to check the scripts; it writes only to .rowbell/smoke.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
[ -z "${BENCH_BUILD:-}" ] || die 'all records the figures of this tree, so it takes no --build' 2
packages_need node
exec "$(node_find)" "$root/bench/report/all.mjs" "$@"
