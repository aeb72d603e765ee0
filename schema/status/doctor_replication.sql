-- The checks of rowbell.doctor for a logical subscriber. A subscriber copies either only the application's tables, or
-- Rowbell's tables too, to take over later.

-- Returns doctor's findings about logical replication. For a copy of Rowbell's tables, it reports the copy itself,
-- tables that are not fully copied, and running relays and dispatchers. For another subscriber, it reports published
-- tables whose replicated changes are not captured.
create or replace function rowbell.doctor_replication() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with copied as (
    select c.oid::regclass::text as name, r.srsubstate as state
      from pg_class c left join pg_subscription_rel r on r.srrelid = c.oid
     where c.relkind = 'r' and c.relpersistence = 'p' and rowbell.is_logical_copy()
       and (c.relnamespace = 'rowbell'::regnamespace or r.srrelid is not null))
  select 'half copied', null, 'logical replication',
         concat_ws('; ',
                   'in no subscription: ' || string_agg(c.name, ', ' order by c.name) filter (where c.state is null),
                   'still being copied: ' || string_agg(c.name, ', ' order by c.name) filter (where c.state <> 'r')),
         rowbell.remedy_of(sql => 'select srrelid::regclass, srsubstate from pg_subscription_rel order by 1')
    from copied c where c.state is distinct from 'r' having count(*) > 0
  union all
  select 'logical subscriber', null, 'logical replication', 'it copies Rowbell''s tables from another database',
         rowbell.remedy_of(sql => 'select subname, latest_end_time from pg_stat_subscription')
   where rowbell.is_logical_copy()
  union all
  select 'process on a subscriber', null, format('%s %s on %s', p.program, p.pid, p.host),
         'it delivers what the original delivers, and its writes can stop replication',
         rowbell.process_remedy('stop', p.program)
    from rowbell.processes p where p.program in ('rowbell-relay', 'rowbell-dispatcher') and rowbell.is_logical_copy()
  union all
  select 'applied without triggers', 'table', p.relation::text,
         'logical replication fires no triggers: its changes are not captured',
         rowbell.remedy_of(sql => format('select rowbell.unpublish(%L)', p.relation))
    from rowbell.published_tables() p
   where exists (select from pg_subscription_rel)
     and rowbell.is_replicated(array(select rowbell.publish_relations(p.relation)));
end;
