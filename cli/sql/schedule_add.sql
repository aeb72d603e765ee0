-- Adds or replaces a schedule, with the arguments of rowbell.add_schedule and the options of set_schedule.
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
--   @latest_only
-- Rows: its next three times. Locks: the schedule.
with added as materialized (
  select z.zone, rowbell.add_schedule(@name, @cron, @type, z.zone, @data::jsonb, @scope, @subject,
                                      @catch_up::int, @owner::name) as times
    from coalesce(@zone::text, 'UTC') as z (zone)
),
changed as materialized (
  select a.*,
         rowbell.set_schedule(@name, jsonb_build_object('latest_only', @latest_only::boolean), @scope, @owner::name)
    from added a
)
select n.at, to_char(n.at at time zone c.zone, 'Dy YYYY-MM-DD HH24:MI ') || c.zone as local_time
  from changed c, unnest(c.times) as n (at);
