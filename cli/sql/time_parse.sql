-- Converts a `struct moment` to a point in time.
-- Parameters:
--   @age_ms          the time before now, or NULL
--   @local_time
--   @offset_seconds  of @local_time, or NULL
--   @zone            of @local_time, or NULL
-- One row: the time, in how many ways it can be read (the clocks change), and the time in words. Locks: none.
with readings as (
  select now() - @age_ms::bigint * interval '1 millisecond' as at where @age_ms is not null
  union
  select r.at
    from (values (@local_time::timestamp - interval '1 day'), (@local_time + interval '1 day')) as near (local),
         coalesce(@offset_seconds::int * interval '1 second',
                  near.local - (near.local at time zone @zone::text at time zone 'UTC')) as shift,
         lateral (select (@local_time - shift) at time zone 'UTC') as r (at)
   where @age_ms is null and (@zone is null or r.at at time zone @zone = @local_time)
)
select min(at)::text, count(*), coalesce(to_char(min(at), 'FMDD FMMonth YYYY, HH24:MI:SS "UTC"'), min(at)::text)
  from readings;
