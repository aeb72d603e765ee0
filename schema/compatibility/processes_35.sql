-- Functions that only the processes of schema 35 call (previous_release.txt).

-- Runs rowbell.timers_step without an upper bound.
create or replace function rowbell.fire_timers(
  since timestamptz, resume timestamptz, most int, out fired int, out failed int, out error text,
  out resume_at timestamptz, out settled timestamptz, out seek_ms float8, out wait_ms float8)
language sql
begin atomic
  select s.fired, s.failed, s.error, to_timestamp(s.resume_at),
         least(to_timestamp(s.first_second), date_trunc('second', now()) - interval '2 seconds'),
         s.seek_ms, (s.first_second - date_part('epoch', now())) * 1000
    from rowbell.timers_step(coalesce(date_part('epoch', since), 0)::bigint, 9223372036854775807,
                             date_part('epoch', resume)::bigint, most) s;
end;

-- Calls rowbell.walk_save.
create or replace function rowbell.index_walk_save(
  subscription int, name text, mark bigint, phase text, after_key text, rows_done bigint, refused text[] default '{}')
returns rowbell.index_walks
language sql
return rowbell.walk_save(subscription, name, mark, phase, after_key, rows_done, refused);

-- Calls rowbell.values_of_jobs for one job.
create or replace function rowbell.values_to_send(subscription_id int, seq bigint, attempt int)
returns table (data text, is_body boolean, traceparent text, denied text)
language sql stable security definer rows 1 set search_path = pg_catalog, pg_temp
begin atomic
  select v.data, v.is_body, v.traceparent, v.denied
    from rowbell.values_of_jobs(subscription_id, array[seq], array[attempt]) v;
end;

-- Calls rowbell.values_sizes for one event.
create or replace function rowbell.values_bytes(seq bigint) returns int
language sql stable security definer set search_path = pg_catalog, pg_temp
return (rowbell.values_sizes(array[seq]) -> seq::text)::int;
