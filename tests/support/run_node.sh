#!/usr/bin/env bash
# run_node.sh FILE: runs the tests of one file in JavaScript, and prints TAP.
# With ROWBELL_TEST_OWN_NETWORK, they and all that they start have only a loopback of their own. That needs root.
set -uo pipefail
if [ -n "${ROWBELL_TEST_OWN_NETWORK:-}" ]; then
    unset ROWBELL_TEST_OWN_NETWORK
    exec unshare --net sh -c 'ip link set lo up && exec "$@"' sh "$0" "$@"
fi
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
export ROWBELL_TEST_CRASHED=$folder/crashed

run() {
    local pattern
    pattern=$(sed 's/[][\\^$.*+?(){}|/]/\\&/g' <<<"${ROWBELL_TEST_FILTER:-}")
    "$ROWBELL_TEST_NODE" --test-reporter=tap ${pattern:+--test-name-pattern="$pattern"} "$1" >"$folder/tap" 2>&1
}

# A file is repeated once if the browser's own process has crashed (tests/support/chromium.mjs).
run "$1" || { [ -e "$ROWBELL_TEST_CRASHED" ] && echo '# Chromium crashed, so this is a second run' && run "$1"; }
status=$?
cat "$folder/tap"
exit $status
