-- The numbers behind an endpoint's chart.

-- Answers get_history. It counts the endpoint's list of attempts, so the chart agrees with that list at once. Where a
-- step has too many to count, the number comes from the samples in subscription_history.
create or replace function rowbell.portal_history(endpoint_id int, parameters jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  most   constant int := 1000;
  wanted constant text := rowbell.input_text(parameters, 'period', 'hour|day|week', 'hour, day or week');
  step   interval;
  steps  int;
  grain  int;   -- the minutes of a sample
begin
  select p.step, p.steps, p.grain into step, steps, grain
    from (values ('hour', interval '2 minutes', 30, 1), ('day', '1 hour', 24, 60), ('week', '6 hours', 28, 60))
      as p (name, step, steps, grain)
   where p.name = coalesce(lower(wanted collate "C"), 'day');
  return jsonb_build_object('data', array(
    select jsonb_build_object(
             'since', s.since, 'until', s.since + step, 'exact', bool_and(c.counted <= most),
             'succeeded', sum(n.attempts) filter (where not outcome), 'failed', sum(n.attempts) filter (where outcome))
      from (select date_bin(step, now(), 'epoch') - back * step from generate_series(0, steps - 1) as back) as s (since)
     cross join unnest('{true,false}'::boolean[]) as outcome
     cross join lateral (
       select count(*) as counted
         from (select from rowbell.endpoint_attempts k
                where k.subscription_id = endpoint_id and k.failed = outcome
                  and k.started_at >= s.since and k.started_at < s.since + step limit most + 1) x) c
     cross join lateral (
       select greatest(c.counted, sum((
                select case when outcome then h.failed else h.delivered end from rowbell.subscription_history h
                 where (h.step_minutes, h.started_at, h.subscription_id) = (grain, sampled_at, endpoint_id))))
         from generate_series(s.since, s.since + step - interval '1 minute', grain * interval '1 minute') as sampled_at
        where c.counted > most) as n (attempts)
     group by s.since order by s.since));
end $$;
