-- Converts a `struct moment` to a point in time. $1 bigint milliseconds before now, or NULL; $2 local time; $3 int its
-- offset in seconds, or NULL; $4 its zone, or NULL.
-- One row: the time, in how many ways it can be read (the clocks change), and the time in words. Locks: none.
with readings as (
  select now() - $1::bigint * interval '1 millisecond' as at where $1 is not null
  union
  select r.at
    from (values ($2::timestamp - interval '1 day'), ($2 + interval '1 day')) as near (local),
         coalesce($3::int * interval '1 second',
                  near.local - (near.local at time zone $4::text at time zone 'UTC')) as shift,
         lateral (select ($2 - shift) at time zone 'UTC') as r (at)
   where $1 is null and ($4 is null or r.at at time zone $4 = $2)
)
select min(at)::text, count(*), coalesce(to_char(min(at), 'FMDD FMMonth YYYY, HH24:MI:SS "UTC"'), min(at)::text)
  from readings;
