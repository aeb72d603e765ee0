#!/bin/bash
# On an empty volume: a cluster with POSTGRES_DB, and the password of POSTGRES_PASSWORD or its file, made by a server that listens on its
# socket only. Other commands than postgres are run as they are.
set -eu
[ "$1" = postgres ] || exec "$@"
mkdir -p "$PGDATA"
chmod 00700 "$PGDATA" || true
if [ "$(id -u)" = 0 ]; then
    chown -R postgres "$PGDATA"
    exec setpriv --reuid postgres --regid postgres --init-groups "$0" "$@"
fi
[ ! -s "$PGDATA/PG_VERSION" ] || exec "$@"

# With its own PGDATA, the official image of 18 refuses the data and the mount point of earlier versions.
if [ "$PGDATA" = "/var/lib/postgresql/$PG_MAJOR/docker" ] &&
    { grep -qs . /var/lib/postgresql{,/data,/*/docker}/PG_VERSION || mountpoint -q /var/lib/postgresql/data; }; then
    echo 'Error: in 18+, these Docker images are configured to store database data in major-version-specific directories' >&2
    exit 1
fi
password=${POSTGRES_PASSWORD:-$(cat "${POSTGRES_PASSWORD_FILE:?is needed to make a cluster}")}
# shellcheck disable=SC2086 # several words
initdb --username=postgres --pwfile=<(echo "$password") --encoding=UTF8 ${POSTGRES_INITDB_ARGS:-}
echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >>"$PGDATA/pg_hba.conf"
echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
pg_ctl start -w -o "-c listen_addresses=''"
[ "${POSTGRES_DB:-postgres}" = postgres ] || createdb -U postgres "$POSTGRES_DB"
pg_ctl stop -w -m fast
exec "$@"
