-- The event of a delete has no joins or children, so a template that reads one poisons its job. That is a mistake
-- (routing/mistakes.sql) of the template or of the type. The deletes of a tracked type are whole.

-- True if a condition leaves out all deletes by comparing $.op, or what only other changes have. It only reads the
-- text, because a customer's condition may be slow to run. It is false if a negation or another alternative may let a
-- delete in.
create or replace function rowbell.condition_rejects_deletes(condition jsonpath) returns boolean
language sql stable strict
return condition::text !~ '![(]| is unknown' and (
  select case when condition::text ~ '[|][|]' then bool_and(r.rejects) else bool_or(r.rejects) end
    from rowbell.condition_comparisons(condition) c
   cross join lateral (
     select c.path = '$."op"' and c.sign || c.other in ('!="delete"', '=="create"', '=="update"')
            or c.path ~ '^[$][.]"(new|changed)"') as r (rejects));

-- Returns why a subscription's template cannot send the deletes of a type, or NULL if it can or gets none.
create or replace function rowbell.template_delete_problem(
  target rowbell.subscriptions, type text, declared rowbell.object_types)
returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  fields constant text[] := rowbell.call_texts(declared.settings, 'fields');
begin
  if declared.source ? 'track' or not rowbell.object_takes(declared, 'delete')
     or rowbell.condition_rejects_deletes(target.condition)
     or rowbell.condition_rejects_deletes(rowbell.object_condition(declared)) then
    return null;
  end if;
  return format('a delete of type %s has no joins or children, so its job will be poisoned: ', type)
         || rowbell.template_omission(
              rowbell.template_parts(rowbell.template_of(target, type)),
              '{"key": "1", "op": "delete"}'
              || rowbell.object_document(rowbell.delete_omits(declared), jsonb_object(fields, fields), ''))
         || '. Or give the type `operations: [create, update]`';
end $$;

-- Returns why a subscription's own templates cannot send the deletes of its types. It need not be stored.
create or replace function rowbell.template_delete_problems(target rowbell.subscriptions) returns setof text
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  if target.settings ?| '{body,bodies}' then
    return query
      select problem from rowbell.subscribed_objects(target) o
       cross join rowbell.template_delete_problem(target, o.type, o.declared) as problem
       where o.in_scope and rowbell.template_own(target.settings, o.type) is not null and problem is not null
       order by o.type;
  end if;
end $$;

-- Returns why the body of a type cannot send its deletes, or NULL.
create or replace function rowbell.body_delete_problem(type text, declared rowbell.object_types) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp as $$
declare
  webhook rowbell.subscriptions;
begin
  webhook.settings := jsonb_build_object('body', rowbell.type_body_owned(type) -> 'body');
  return case when webhook.settings ->> 'body' is not null
              then 'body: ' || rowbell.template_delete_problem(webhook, type, declared) end;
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

-- Refuses a source whose deletes the caller's templates could send before, and now cannot. Those of a file are checked
-- after all its steps.
create or replace function rowbell.object_templates_check(
  caller name, type text, was rowbell.object_types, wanted rowbell.object_types)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  alike record;
begin
  for alike in
      select array_agg(s.id) as ids, p.problem, rowbell.may_manage(caller, s.owner) as is_own
        from rowbell.object_template_problems(type, wanted) p join rowbell.subscriptions s on s.id = any (p.ids)
       where rowbell.template_own(s.settings, type) is not null
         and s.id not in (select unnest(k.ids) from rowbell.object_template_problems(type, was) k)
         and not (rowbell.is_applying() and exists (select from rowbell.managed m where m.subscription_id = s.id))
       group by 2, 3 order by 3 desc, 2 loop
    perform rowbell.mistake_tell('rowbell.set_type_source',
                                 rowbell.subscriptions_named(caller, alike.ids) || ': ' || alike.problem, alike.is_own);
  end loop;
end $$;
