-- Sets the name that pg_stat_activity shows. Only on the session that holds the shards, which no pooler shares.
-- Parameters: $1 text. Rows: 1. Locks: none. Index: none.
select set_config('application_name', $1::text, false);
