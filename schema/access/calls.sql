-- Identifies the caller of a function that writes. A SECURITY DEFINER function cannot do that: its current_user is its owner, and
-- session_user may be a superuser while autovacuum or another function runs untrusted code. So a SECURITY INVOKER function makes a
-- "call": it inserts a row into this view, and two INSTEAD OF triggers handle the row. The first runs as the caller and records
-- current_user and lastval(). The second runs as the schema's owner and does the work for that role. Nothing is stored. Inserting a row
-- by hand gains nothing, because the first trigger overwrites the caller.
--
-- A call of NAME needs EXECUTE on rowbell.NAME. Its worker is rowbell.NAME_as(caller name, arguments jsonb) returns jsonb.
create or replace view rowbell.calls as
  select null::text as name, null::jsonb as arguments, null::name as caller, null::jsonb as result, null::bigint as lastval where false;

create or replace function rowbell.calls_note_caller() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  new.caller := current_user;
  new.lastval := rowbell.lastval_kept();
  return new;
end $$;

create or replace function rowbell.calls_run() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  worker constant regprocedure := to_regprocedure(format('rowbell.%I(name, jsonb)', concat(new.name, '_as')));
begin
  if worker is null or not exists (select from pg_proc f where f.pronamespace = 'rowbell'::regnamespace and f.proname = new.name
                                                           and has_function_privilege(new.caller, f.oid, 'execute')) then
    raise exception 'permission denied for function rowbell.%', coalesce(quote_ident(new.name), 'NULL')
      using errcode = 'insufficient_privilege';
  end if;
  execute format('select rowbell.%I($1, $2)', new.name || '_as') into new.result using new.caller, new.arguments;
  new.lastval := rowbell.lastval_put(new.lastval);
  return new;
end $$;

-- Triggers of the same kind fire in the order of their names.
create or replace trigger calls_1_note_caller instead of insert on rowbell.calls
  for each row execute function rowbell.calls_note_caller();
create or replace trigger calls_2_run instead of insert on rowbell.calls
  for each row execute function rowbell.calls_run();
