#!/usr/bin/env bash
# Builds the package, and checks it with lintian, zsh and fish.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../../../dev/lib.sh"

packages_need package_lint
package=$("$root/dev/package")
lintian --allow-root --fail-on error,warning "$package"
cd "$state/package/source/debian/rowbell/usr/share"
fish -c 'source fish/vendor_completions.d/rowbell.fish; complete -C "rowbell --database-url x subscription add w"' | grep ^webhook
zsh -c '_describe() { print -l ${(P)2} }; words=(rowbell subscription add w) CURRENT=4; . zsh/vendor-completions/_rowbell' | grep ^webhook
