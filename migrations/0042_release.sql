-- Moves aside the internal functions that are gone, and upgrade_after.sql drops them. A function with a successor gets
-- that name, so that its grants are passed on. The processes of schema 35 call most of them, so those are now refused.
-- compatible_from: 41
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, coalesce(n.successor, n.name) as name
        from (values ('fire_timers', null), ('index_walk_save', null), ('outdated_dispatchers', null),
                     ('values_to_send', 'values_of_jobs'), ('values_bytes', 'values_sizes')) as n (name, successor)
        join pg_proc f on f.pronamespace = 'rowbell'::regnamespace and f.proname = n.name loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.name || '_before_42');
  end loop;
end $$;
