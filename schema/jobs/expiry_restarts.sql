-- A replay, a requeue or a retry by hand gives a job the whole period of expire_after again. Otherwise the job of an
-- old event would expire before it is sent. A note is pruned with its event.

-- Notes that the period of these jobs begins at `since`. The caller has locked the jobs, or their events.
create or replace function rowbell.expiry_restart(target rowbell.subscriptions, seqs bigint[], since timestamptz)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.expiry_restarts (event_seq, subscription_id, restarted_at)
    select seq, target.id, since from unnest(seqs) as seq where target.settings ? 'expire_after_ms'
    on conflict (event_seq, subscription_id) do update set restarted_at = excluded.restarted_at;
end $$;

-- Returns when the period of a job last began again, or NULL.
create or replace function rowbell.expiry_restarted_at(subscription int, seq bigint) returns timestamptz
language sql stable
return (select r.restarted_at from rowbell.expiry_restarts r
         where r.event_seq = seq and r.subscription_id = subscription);
