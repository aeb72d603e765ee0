-- Removes the key of tickets, with which a reader of our tables could act as any role. schema/access/caller.sql now
-- proves the caller without stored data.
-- compatible_from: 41
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- The view and the functions that read the key keep their OIDs, because the application's views may depend on them.
-- The files of schema/ replace them afterwards.
create or replace view rowbell.caller as select current_user as name, null::text as ticket;

do $$
declare
  reader regprocedure;
begin
  for reader in
      select distinct d.objid from pg_depend d join pg_proc f on d.classid = 'pg_proc'::regclass and f.oid = d.objid
       where d.refclassid = 'pg_class'::regclass and d.refobjid = 'rowbell.caller_key'::regclass
         and f.pronamespace = 'rowbell'::regnamespace loop
    execute format('create or replace function %s(%s) returns %s language plpgsql as %L',
                   reader::regproc, pg_get_function_arguments(reader), pg_get_function_result(reader),
                   'begin raise exception ''rowbell is being migrated''; end');
  end loop;
end $$;

drop table rowbell.caller_key;
drop function if exists rowbell.caller_key_make(), rowbell.apply_require(text, text);
