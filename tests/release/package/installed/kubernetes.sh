#!/usr/bin/env bash
# Validates the kustomize base, alone and with its components.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../../../dev/lib.sh"
cd "$root/tests/release/package/installed"

packages_need kubernetes node
npm install --no-package-lock --no-audit --no-fund --ignore-scripts --loglevel=error
for directory in "$root/packaging/kubernetes/base" overlay; do
    kubectl kustomize "$directory" | "$(node_find)" manifests.mjs
done
