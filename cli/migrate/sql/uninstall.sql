-- Drops the schema and the capture triggers, in three steps of the caller's transaction. No rows.
-- Locks: advisory lock LOCK_PUBLICATION; ACCESS EXCLUSIVE on the published tables, then on ours.
-- Writers lock in the same order, which avoids deadlocks.

-- Otherwise an unpublish could drop a function between our listing and dropping it.
select pg_advisory_xact_lock(:LOCK_PUBLICATION, 0);

-- Half of the work needs no table's lock, so it comes first: the functions that nothing depends on.
-- Our event triggers go before them, because they would call those functions.
do $$
declare
  routines text;
begin
  select string_agg(p.oid::regprocedure::text, ', ') into routines from pg_proc p
   where p.pronamespace = 'rowbell'::regnamespace and p.prorettype = 'event_trigger'::regtype;
  if routines is not null then
    execute format('drop routine %s cascade', routines);
  end if;
  select string_agg(p.oid::regprocedure::text, ', ') into routines from pg_proc p
   where p.pronamespace = 'rowbell'::regnamespace
     and not exists (select from pg_depend d where (d.refclassid, d.refobjid) = ('pg_proc'::regclass, p.oid));
  if routines is not null then
    execute format('drop routine %s', routines);
  end if;
end $$;

-- Readers and writers queue behind each lock that we have or wait for, so the timeout is for all locks together.
-- We have no right to LOCK the application's tables; dropping their triggers locks them.
set local statement_timeout = '800ms';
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
  execute (select format('lock table %s', string_agg(c.oid::regclass::text, ', ' order by c.oid)) from pg_class c
            where c.relnamespace = 'rowbell'::regnamespace and c.relkind in ('r', 'p'));
end $$;

-- The rest has no limit: on a slow server every try would miss it, and would keep the writers waiting again.
set local statement_timeout = 0;
drop schema rowbell cascade;
