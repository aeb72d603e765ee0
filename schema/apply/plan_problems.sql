-- The problems (problems/) of a whole document. A change of a table or a type can make one in another entry, which a
-- later step may mend. So they are read before the first step and after the last.

-- Returns the caller's stored entries that a document names. `with_others`: also the other subscriptions of its file,
-- one of which may be about to get a name of the document.
create or replace function rowbell.document_entries(caller name, document jsonb, with_others boolean)
returns rowbell.entries
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (array(select t.id from jsonb_object_keys(document -> 'types') as k join rowbell.event_types t on t.type = k
                 where rowbell.may_manage(caller, t.owner)),
          array(select s.id from rowbell.subscriptions s
                 where s.name = any (array(
                         select unnest(array[e.key, case when with_others then e.value ->> 'renamed_from' end])
                           from jsonb_each(document -> 'subscriptions') e
                         union all
                         select k.name from rowbell.managed m join rowbell.subscriptions k on k.id = m.subscription_id
                          where with_others and m.file = coalesce(document ->> 'name', 'default')))
                   and rowbell.may_manage(caller, s.owner) and not rowbell.is_internal(s)))::rowbell.entries;
end $$;

-- Returns the mildest severity that counts for a document. If a pattern matches no table yet, its tables come later, as
-- those of the first tenant do.
create or replace function rowbell.document_severity(document jsonb, schemas name[]) returns rowbell.severity
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return case when exists (
    select from jsonb_each(document -> 'tables') e
     where case when document ? 'subscriptions' and rowbell.plan_is_pattern(e.key, schemas)
                then not exists (select from rowbell.plan_tables_chosen(jsonb_build_object(e.key, e.value), schemas))
           end) then 'error' else 'early' end::rowbell.severity;
end $$;

-- Returns the steps, which have been rehearsed, and one more for each problem that is not `known`. It warns of the
-- known ones also in the CLI's apply, because no step repeats them. known NULL: no step has changed anything.
-- is_whole: false after a step has failed, when only the entries that were stored are as the document has them.
create or replace function rowbell.plan_with_problems(
  caller name, document jsonb, schemas name[], steps rowbell.plan_step[], known text[], is_whole boolean default true)
returns rowbell.plan_step[]
language plpgsql stable set search_path = pg_catalog, pg_temp set client_min_messages = warning as $$
declare
  entry record;
  step  rowbell.plan_step;
begin
  for entry in
      select p.* from rowbell.change_problems(caller, rowbell.document_entries(caller, document, false), known, case
               when is_whole then rowbell.document_severity(document, schemas) else 'error' end) with ordinality p
       where (select coalesce(bool_and(coalesce(s.problem, s.broken, s.denied) is null
                                       and (is_whole or p.is_new and s.action <> 'none')), is_whole)
                from unnest(steps) s where (s.object, s.name) = (p.kind, p.name))
       order by p.kind desc, p.name, p.ordinality loop
    if known is null or not entry.is_new then
      raise warning 'rowbell: % % is stored with a problem: %', entry.kind, entry.name, entry.text;
    else
      step := rowbell.plan_step_new(caller, coalesce(document ->> 'name', 'default'), entry.kind, entry.name);
      step.problem := entry.text;
      steps := steps || step;
    end if;
  end loop;
  return steps;
end $$;

-- INTERNAL for record, publish, subscribe, index, operator.
-- Begins the change of rowbell.apply if `known` is NULL, and returns that. Otherwise it ends the change.
create or replace function rowbell.apply_check(
  document jsonb, schemas name[], known text[], refused rowbell.severity, ticket text default rowbell.caller_ticket())
returns text[]
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller  constant name := rowbell.caller_of(ticket, 'rowbell.apply');
  entries constant rowbell.entries := rowbell.document_entries(caller, document, with_others => known is null);
begin
  if known is null then
    return rowbell.change_begin(caller, entries);
  end if;
  perform rowbell.change_end(caller, entries, known, null, refused,
                             least(refused, rowbell.document_severity(document, schemas)));
  return known;
end $$;
