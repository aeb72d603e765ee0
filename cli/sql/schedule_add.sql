-- Adds or replaces a schedule. Parameters: as in rowbell.add_schedule. Rows: its next three times. Locks: the schedule.
select n.at, to_char(n.at at time zone z.zone, 'Dy YYYY-MM-DD HH24:MI ') || z.zone as local_time
  from coalesce($4::text, 'UTC') as z (zone),
       unnest(rowbell.add_schedule($1, $2, $3, z.zone, $5::jsonb, $6, $7, $8::int, $9::name)) as n (at);
