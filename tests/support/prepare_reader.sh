#!/usr/bin/env bash
# prepare_reader.sh [--no-roles]: gives the server at pg_url the reader's login `you`, and the database `migrated`.
set -euo pipefail
as_superuser() { psql -qXAt -v ON_ERROR_STOP=1 "${pg_url:?}/$1" "${@:2}"; }

# The superuser's password, in the stored form that is cheap to check (pg_set_password in dev/lib.sh).
password=$(as_superuser postgres -c "select rolpassword from pg_authid where rolname = 'postgres'")
rights='createdb createrole'
[ $# -eq 0 ] || rights=
as_superuser postgres -c "create role you login $rights password '$password'" -c 'create database migrated owner you'
log=$("$ROWBELL_TEST_BIN/cli/rowbell" migrate "$@" --database-url "${pg_url/\/\/postgres:/\/\/you:}/migrated" 2>&1) ||
    { echo "$log" >&2 && exit 1; }
# As in the template of dev/test. Each call takes one step.
as_superuser migrated -c 'select rowbell.set_stream(true)' -c 'select rowbell.set_stream(true)' >/dev/null
as_superuser migrated -f "$(dirname "$0")/compact_catalog.sql"
