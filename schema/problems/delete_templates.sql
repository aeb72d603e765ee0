-- The event of a delete lacks the computed members whose children cannot be rewound, so a template that reads one
-- poisons its job. That is a problem of the template or of the type.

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
  if declared.source ? 'track' or not declared.source ? 'compute' or not rowbell.object_takes(declared, 'delete')
     or rowbell.condition_rejects_deletes(target.condition)
     or rowbell.condition_rejects_deletes(rowbell.object_condition(declared)) then
    return null;
  end if;
  return format('a delete of type %s cannot have the children of a table that is not published, so its job will be '
                'poisoned: ', type)
         || rowbell.template_omission(
              rowbell.template_parts(rowbell.template_of(target, type)),
              '{"key": "1", "op": "delete"}'
              || rowbell.object_document(rowbell.delete_omits(declared), jsonb_object(fields, fields), ''))
         || '. Or give the type `operations: [create, update]`';
end $$;

-- Returns why a subscription's own templates cannot send the deletes of its types. It need not be stored.
create or replace function rowbell.template_delete_problems(target rowbell.subscriptions) returns setof text
language sql stable
begin atomic
  select problem from rowbell.subscribed_objects(target) o
   cross join rowbell.template_delete_problem(target, o.type, o.declared) as problem
   where o.in_scope and rowbell.template_own((target).settings, o.type) is not null and problem is not null
   order by o.type;
end;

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
