-- The names of columns and members select no event. But an export begins with such a name, and the value "email" may be
-- in everybody's events. And an application may use an address as a member's name, which the report must then tell.

-- Raises an error if the first held text is one of these names, in any style: `First Name` is first_name.
create or replace function rowbell.erasure_refuse_title(names text[]) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  style constant text := ' _-";,';
begin
  if strpos((rowbell.erased_texts())[1], '@') = 0 and exists (
       select from unnest(names) as name
        where translate(rowbell.text_folded(name), style, '') = translate((rowbell.erased_texts())[1], style, '')) then
    raise exception 'rowbell.erase_events: the first line is the name of a column or a field'
      using errcode = 'invalid_parameter_value',
            hint = 'Remove the title of an export. If the line is personal, put another text before it.';
  end if;
end $$;

-- Checks the names in the events that a step of the count has passed: those from `lowest` on. The first step also
-- checks the application's columns.
create or replace function rowbell.erasure_noting_names(erasure rowbell.erasure, lowest bigint, selected bigint[])
returns rowbell.erasure
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  names text[];
begin
  if erasure.before_seq is null then
    perform rowbell.erasure_refuse_title(array(
      select distinct a.attname::text from pg_attribute a join pg_class c on c.oid = a.attrelid
       where a.attnum > 0 and c.relkind in ('r', 'p') and c.relnamespace not in (
               'pg_catalog'::regnamespace, 'information_schema'::regnamespace, 'rowbell'::regnamespace)));
  end if;
  with named as materialized (
    select e.type_id, name #>> '{}' as name, bool_or(e.seq <> all (selected)) as stays
      from rowbell.events e
     cross join jsonb_path_query(rowbell.event_contents(e), 'strict $.** ? (@.type() == "object").keyvalue().key') name
     where e.seq >= lowest and e.seq < coalesce(erasure.before_seq, 9223372036854775807)
       and (erasure.scope is null or rowbell.scope_tenant(e.scope) = erasure.scope)
       and (erasure.subject is null or e.subject in (erasure.subject, erasure.row_subject))
     group by 1, 2)
  select array(select distinct n.name from named n),
         array(select unnest(erasure.keyed)
               union
               select (select t.type from rowbell.event_types t where t.id = n.type_id) from named n
                where n.stays and rowbell.has_erased_text(to_jsonb(n.name))
               order by 1)
    into names, erasure.keyed;
  perform rowbell.erasure_refuse_title(names);
  return erasure;
end $$;
