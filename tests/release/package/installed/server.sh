#!/usr/bin/env bash
# Runs inside the booted root of debian.sh. Follows docs/setup/installing.md, then upgrades and removes the package.
set -euo pipefail
trap 'echo "failed: line $LINENO: $BASH_COMMAND"; journalctl -n 12 --no-pager -u "rowbell*"' ERR

url=postgres://app:x@localhost/app
# commands FILE HEADING: the first shell block below the heading.
commands() { sed -n "/^## $2\$/,\$p" "$1" | sed "1,/^\`\`\`sh/d; /^\`\`\`\$/,\$d; s/sudo //; s|postgres://you@host/app|$url|"; }
wait_for() {
    local end=$((SECONDS + 90))
    until "$@"; do
        [ $SECONDS -lt $end ] || return 1
        sleep 0.1
    done
}
is_true() { [ "$(psql -XAt $url -c "$1")" = t ]; }

pg_createcluster --start --locale C.UTF-8 "$(ls /usr/lib/postgresql)" main -- --no-sync >/dev/null
runuser -u postgres -- psql -q -c "create role app login password 'x'" -c 'create database app owner app'
psql -q $url -c 'create table posts (id serial primary key)'

echo '== from the installed package to a verified webhook'
time {
    export DATABASE_URL=$url
    rowbell migrate --no-roles >/dev/null
    rowbell publish posts >/dev/null
    rowbell dev --inbox 'posts.*' >dev.log 2>&1 &
    dev=$!
    wait_for grep -s 'inbox: subscription' dev.log
    psql -q $url -c 'insert into posts default values'
    wait_for grep 'signature verified' dev.log
}

echo '== the services deliver to the same inbox'
for name in relay dispatcher gateway portal; do wait_for grep -q "${name}_started" dev.log; done
mapfile -t children < <(sed -n 's/.* runs as process //p' dev.log)
kill -STOP "${children[@]}"
psql -q $url -c "select pg_terminate_backend(pid) from pg_stat_activity where application_name like 'rowbell-%'" >/dev/null
echo ROWBELL_ALLOW_EGRESS=127.0.0.1 >/etc/rowbell/dispatcher.env
eval "$(commands installing.md systemd)"
psql -q $url -c 'insert into posts default values'
wait_for grep 'signature verified.*posts/2' dev.log
kill -CONT "${children[@]}"
kill $dev
wait $dev

echo '== a wrong configuration is reported before the start'
if systemctl start rowbell-gateway@1 2>/dev/null; then false; fi
wait_for bash -c 'journalctl -t rowbell | grep -m 1 -e --auth'

echo '== a gateway starts before the application that it calls'
printf '%s\n' ROWBELL_AUTH=callout ROWBELL_CALLOUT_URL=http://127.0.0.1:1/ >/etc/rowbell/gateway-1.env
systemctl restart rowbell-gateway@1
wait_for bash -c 'journalctl -t rowbell | grep -m 1 -e --callout-url'
echo ROWBELL_AUTH=none >/etc/rowbell/gateway-1.env
systemctl restart rowbell-gateway@1

echo '== the portal has its own login, and nothing of rowbell.env'
runuser -u postgres -- psql -q app -c "create role portal login password 'x'" -c 'grant usage on schema rowbell to portal'
echo SHARED=1 >>/etc/rowbell/rowbell.env
eval "$(commands installing.md 'The portal' | sed 's|PASSWORD@host|x@localhost|')"
[ "$(grep -cz SHARED "/proc/$(systemctl show --property MainPID --value rowbell-portal@1)/environ" || true)" = 0 ]
units=(rowbell-{relay,dispatcher,gateway,portal}@1)
processes() { systemctl show --property MainPID --value "${units[@]}" | xargs; }

echo '== the console is off until it has a token'
[ "$(systemctl is-enabled rowbell-console)" = disabled ]
eval "$(commands console.md systemd)"
console_status() (
    body='{"command":"status"}'
    exec 3<>/dev/tcp/127.0.0.1/8070
    printf 'POST /run HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer %s\r\nContent-Length: %s\r\n\r\n%s' \
        "$(cat /etc/rowbell/console-token)" ${#body} "$body" >&3
    grep -q '"exit":0' <&3
)
wait_for console_status

echo '== hardening'
for unit in "${units[@]}" rowbell-console; do
    systemctl is-active "$unit"
    systemd-analyze security --threshold 15 "$unit" | tail -1
done
runuser -u rowbell -- test ! -r /etc/rowbell/rowbell.env
ls /usr/share/man/man1/rowbell{,-relay,-dispatcher,-gateway,-portal}.1.gz >/dev/null

echo '== an upgrade leaves the processes running; the target restarts them'
before=$(processes)
dpkg --install rowbell_*.deb >/dev/null
[ "$(processes)" = "$before" ]
systemctl is-enabled rowbell.target
systemctl restart rowbell.target
systemctl start "${units[@]}"
[ "$(processes)" != "$before" ]

echo '== the release step runs as a unit'
mkdir -p /etc/rowbell-release/schemas
echo '{"type": "object"}' >/etc/rowbell-release/schemas/released.json
echo 'types: {released: {schema: schemas/released.json}}' >/etc/rowbell-release/rowbell.yaml
systemctl start rowbell-release
is_true "select rowbell.export() -> 'types' ? 'released'"
rm -r /etc/rowbell-release

echo '== serve runs as one unit'
systemctl enable --now rowbell-serve
systemd-analyze security --threshold 15 rowbell-serve | tail -1
systemctl disable --now rowbell-serve
[ "$(systemctl show --property Result --value rowbell-serve)" = success ]

echo '== removal'
eval "$(commands installing.md Uninstalling | sed 's/^apt /apt-get -qqy /')"
is_true "select to_regnamespace('rowbell') is null and count(*) = 2 from posts"
[ "$(processes)" = '0 0 0 0' ]
[ ! -e /usr/bin/rowbell ]
touch passed
