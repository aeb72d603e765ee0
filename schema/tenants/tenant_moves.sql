-- The beginning and the end of `rowbell tenant move`. Both installations note the move, under one id. `tenant` is a
-- scope as its user names it.

-- Begins or continues a move in the source, and returns its id. Customers can change nothing here from now on.
create or replace function rowbell.tenant_depart(tenant text, to_target text) returns uuid
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored constant text := rowbell.scope_named(tenant);
begin
  perform rowbell.tenant_commit_durably();
  delete from rowbell.tenant_departures d where d.scope = stored and d.target <> to_target;
  insert into rowbell.tenant_departures (scope, name, target) values (stored, tenant, to_target) on conflict do nothing;
  perform rowbell.trackers_follow_move(stored);
  delete from rowbell.portal_links l where l.scope = stored;
  return (select d.move from rowbell.tenant_departures d where d.scope = stored);
end $$;

-- Begins or continues a move in the target. `source_seq` is the source's newest seq. Versions are made of seqs, so ours
-- must be higher. The margin covers the writers of both databases, which do not wait.
create or replace function rowbell.tenant_arrive(tenant text, of_move uuid, from_source text, source_seq bigint)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored constant text := rowbell.scope_named(tenant);
  margin constant int := 1000000;
begin
  perform rowbell.tenant_commit_durably();
  perform from rowbell.installation for update;   -- as in raise_seq
  perform setval('rowbell.events_seq_seq', source_seq + 2 * margin)
     from rowbell.events_seq_seq q where q.last_value < source_seq + margin;
  insert into rowbell.tenant_arrivals as a (scope, source, name, move) values (stored, from_source, tenant, of_move)
    on conflict (scope, source) do update set move = of_move, received = '{}' where a.move <> of_move;
  if found then
    -- A scope that comes back takes over its old copies.
    delete from rowbell.tenant_departures d where d.scope = stored;
    perform rowbell.trackers_follow_move(stored);
  end if;
end $$;

-- Ends a move in the source, which has carried these subscriptions. Returns the old copies and their undelivered jobs.
-- An old index is removed at once: it would delete the documents of the rows that have left. The others are removed
-- when they are empty, but only by a later command, so that they still get the last events of the scope.
create or replace function rowbell.tenant_finish(tenant text, seal_ids uuid[])
returns table (name text, undelivered bigint, removed boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  stored    constant text := rowbell.scope_named(tenant);
  earlier   rowbell.tenant_departures;
  departure rowbell.tenant_departures;
  is_quiet  boolean;
  -- A change that a builder has yet to read may become an object event of the scope, even if it has no scope itself.
  builders     constant int[] := array(select o.subscription_id from rowbell.built_types() o);
  source_types constant int[] := array(select r.type_id from rowbell.routes r where r.subscription_id = any (builders));
begin
  select * into strict earlier from rowbell.tenant_departures d where d.scope = stored for update;
  if exists (select from rowbell.tenant_timers(stored))
     or exists (select from rowbell.subscriptions s where s.scope = stored and s.seal_id <> all (seal_ids)) then
    raise exception 'rowbell: the scope''s timers or subscriptions are being changed here'
      using errcode = 'object_in_use', hint = 'Stop its writes, end its open transactions, and run this again.';
  end if;
  -- In this order, so that no event passes unseen from its transaction to the outbox, or from there to a job.
  is_quiet := rowbell.writers_ended(earlier.finished_xact);
  is_quiet := is_quiet and not exists (
    select from (select e.scope, e.type_id from rowbell.events e
                  where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
                 union all
                 select e.scope, e.type_id
                   from (select a.event_seq from rowbell.events_set_aside a
                         union all
                         select j.event_seq from rowbell.job_states j
                          where j.subscription_id = any (builders) and j.state <> 'cancelled') waiting
                  cross join lateral (select * from rowbell.events v where v.seq = waiting.event_seq limit 1) e
                  where (e.op is not null and e.data -> 'keys' = '[]') is not true   -- a tracker's tick
                 union all
                 select stored, null from rowbell.due_roots d
                  where d.subscription_id = any (builders) and d.tenant in (stored, '')) e
     where rowbell.scope_tenant(e.scope) = stored or e.scope is null and e.type_id = any (source_types));
  -- After a restore to another server, the stored transaction may lie in the future.
  update rowbell.tenant_departures d
     set carried = seal_ids, finished_xact = least(d.finished_xact, pg_current_xact_id())
   where d.scope = stored returning * into departure;
  for name, undelivered, removed in
      select s.name, u.jobs, s.kind = 'index' or (is_quiet and u.jobs = 0 and s.seal_id = any (earlier.carried)) is true
        from rowbell.tenant_old_copies(departure) s, rowbell.jobs_undelivered(s.id) as u (jobs) order by s.name loop
    perform rowbell.remove_subscription_as(name) where removed;
    return next;
  end loop;
end $$;
