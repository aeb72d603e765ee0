#!/bin/sh
# Prints the test files in JavaScript, as paths from tests/. They start in this order, which begins with the long stories of system/.
cd "$(dirname "$0")/.." && find . -name node_modules -prune -o -name '[!.]*.test.mjs' -printf '%P\n' | LC_ALL=C sort -r
