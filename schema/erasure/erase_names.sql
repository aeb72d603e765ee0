-- The names of columns and members select no event. But an export begins with such a name, and the value "email" may be
-- in everybody's events. An event that stays may have a text in a member's name, or in a longer name, which the
-- report must then tell.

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
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  names text[];
begin
  if erasure.before_seq is null then
    perform rowbell.erasure_refuse_title('{email,email address,name,full name,phone,address}'::text[] || array(
      select distinct a.attname::text from pg_attribute a join pg_class c on c.oid = a.attrelid
       where a.attnum > 0 and c.relkind in ('r', 'p') and c.relnamespace not in (
               'pg_catalog'::regnamespace, 'information_schema'::regnamespace, 'rowbell'::regnamespace)));
  end if;
  with passed as materialized (
    select e.seq, e.type_id, rowbell.event_contents(e) as contents from rowbell.events e
     where e.seq >= lowest and e.seq < coalesce(erasure.before_seq, 9223372036854775807)
       and (erasure.scope is null or rowbell.scope_tenant(e.scope) = erasure.scope)
       and (erasure.subject is null or e.subject in (erasure.subject, erasure.row_subject)))
  select array(select distinct name #>> '{}' from passed p cross join lateral (
                 select p.contents
                 union all
                 select rowbell.stored_parts(nested)
                   from jsonb_path_query(p.contents, 'strict $.** ? (@ like_regex "[{] *\"")') as nested) as s (part)
                cross join jsonb_path_query(s.part, 'strict $.** ? (@.type() == "object").keyvalue().key') as name),
         array(select unnest(erasure.keyed)
               union
               select (select t.type from rowbell.event_types t where t.id = p.type_id) from passed p
                where case when p.seq <> all (selected) and rowbell.erased_texts_in(p.contents, loosely => true) <> '{}'
                           then rowbell.erased_at(p.seq) is null end
               order by 1)
    into names, erasure.keyed;
  perform rowbell.erasure_refuse_title(names);
  return erasure;
end $$;
