-- How far trackers are, for status, doctor, deliver and apply.

-- INTERNAL for operator.
-- Returns a row for each tracker that has a type, also one that has ended.
--   state       paused, stopped, first walk, walk, or following
--   rows_total  an estimate. Like rows_done, it is NULL outside of a walk.
create or replace function rowbell.tracker_states()
returns table (id int, name text, types text[], state text, begun_at timestamptz, rows_done bigint, rows_total bigint,
               problem text)
language plpgsql stable security definer rows 5 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return query
    select s.id, s.name, k.types,
           case when s.state <> 'active' then 'paused' when t.problem is not null then 'stopped'
                when t.begun_at is null then 'first walk' when t.walk_phase is not null then 'walk'
                else 'following' end,
           t.begun_at, walk.rows_done, walk.rows_total, t.problem
      from (select o.subscription_id, min(o.source ->> 'from') as root,
                   array_agg((select y.type from rowbell.event_types y where y.id = o.type_id)
                             order by o.settings ? 'until_seq', o.source ? 'of', o.type_id) as types
              from rowbell.built_types() o where o.source ? 'track' group by o.subscription_id) k
     cross join lateral (select x.id, x.name, x.state from rowbell.subscriptions x
                          where x.id = k.subscription_id offset 0) s   -- one lookup for each tracker
      left join rowbell.trackers t on t.subscription_id = s.id
      left join lateral (
        select coalesce(t.rows_done, 0) as rows_done,
               greatest(t.rows_done,
                        rowbell.table_rows_expected((rowbell.published_named(k.root)).relation)) as rows_total
         where t.walk_phase is not null or t.begun_at is null) walk on true
     order by s.name;
end $$;
