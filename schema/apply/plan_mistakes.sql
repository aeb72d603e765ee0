-- The mistakes (routing/mistakes.sql) of a whole document. A step refuses those of its own entry. But a change of a
-- table or a type can also make one in another entry, which a later step may mend. So these are looked for at the end.

-- Returns the mistakes of a document's stored types and subscriptions. `key` has the mistake and the entry's number, so
-- it outlasts a rename. is_named is false for a subscription of the file that the document has under another name.
create or replace function rowbell.document_mistakes(caller name, document jsonb, schemas name[])
returns table (object text, name text, mistake text, key text, is_named boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  -- Such tables come later, as those of the first tenant do.
  awaits_tables constant boolean := exists (
    select from jsonb_each(document -> 'tables') e
     where case when document ? 'subscriptions' and rowbell.plan_is_pattern(e.key, schemas)
                then not exists (select from rowbell.plan_tables_chosen(jsonb_build_object(e.key, e.value), schemas))
           end);
begin
  return query
    select 'type', t.type, m, concat('type ', t.id, ' ', m), true
      from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
     cross join lateral (select unnest(rowbell.object_mistakes(caller, o))
                          where document -> 'types' ? t.type and rowbell.may_manage(caller, t.owner)) as f (m)
    union all
    select 'subscription', s.name, m.mistake, concat(s.id, ' ', m.mistake), document -> 'subscriptions' ? s.name
      from (select k.id, k.name from rowbell.subscriptions k
             where k.name = any (array(select unnest(array[e.key, e.value ->> 'renamed_from'])
                                         from jsonb_each(document -> 'subscriptions') e))
               and rowbell.may_manage(caller, k.owner) and not rowbell.is_internal(k)
            union
            select k.id, k.name from rowbell.managed g join rowbell.subscriptions k on k.id = g.subscription_id
             where g.file = coalesce(document ->> 'name', 'default') and rowbell.may_manage(caller, k.owner)) s
     cross join rowbell.subscription_mistakes(s.id, caller) m
     where not (m.is_early and awaits_tables);
end $$;

-- Returns the steps, which have been rehearsed, and one with a problem for each mistake that is not `known`. It warns
-- of the known ones also in the CLI's apply, because no step repeats them. known NULL: no step has changed anything.
create or replace function rowbell.plan_with_mistakes(
  caller name, document jsonb, schemas name[], steps rowbell.plan_step[], known text[])
returns rowbell.plan_step[]
language plpgsql stable set search_path = pg_catalog, pg_temp set client_min_messages = warning as $$
declare
  entry record;
  step  rowbell.plan_step;
begin
  for entry in
      select * from rowbell.document_mistakes(caller, document, schemas) m
       where m.is_named and not exists (select from unnest(steps) s
                                         where (s.object, s.name) = (m.object, m.name)
                                           and coalesce(s.problem, s.broken, s.denied) is not null)
       order by m.object desc, m.name loop
    if known is null or not exists (select from rowbell.mistakes_new(array[entry.key], known)) then
      raise warning 'rowbell: % % is stored with a mistake: %', entry.object, entry.name, entry.mistake;
    else
      step := rowbell.plan_step_new(caller, coalesce(document ->> 'name', 'default'), entry.object, entry.name);
      step.problem := entry.mistake;
      steps := steps || step;
    end if;
  end loop;
  return steps;
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Does that for rowbell.apply. Before the steps, `known` is NULL, and it returns the keys of the mistakes. After them,
-- it raises an error if there is another.
create or replace function rowbell.apply_check_mistakes(
  document jsonb, schemas name[], known text[], ticket text default rowbell.caller_ticket())
returns text[]
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
begin
  if known is null then
    return array(select m.key from rowbell.document_mistakes(caller, document, schemas) m);
  end if;
  perform rowbell.refuse('rowbell', format('%s %s: %s', m.object, m.name, m.mistake))
     from rowbell.document_mistakes(caller, document, schemas) m cross join rowbell.mistakes_new(array[m.key], known)
    where m.is_named;
  return known;
end $$;
