-- Adds or replaces a schedule, with the arguments of rowbell.add_schedule.
-- Parameters:
--   @name
--   @cron
--   @type
--   @zone
--   @data
--   @scope
--   @subject
--   @catch_up
--   @owner
-- Rows: its next three times. Locks: the schedule.
select n.at, to_char(n.at at time zone z.zone, 'Dy YYYY-MM-DD HH24:MI ') || z.zone as local_time
  from coalesce(@zone::text, 'UTC') as z (zone),
       unnest(rowbell.add_schedule(@name, @cron, @type, z.zone, @data::jsonb, @scope, @subject,
                                   @catch_up::int, @owner::name)) as n (at);
