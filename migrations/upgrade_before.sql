-- Prepares a database of an earlier version for the table migrations, which cannot be edited. Runs at every `rowbell migrate`, after
-- bootstrap.sql. It leaves the version that it found in the setting rowbell.upgraded_from (0: a new installation).
do $$
declare
  version   constant int := (select coalesce(max(m.version), 0) from rowbell.migrations m);
  new_owner constant text := nullif(current_setting('rowbell.owner', true), '');
  blocking  record;
  earlier   regprocedure;
begin
  perform set_config('rowbell.upgraded_from', version::text, true);
  if new_owner is not null and not exists (select from pg_roles r where r.rolname = new_owner) then
    raise exception '--owner: there is no role %', quote_ident(new_owner) using errcode = 'undefined_object',
      hint = 'give the name of your application''s role, without SQL quotes';
  end if;
  if version not between 1 and 14 then
    return;
  end if;

  -- 0007 and 0015 change these columns. They would drop an object of the application, or fail on it.
  for blocking in
      select distinct o.type, o.identity, a.attrelid::regclass as relation, a.attname
        from pg_attribute a
        join pg_depend d on d.refclassid = 'pg_class'::regclass and d.refobjid = a.attrelid and d.refobjsubid = a.attnum and d.deptype = 'n'
        left join pg_rewrite r on d.classid = 'pg_rewrite'::regclass and r.oid = d.objid
       cross join pg_identify_object(case when r.oid is null then d.classid else 'pg_class'::regclass end, coalesce(r.ev_class, d.objid), 0) o
       where o.schema <> 'rowbell'
         and (a.attrelid = to_regclass('rowbell.search') and a.attname = 'language'
              or a.attrelid in ('rowbell.published'::regclass, 'rowbell.event_types'::regclass) and a.attname = 'relation' and version < 7)
       order by o.identity loop
    raise warning '% % uses the column % of %, which this upgrade changes', blocking.type, blocking.identity, blocking.attname, blocking.relation;
  end loop;
  if found then
    raise exception 'objects of the application use columns that change, and nothing was changed' using errcode = 'object_not_in_prerequisite_state',
      hint = 'drop the objects above, migrate, and create them again without those columns';
  end if;

  if version >= 7 then
    return;
  end if;
  -- 0007 drops the functions that read those columns, with their grants, and fails where something depends on one. So they lose their
  -- bodies first, and those that take a row of rowbell.published are dropped here. All are made again.
  for earlier in
      select distinct d.objid from pg_depend d join pg_proc p on d.classid = 'pg_proc'::regclass and p.oid = d.objid
       where d.refclassid = 'pg_class'::regclass and d.refobjid in ('rowbell.published'::regclass, 'rowbell.event_types'::regclass)
         and p.pronamespace = 'rowbell'::regnamespace loop
    execute format('create or replace function %s(%s) returns %s language plpgsql as %L', earlier::regproc, pg_get_function_arguments(earlier),
                   pg_get_function_result(earlier), 'begin raise exception ''rowbell is being migrated''; end');
  end loop;
  for attempt in 1 .. 10 loop
    for earlier in select p.oid from pg_proc p
                    where p.pronamespace = 'rowbell'::regnamespace and 'rowbell.published'::regtype = any (p.proargtypes) loop
      begin
        execute format('drop function %s', earlier);
      exception when dependent_objects_still_exist then
        null;
      end;
    end loop;
  end loop;
end $$;
