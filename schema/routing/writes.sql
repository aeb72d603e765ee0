-- How dispatchers learn which subscriptions have changed, without reading the others. Each subscription has its own row
-- in subscription_writes, so writers of different subscriptions never wait for each other.

-- Notes the transaction that adds, changes or removes a subscription.
create or replace function rowbell.write_of_subscription() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.subscription_writes (subscription_id, xact, removed_at)
  values (coalesce(new.id, old.id), pg_current_xact_id(), case when tg_op = 'DELETE' then clock_timestamp() end)
      on conflict (subscription_id) do update set xact = excluded.xact, removed_at = excluded.removed_at;
  return null;
end $$;

create or replace trigger write_of_subscription after insert or update or delete on rowbell.subscriptions
  for each row execute function rowbell.write_of_subscription();

-- INTERNAL for dispatcher.
-- Returns the subscriptions whose last writer the snapshot `since` did not show. It reads no older entry, so its cost
-- does not depend on vacuum. The upper bound leaves out the ids of another server, which a restore brings.
create or replace function rowbell.subscriptions_written(since pg_snapshot) returns setof int
language plpgsql stable security definer rows 10 set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan set jit = off as $$
begin
  return query
    select w.subscription_id from rowbell.subscription_writes w
     where w.xact >= pg_snapshot_xmax(since) and w.xact < pg_snapshot_xmax(pg_current_snapshot())
    union all
    select w.subscription_id from rowbell.subscription_writes w
     where w.xact = any (array(select pg_snapshot_xip(since)));
end $$;
