#!/usr/bin/env bash
# debian.sh RELEASE [DEB]: builds and lints the package, unless DEB is given. Then installs it in a disposable root that has only
# systemd and PostgreSQL, boots that root without a network, and runs server.sh there.
set -euo pipefail
. "$(dirname "${BASH_SOURCE[0]}")/../../../../dev/lib.sh"
cd "$root"
release=$1

packages_need package_boot
[ $# -gt 1 ] || dev/on "$release" tests/release/package/installed/lint.sh
dev/on "$release-server" bash -ec '. dev/lib.sh; packages_need package_server'

machine=$(mktemp -d "$state/on/machine-XXXXXX")
machine_remove() { rm -rf --one-file-system "$machine"; }
at_exit machine_remove
cp -a "$state/on/$release-server/root/." "$machine"
rm "$machine/etc/dpkg/dpkg.cfg.d/rowbell" # it excludes man pages
cp "${2:-$(echo "$state/on/$release"/state/package/rowbell_*.deb)}" docs/setup/installing.md docs/operations/console.md tests/release/package/installed/server.sh "$machine/srv"
cat >"$machine/etc/systemd/system/test.service" <<'END'
[Unit]
Requires=multi-user.target
After=multi-user.target
SuccessAction=exit
FailureAction=exit
[Service]
Type=oneshot
TimeoutStartSec=10min
WorkingDirectory=/srv
ExecStart=/srv/server.sh
StandardOutput=file:/srv/log
END

export SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1
nspawn=(systemd-nspawn --quiet --register=no --keep-unit --link-journal=no --console=pipe --directory "$machine")
"${nspawn[@]}" bash -c 'apt-get update -qq && time apt-get install -qqy --no-install-recommends /srv/rowbell_*.deb >/dev/null' </dev/null
"${nspawn[@]}" --private-network --boot systemd.unit=test.service </dev/null || true
cat "$machine/srv/log"
[ -e "$machine/srv/passed" ]
