-- The publications of a file whose tables have been dropped. No table names them, so they have steps of their own.

-- Returns those that the caller may remove. `name` is the table's last one, and is marked if another table has it now.
create or replace function rowbell.dropped_tables(caller name)
returns table (id int, file text, name text, published_name text, relation_schema name, relation_name name)
language sql stable
begin atomic
  select p.id, m.file,
         format('%s%I.%I', (select 'dropped ' from rowbell.published_candidates(p) limit 1),
                p.relation_schema, p.relation_name),
         p.name, p.relation_schema, p.relation_name
    from rowbell.managed m join rowbell.published_tables() p on p.id = m.published_id
   where p.relation is null and p.relation_name is not null
     and not exists (select from rowbell.published_candidates(p) c where (rowbell.published_of(c.relation)).id = p.id)
     and rowbell.may_manage(caller, (select t.owner from rowbell.event_types t where t.type = p.name || '.update'));
end;

-- Returns their steps. `steps` has those of the document's tables: a table that takes over the published name replaces
-- the publication by itself. `prune` is as in rowbell.plan_of.
create or replace function rowbell.plan_dropped_tables(
  caller name, document jsonb, steps rowbell.plan_step[], prune boolean, schemas name[])
returns setof rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  removed constant text[] := array(
    select e.key from jsonb_each(document -> 'tables') e
     where e.value = '{"remove": true}' and rowbell.plan_table_named(e.key, schemas) is null);
  step     rowbell.plan_step := rowbell.plan_step_new(caller, document ->> 'name', 'table', null);
  is_named boolean;
begin
  step.action := 'remove';
  step.changes := array['the table has been dropped'];
  for step.name, step.published, is_named in
      select d.name, d.id,
             removed && array[d.name, d.relation_schema || '.' || d.relation_name]
             or d.relation_schema = any (schemas)
                and removed && array[d.relation_name::text, quote_ident(d.relation_name)]
        from rowbell.dropped_tables(caller) d
       where (prune is not null or removed <> '{}') and d.file = step.file
         and not exists (select from unnest(steps) s where s.unique_name = d.published_name)
       order by d.name loop
    continue when prune is null and not is_named;
    return next case when prune or is_named then step else rowbell.plan_kept(step) end;
  end loop;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Deletes the publication of one of the caller's dropped tables, with its functions.
create or replace function rowbell.unpublish_dropped_as(published_id int, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.unpublish');
begin
  delete from rowbell.published p
   where p.id = published_id and exists (select from rowbell.dropped_tables(caller) d where d.id = published_id);
  if found and not rowbell.is_rehearsal() then
    begin
      perform rowbell.capture_drop(published_id);
    exception when dependent_objects_still_exist then
      null;   -- a detached partition still has the triggers, and doctor names it
    end;
  end if;
end $$;
