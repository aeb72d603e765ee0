-- Replaces a function whose parameters have changed: copies its grants to the new function and drops it. Fails if an object of the
-- application depends on the old function; that object must be recreated.
create or replace function rowbell.replace_function(old text, new regprocedure) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  caller regrole;
begin
  if to_regprocedure(old) is null then
    return;
  end if;
  for caller in
      select a.grantee from pg_proc f cross join aclexplode(f.proacl) a
       where f.oid = to_regprocedure(old) and a.privilege_type = 'EXECUTE' and a.grantee not in (0, f.proowner) loop
    execute format('grant execute on function %s to %s', new, caller);
  end loop;
  execute format('drop function %s', old);
end $$;
