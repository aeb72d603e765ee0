-- The checks of rowbell.doctor for what migrations have done to the columns of published tables.

-- Returns what capture does without a lost column, or NULL if only the column's own values and changes are missing.
create or replace function rowbell.lost_column_effect(publication rowbell.published, lost name) returns text
language sql stable
return case when lost = (publication).scope
              then 'no tenant gets its changes. Bring it back, or choose another scope; without one, its addresses go '
                   'to all subscribers of unscoped events'
            when lost = any ((publication).subscope) then 'only streams of a wider scope get its changes'
            when lost = any ((publication).key || (publication).soft_delete) then 'its events name no row' end;

-- Returns the findings about captured columns that were lost or renamed, for rowbell.doctor_publications.
create or replace function rowbell.doctor_columns()
returns table (problem text, relation regclass, detail text, sql text)
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return query
  select case when count(e.effect) > 0 then 'column is gone'
              when bool_or(c.now is null) then 'column is not captured' else 'column was renamed' end,
         p.relation,
         string_agg(case when c.now is null then concat_ws(': ', c.was, e.effect)
                         else format('%s is now %s', c.was, c.now) end, '; ' order by c.was),
         -- publish_command would write NAME=COLUMN, after which no new column can take that name over.
         case when p.include is not null and count(e.effect) = 0 and not exists (select from rowbell.published_heirs(p))
              then format('select rowbell.set_published(%L, ''{}'')', p.relation) else rowbell.publish_command(p) end
    from rowbell.published_tables() p cross join rowbell.published_columns(p) c
    left join rowbell.lost_column_effect(p, c.was) as e (effect) on c.now is null
   where p.relation is not null and c.was is distinct from c.now
   group by p.*, p.relation, p.include
  having bool_or(c.now is null) or not rowbell.capture_is_current(p);
end $$;

-- Returns the subscriptions that have missed a collection event which concerns them: they skipped a DDL event, or their
-- condition has poisoned its job. A finding ends with a backfill, or when that event or job is gone.
--
-- Only a subscription with values is taken to keep a copy, unless the event stands for writes that nobody has captured.
create or replace function rowbell.doctor_copies() returns setof rowbell.finding
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return query
  with latest as materialized (   -- a table may be truncated every minute
    select distinct on (w.published_id, e.type_id, e.scope, w.cause, w.suspects) w.*, e.*
      from rowbell.rewrites w
     -- `offset 0` keeps this a lookup by the event's seq.
     cross join lateral (select x.type_id, x.scope, x.op, x.occurred_at, x.fanout from rowbell.events x
                          where x.seq = w.event_seq and x.fanned_out_at is not null and x.poisoned_at is null
                          offset 0) e
     order by w.published_id, e.type_id, e.scope, w.cause, w.suspects, w.event_seq desc),
  missed as (
    select s.id, s.name, w.event_seq, p.id as published_id, p.name as table_name, w.cause
      from latest w
      join rowbell.published p on p.id = w.published_id
     cross join lateral (select r.subscription_id from rowbell.routes r
                          where r.type_id = w.type_id and (r.scope is null or w.scope in ('*', r.scope))
                         except select unnest(w.fanout)) as skipped (id)
      join rowbell.subscriptions s on s.id = skipped.id
     where s.created_at < w.occurred_at
       -- The others skip nothing. Their job may have been coalesced.
       and (s.kind in ('webhook', 'pull') or s.condition is not null or s.settings ?| '{body,bodies,skip_ddl}')
       and case when w.columns is null and w.op <> 'delete'
                  then s.settings ?| '{include,body,bodies,skip_ddl}' or s.condition_sides <> '{}'
                when not s.settings ? 'include' or s.settings @> '{"skip_ddl": true}' then false
                -- A condition that reads no old value judges a TRUNCATE as it does each delete.
                when w.op = 'delete' then s.condition is null or s.condition_sides && '{old,any}'
                                          or rowbell.has_own_template(s.settings)
                else w.suspects && (rowbell.values_columns(s) || rowbell.published_address(p)) end
    union all
    select s.id, s.name, j.event_seq, p.id, p.name,
           coalesce(rowbell.ddl_cause(j.event_seq), 'a change was not captured by row')
      from (select k.* from rowbell.jobs_waiting k where k.state = 'poisoned' limit 10000) j
     cross join lateral (select x.type_id from rowbell.events x where x.seq = j.event_seq and x.key is null offset 0) e
      join rowbell.event_types t on t.id = e.type_id
      join rowbell.published p on p.id = t.published_id
      join rowbell.subscriptions s on s.id = j.subscription_id
     where j.last_class = 'condition' and s.settings ? 'include')
  select 'copy is out of date', 'subscription', m.name,
         string_agg(distinct format('in table %s, %s', m.table_name, m.cause), '; '),
         rowbell.remedy_of(command => array['backfill', 'start', m.name], mend => '{backfill,start}')
    from missed m
   where not exists (select from rowbell.index_walks k
                      where k.subscription_id = m.id and k.published_id = m.published_id
                        and k.version_mark > m.event_seq)
   group by m.name;
end $$;
