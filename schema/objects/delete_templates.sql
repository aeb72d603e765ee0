-- The event of a delete has no joins or children, so a template that reads one poisons its job. These functions tell
-- that when the template or the type is saved. The deletes of a tracked type are whole.

-- True if a condition leaves out all deletes by comparing $.op. It only reads the text, because a
-- customer's condition may be slow to run. It is false if a negation or another alternative may let a delete in.
create or replace function rowbell.condition_rejects_deletes(condition jsonpath) returns boolean
language sql stable strict
return condition::text !~ '![(]| is unknown' and (
  select case when condition::text ~ '[|][|]' then bool_and(r.rejects) else bool_or(r.rejects) end
    from rowbell.condition_comparisons(condition) c
   cross join lateral (
     select c.path = '$."op"' and c.sign || c.other in ('!="delete"', '=="create"', '=="update"')) as r (rejects));

-- Returns why a subscription's template cannot send the deletes of a type, or NULL if it can or gets none.
create or replace function rowbell.template_delete_problem(
  target rowbell.subscriptions, type text, declared rowbell.object_types)
returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  fields constant text[] := rowbell.call_texts(declared.settings, 'fields');
begin
  if declared.source ? 'track' or not rowbell.object_takes(declared, 'delete')
     or rowbell.condition_rejects_deletes(target.condition) then
    return null;
  end if;
  return format('a delete of type %s has no joins or children, so its job will be poisoned: ', type)
         || rowbell.template_omission(
              rowbell.template_parts(rowbell.template_of(target, type)),
              '{"key": "1", "op": "delete"}'
              || rowbell.object_document(rowbell.delete_omits(declared), jsonb_object(fields, fields), ''));
end $$;

-- Returns the subscriptions whose templates cannot send the deletes of a type. Those that are alike are examined once,
-- because there may be thousands of them.
create or replace function rowbell.object_template_problems(type text, declared rowbell.object_types)
returns table (ids int[], problem text)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
declare
  of_type constant jsonb := rowbell.type_body_owned(type);
begin
  for ids in
      select array_agg(s.id) from rowbell.routes r join rowbell.subscriptions s on s.id = r.subscription_id
       cross join lateral (select rowbell.template_of(s, type, of_type => of_type) offset 0) as t (template)
       where r.type_id = declared.type_id and t.template is not null
       group by t.template, s.condition::text order by min(s.id) loop
    select rowbell.template_delete_problem(s, type, declared) into problem
      from rowbell.subscriptions s where s.id = ids[1];
    if problem is not null then
      return next;
    end if;
  end loop;
end $$;

-- Warns the caller of these, for a type's new source.
create or replace function rowbell.object_templates_warn(caller name, type text, declared rowbell.object_types)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  alike record;
begin
  for alike in select * from rowbell.object_template_problems(type, declared) loop
    raise warning 'rowbell: %: %', rowbell.subscriptions_named(caller, alike.ids), alike.problem;
  end loop;
end $$;
