-- Up to schema 68, rowbell.replay does its work in this function. A call that waits for an upgrade goes on here.
create or replace function rowbell.replay_as(
  subscription text, since timestamptz, until timestamptz, after_seq bigint, most int, dry_run boolean, again boolean,
  types text[], rate float8, start_at timestamptz, ticket text default rowbell.caller_ticket())
returns table (queued bigint, last_seq bigint, looked_at bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  return query select r.queued, r.last_seq, r.looked_at from rowbell.replay_counted(
    subscription, since, until, after_seq, most, dry_run, again, types, rate, start_at, ticket) r;
end $$;
