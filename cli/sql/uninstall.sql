-- Drops the schema and the capture triggers. No rows.
-- Locks: ACCESS EXCLUSIVE on the published tables, then on ours.
-- Writers lock in the same order, which avoids deadlocks.
do $$
declare
  capture regprocedure;
begin
  for capture in select p.oid from pg_proc p
                  where p.pronamespace = 'rowbell'::regnamespace and p.prorettype = 'trigger'::regtype
                    and p.proname like 'capture\_%'
                  order by p.proname loop
    execute format('drop function %s cascade', capture);
  end loop;
  drop schema rowbell cascade;
end $$;
