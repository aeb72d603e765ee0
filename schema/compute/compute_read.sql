-- Adds the computed members to objects. This runs with the rights of a dispatcher, or of who tests or previews a type.

-- True if one of an expression's tables was rewritten after the calling statement's snapshot, to which it then looks
-- empty. The function locks its tables only after that snapshot is taken.
create or replace function rowbell.compute_is_overtaken(computed jsonb) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (
    select from jsonb_array_elements(computed -> 'tables') as named
     cross join rowbell.table_tree(rowbell.compute_relation(named)) as part
     where (select c.relfilenode from pg_class c where c.oid = part) <> pg_relation_filenode(part));
end $$;

-- Calls a type's function. The call is read-only and is rolled back, which also ends its locks and settings. Returns
-- the object, or else the member that failed with its SQLSTATE and message. Raises the errors that go away. It is
-- STABLE, so the function has the snapshot of the calling statement. A member is unknown if rows without a tenant would
-- change it.
create or replace function rowbell.compute_call(
  computed jsonb, input rowbell.compute_input, out object jsonb, out member text, out state text, out message text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  named text;
  again record;
begin
  perform rowbell.table_settings(), set_config('transaction_read_only', 'on', true);
  execute format('select %I.%I($1, $2)', computed ->> 'schema', computed ->> 'function')
     into object using input, rowbell.caller_ticket();
  if input.scope <> '' and not input.with_shared and computed @? '$.tables.scope' then
    input.with_shared := true;
    for named in select distinct m.name from jsonb_to_recordset(computed -> 'members') as m (name text, tables jsonb)
                  cross join jsonb_array_elements(m.tables) as t
                   join pg_attribute a on a.attrelid = rowbell.compute_relation(t) and a.attname = (t ->> 'scope')::name
                  where object ? m.name and m.name <> 'rowbell_where' and not a.attnotnull loop
      input.members := array[named];
      again := rowbell.compute_call(computed, input);
      if again.state = '57014' then
        raise query_canceled using column = named;
      elsif again.object -> named is distinct from object -> named then
        object := object || jsonb_build_object(named, rowbell.unknown_mark());
      end if;
    end loop;
  end if;
  if computed -> 'tables' <> '[]' and rowbell.compute_is_overtaken(computed) then
    raise lock_not_available;
  elsif octet_length(object::text) > rowbell.index_document_max_bytes() then
    object := rowbell.object_cut(object, rowbell.index_document_max_bytes());
  end if;
  raise sqlstate 'RB000';
exception
  when lock_not_available then
    raise exception 'a table of compute is locked by another transaction' using errcode = 'object_in_use';
  when serialization_failure or deadlock_detected then
    raise;
  when others or query_canceled or assert_failure then
    if sqlstate = 'RB000' and object is not null then
      return;
    elsif sqlstate = '57014' and not rowbell.timeout_is_used(1) then   -- a person has cancelled it
      raise;
    end if;
    get stacked diagnostics member = column_name, state = returned_sqlstate, message = message_text;
end $$;

-- Returns an error as operators may read it, who need no right to the values that it could quote.
create or replace function rowbell.compute_error_shown(state text, message text) returns text
language sql stable
return case when state in ('21000', '22012', '25006', '42501', '42702', '42703', '42804', '42846', '42883', '42P01')
            then message
            else format('%s (SQLSTATE %s): rowbell subscription preview --key shows the whole error',
                        coalesce(substring(message, '^invalid input syntax for type [a-z]+|out of range'), 'it failed'),
                        state) end;

-- Adds the computed members to one change. A member is left out if a value that it needs was not captured, which must
-- not pass for NULL. So is one that would read the present rows of a table for a root that is not present, except the
-- rows that remain after a delete. The timeout is the member's problem if it has had a second, or if no job is before
-- it. It is STABLE, so the members have the snapshot of the calling statement.
create or replace function rowbell.compute_change(
  plan rowbell.object_plan, change rowbell.object_change, is_first boolean)
returns rowbell.object_change
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  computed constant jsonb := (plan.declared).settings -> 'computed';
  began    constant timestamptz := clock_timestamp();
  tenant   constant text := coalesce(split_part(change.scope, chr(31), 1), '');
  wanted   text[];
  result   record;
begin
  change.problem := coalesce(change.problem, rowbell.compute_scope_problem(computed, tenant));
  if change.problem is not null or change.object is null then
    return change;
  end if;
  wanted := array(
    select m.name from jsonb_to_recordset(computed -> 'members') as m (name text, columns text[], tables jsonb)
     where coalesce(change.new, '{}') ?& m.columns and (change.old ?& m.columns) is not false
       and not change.object ? m.name   -- or else it has the mark of unknown rows
       and (m.tables = '[]' or change.root_state = 'present'
            or change.op = 'delete' and change.root_state in ('gone', 'hidden')
            or rowbell.compute_not_given(m.tables, change.rows -> m.name) = '[]'));
  result := rowbell.compute_call(computed, row(wanted, change.new, change.old, tenant, change.rows, false));
  if result.state is null then
    change.object := change.object || result.object;
    if change.root_state = 'gone' and computed -> 'tables' <> '[]' then
      change.object := change.object - array(
        select m.name from rowbell.compute_child_members((plan.declared).settings, plan.root, change.rows) m
         where m.is_certain or result.object -> m.name = '[]');
    end if;
    change.is_cut := change.is_cut or not result.object ?& wanted;
  elsif result.state = '57014' then
    change.slow_member := case when is_first or clock_timestamp() > began + interval '1 s' then result.member end;
    change.problem := 'later';
  else
    change.problem := format('%s: %s', rowbell.compute_label(result.member), case
      when change.seq = 0 then result.message else rowbell.compute_error_shown(result.state, result.message) end);
  end if;
  change.new := null;
  change.old := null;
  change.rows := null;
  return change;
end $$;
