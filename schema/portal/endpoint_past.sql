-- What a customer's log needs of the past: the URLs that endpoints have had, and the endpoints that were removed.
-- Triggers note both, whoever makes the change. rowbell.prune_portal deletes the notes after their attempts and events.

-- Notes the URL that an endpoint loses. A URL that becomes a secret is not noted, and the earlier ones may resemble it.
create or replace function rowbell.endpoint_note_url() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  if new.settings @> '{"secret_url": true}' and not old.settings @> '{"secret_url": true}' then
    delete from rowbell.former_urls f where f.subscription_id = old.id;
  else
    insert into rowbell.former_urls (subscription_id, since, until, url, url_key)
      select s.id, h.url_since, clock_timestamp(), rowbell.url_visible(s.settings),
\ir ../../dispatcher/store/sql/url_key.sql
        from (select old.*) s, rowbell.subscription_state h where h.subscription_id = old.id and old.settings ? 'url'
      on conflict do nothing;
  end if;
  return coalesce(new, old);
end $$;

-- Notes an endpoint that is being removed, unless the log has nothing of it. Its jobs go with it, so the newest 50,000
-- are noted too.
create or replace function rowbell.endpoint_note_removal() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp set enable_seqscan = off set enable_bitmapscan = off as $$
declare
  most constant int := 50000;
begin
  insert into rowbell.removed_jobs (subscription_id, event_seq, state)
    (select old.id, j.event_seq, 'cancelled' from rowbell.jobs j
      where j.subscription_id = old.id order by j.event_seq desc limit most)
    union all
    (select old.id, w.event_seq, coalesce(rowbell.job_end(w), 'cancelled') from rowbell.jobs_waiting w
      where w.subscription_id = any (array[old.id]) order by w.subscription_id desc, w.event_seq desc limit most)
    order by 2 desc limit most
    on conflict do nothing;
  if found or exists (select from rowbell.endpoint_attempts x where x.subscription_id = old.id) then
    insert into rowbell.removed_endpoints (subscription_id, name, kind, owner, customer, scope)
      values (old.id, old.name, old.kind, old.owner, old.customer, old.scope) on conflict do nothing;
  end if;
  return old;
end $$;

create or replace trigger url_of_changed_endpoint after update of settings on rowbell.subscriptions for each row
  when (old.customer is not null and rowbell.url_visible(old.settings) <> rowbell.url_visible(new.settings))
  execute function rowbell.endpoint_note_url();
create or replace trigger url_of_removed_endpoint before delete on rowbell.subscriptions for each row
  when (old.customer is not null) execute function rowbell.endpoint_note_url();
create or replace trigger removal_of_endpoint before delete on rowbell.subscriptions for each row
  when (old.customer is not null) execute function rowbell.endpoint_note_removal();

-- Returns the word of the log for a job that will not be sent by itself, or NULL for one that waits.
create or replace function rowbell.job_end(job rowbell.jobs_waiting) returns text
language sql immutable
return case (job).state when 'poisoned' then 'failed'
                        when 'cancelled' then case (job).last_class when 'expired' then 'expired' else 'cancelled' end
       end;

-- Returns the URL that an attempt went to, or NULL if that is not known. Its time gives the URL that the endpoint had.
-- But dispatchers use the one before until they learn of the change, so the attempt's key decides between the two.
-- Attempts of earlier releases have no key. Neither has a lost one, whose time is only that of its discovery.
create or replace function rowbell.attempt_url(entry rowbell.endpoint_attempts) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
begin
  return (
    select u.url
      from (select a.url_key, a.class from rowbell.attempts_stored a
             where a.event_seq = any (array[entry.event_seq, entry.event_seq - entry.event_seq % :ATTEMPT_BLOCK])
               and (a.subscription_id, a.attempt, a.started_at)
                   = (entry.subscription_id, entry.attempt, entry.started_at)
               and entry.event_seq - a.event_seq = any (coalesce(a.batch_offsets, '{0}')) limit 1) sent,
           ((select f.since, f.until, f.url, f.url_key from rowbell.former_urls f
              where f.subscription_id = any (array[entry.subscription_id]) and f.until <= entry.started_at
              order by f.subscription_id desc, f.until desc limit 1)
            union all
            (select f.since, f.until, f.url, f.url_key from rowbell.former_urls f
              where f.subscription_id = any (array[entry.subscription_id]) and f.until > entry.started_at
              order by f.subscription_id, f.until limit 1)
            union all
            select h.url_since, 'infinity', rowbell.url_visible(s.settings),
\ir ../../dispatcher/store/sql/url_key.sql
              from rowbell.subscriptions s, rowbell.subscription_state h
             where s.id = entry.subscription_id and h.subscription_id = entry.subscription_id) u
     where coalesce(u.url_key = sent.url_key,
                    sent.class <> 'lost' and u.since <= entry.started_at and u.until > entry.started_at)
     order by u.until limit 1);
end $$;
