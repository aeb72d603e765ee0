-- What a file no longer has stops. An object type ends, and a schedule is removed. A subscription keeps its earlier
-- jobs, and later ones are held (jobs/held.sql) until its entry returns or prune removes it.
--
-- That needs a whole file, and stops only what a whole file of its name has had: a migration's rowbell.apply may have
-- added other entries under that name. A plan has these entries as the key `had` of its document.

-- Returns the entries of a document, as rowbell.file_entries has them.
create or replace function rowbell.file_entries_of(document jsonb) returns text[]
language sql stable
return array(select object || ' ' || name
               from unnest('{table,type,subscription,schedule}'::text[]) as object
              cross join jsonb_each(document -> (object || 's')) e
              cross join unnest(array[e.key, e.value ->> 'renamed_from']) as name where name is not null);

-- INTERNAL for record, publish, subscribe, index, operator.
-- Notes the entries of a whole file, before its first step: if a later one fails, a rollback must stop what was added.
create or replace function rowbell.apply_entries_as(document jsonb, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  file_name constant text := left(coalesce(document ->> 'name', 'default'), 100);
  entries   constant text[] := rowbell.file_entries_of(document);
begin
  perform rowbell.caller_of(ticket, 'rowbell.apply');
  update rowbell.file_entries f set is_last = not f.is_last
   where f.file = file_name and f.is_last <> (f.entry = any (entries));
  insert into rowbell.file_entries
    select file_name, e, true from unnest(entries) as e where length(e) <= 300 on conflict do nothing;
end $$;

-- Returns the step for an entry that the document no longer has, given the step that would remove it.
create or replace function rowbell.plan_stopped(step rowbell.plan_step, document jsonb) returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if step.object = 'subscription' and exists (select from rowbell.subscriptions s
                                               where s.name = step.name and s.left_at is not null) then
    return rowbell.plan_kept(step, 'the file no longer has it, so its jobs are held: prune removes it');
  elsif step.object = 'table' or not document -> 'had' ? (step.object || ' ' || step.name) then
    return rowbell.plan_kept(step);
  elsif step.object = 'subscription' then
    return rowbell.plan_subscription(step, '{"stop": true}', prune => false, adopt => false);
  end if;
  step.effects := 'the file no longer has it'::text || step.effects;
  return step;
end $$;

-- Refuses a file that would stop something, and shares no entry with the last one. It may be another service's.
-- A problem of an entry is told first.
create or replace function rowbell.plan_check_stranger(document jsonb, steps rowbell.plan_step[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plan_refuse(format(
            'the file shares no entry with the last one of its name (%s), so it would stop %s. Give it a `name` of its '
            'own. If it replaces that file, add --prune', document ->> 'name',
            left(string_agg(s.object || ' ' || s.name, ', '), 300)))
     from unnest(steps) s
    where s.action in ('stop', 'remove') and s.object <> 'table'
      and not exists (select from unnest(steps) t where t.problem is not null)
   having count(*) > 0 and (select not bool_or(f.entry = any (rowbell.file_entries_of(document)))
                              from rowbell.file_entries f where f.file = document ->> 'name' and f.is_last);
end $$;
