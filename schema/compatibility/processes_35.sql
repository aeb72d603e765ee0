-- Functions that only the processes of schema 35 call (previous_release.txt). They run with the caller's rights.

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
