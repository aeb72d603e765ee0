-- The lines that a plan shows. They are worded last, from the facts of a step, and no code reads them.
-- plan_subscription.sql explains `stored`, `before` and `after`; `passed` has what add_KIND or set_KIND gets.

-- Returns a line for each option that changes. It shows no secret, and no value that may be one. `referenced` names the
-- options that come from a variable or a file.
create or replace function rowbell.plan_option_lines(
  action text, before jsonb, after jsonb, passed jsonb, referenced text[])
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  hidden constant text[] := rowbell.option_keys('hidden') || referenced
                            || array(select key from unnest('{url,oauth_token_url}'::text[]) key
                                      where concat(before ->> key, after ->> key) ~ '[?@]')
                            || array(select 'url'::text where before ? 'secret_url' or after ? 'secret_url');
begin
  return rowbell.plan_changes(before, after, hidden)
         || array(select format('%s: %s', key, case action when 'change' then 'changed' else 'set' end)
                    from unnest(rowbell.option_keys('secret')) key where passed ->> key is not null);
end $$;

-- Returns a line for each way in which a change gives more events or values away.
create or replace function rowbell.plan_wider_access(before jsonb, after jsonb) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select 'wider access: ' || w.effect from (values
    ('it gets the events of every scope', before ? 'scope' and not after ? 'scope'),
    ('it gets the events of another scope', before -> 'scope' <> after -> 'scope'),
    ('it gets more types', exists (
       select from jsonb_array_elements_text(after -> 'types') wanted
        where not exists (select from jsonb_array_elements_text(before -> 'types') pattern
                           where rowbell.type_matches(pattern, wanted)))),
    ('it gets the values of more columns', not coalesce(before -> 'include', '[]') @> (after -> 'include')),
    ('another role may manage it', before -> 'owner' <> after -> 'owner'),
    ('no condition limits its events', before ? 'condition' and not after ? 'condition'),
    ('its events go to another host', rowbell.url_origin(before ->> 'url') <> rowbell.url_origin(after ->> 'url'))
  ) as w (effect, applies) where w.applies and before is not null);
end $$;

-- Returns what is lost when a subscription is removed.
create or replace function rowbell.plan_dropped_jobs(stored rowbell.subscriptions) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most constant int := 100000;
  jobs constant int := (select count(*) from (
    select from rowbell.job_states j where j.subscription_id = stored.id limit most) few);
begin
  return array_remove(array[
    case when jobs > 0 then format('drops %s undelivered job%s%s', jobs, case when jobs > 1 then 's' end,
                                   case when jobs = most then ' or more' end) end,
    case when stored.settings ->> 'target' = 'postgres' then 'deletes its documents' end], null);
end $$;

-- True if a subscription is owed an event for which it has no job yet: a relay has yet to route the event, or a builder
-- to make it.
create or replace function rowbell.plan_awaits_jobs(stored rowbell.subscriptions) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  builders constant int[] := array(select o.subscription_id from rowbell.routes r
                                     join rowbell.object_types o using (type_id) where r.subscription_id = stored.id);
begin
  return exists (
    select from (select e.scope
                   from (select n.seq, n.type_id, n.scope from rowbell.events n
                          where n.fanned_out_at is null and n.poisoned_at is null and n.retry_at is null
                         union all
                         select n.seq, n.type_id, n.scope from rowbell.events_set_aside a
                           join rowbell.events n on n.seq = a.event_seq) e
                  where e.type_id in (select r.type_id from rowbell.routes r
                                       where r.subscription_id = any (stored.id || builders))
                    and rowbell.event_is_after(e.seq, stored.left_at) is not true
                 union all
                 select nullif(d.tenant, '') from rowbell.due_roots d
                  where d.subscription_id = any (builders) and stored.left_at is null
                 union all
                 select e.scope from rowbell.job_states j join rowbell.events e on e.seq = j.event_seq
                  where j.subscription_id = any (builders) and j.state <> 'cancelled'
                    and (e.occurred_at > stored.left_at) is not true) e
     -- A change without a scope can be that of an object's child.
     where stored.scope is null or split_part(e.scope, chr(31), 1) in (stored.scope, '*')
        or e.scope is null and builders <> '{}');
end $$;

-- Refuses to prune a subscription that has undelivered jobs, unless the command has --drop-jobs. They may be those of
-- another service, whose file has the same name. Jobs from after it left its file do not count.
create or replace function rowbell.plan_check_drop(stored rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plan_refuse('prune would drop its undelivered jobs: let them be delivered, cancel them, or add '
                              '--drop-jobs. If it belongs to another file, give each file a name')
    where current_setting('rowbell.drops_jobs', true) is distinct from 'true'
      and exists (select from rowbell.job_states j where j.subscription_id = stored.id and j.state <> 'cancelled'
                     and case when j.last_class = 'left' then stored.left_at is null
                              else rowbell.event_is_after(j.event_seq, stored.left_at) is not true end);
  perform rowbell.plan_refuse('prune would drop its undelivered jobs, which a relay or a builder has yet to make: '
                              'let them run (rowbell status), or add --drop-jobs')
    where current_setting('rowbell.drops_jobs', true) is distinct from 'true' and rowbell.plan_awaits_jobs(stored);
end $$;

-- Returns the side effects of adding a subscription, in place of `stored` if that exists.
create or replace function rowbell.plan_add_effects(stored rowbell.subscriptions, kind text, passed jsonb)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return case when stored.id is not null then rowbell.plan_dropped_jobs(stored) end || array_remove(array[
    case when passed ? 'secret' then null
         when rowbell.kind_secret(kind) = 'signing' then
           'it signs with a secret that nobody knows: give one in the file, or run rowbell subscription rotate-secret'
         when rowbell.kind_secret(kind) = 'authorization' and stored.secrets <> '{}' then
           'drops its authorization, which the file does not give' end,
    case when passed ? 'backfill' then 'backfill: it gets all existing rows of its tables' end,
    case when kind = 'index' then 'reads all rows of its tables' end], null);
end $$;

-- Returns the side effects of changing a subscription.
create or replace function rowbell.plan_change_effects(stored rowbell.subscriptions, after jsonb, passed jsonb)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if stored.kind <> 'index' then
    return array(select case when rowbell.signature_has_grace(after) then 'the old secret also signs for 24 hours'
                             else 'the old secret stops signing at once' end
                  where passed ? 'secret' and rowbell.kind_secret(stored.kind) = 'signing');
  end if;
  return array_remove(array[
    case when passed ?| rowbell.option_keys('rebuilds') then 'rebuilds the index online: reads all rows of its tables'
         when passed ? 'types' then 'reads all rows of the tables that it gains' end,
    case when not exists (select from rowbell.index_tables(stored.id) p
                           where not rowbell.index_covers(rowbell.call_texts(after, 'types'), p.name)) then null
         when after ->> 'target' = 'postgres' then 'deletes the documents of the tables that it loses'
         else 'the engine keeps the documents of the tables that it loses' end], null);
end $$;

-- Returns one effect for each way in which `wanted` gives wider access than the stored publication `was`.
create or replace function rowbell.plan_table_wider(was rowbell.published, wanted rowbell.published) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array_remove(array[
    case when coalesce(was.scope, was.tenant) is not null and coalesce(wanted.scope, wanted.tenant) is null
         then 'wider access: without a scope, its changes reach subscribers of all tenants'
         when cardinality(was.subscope) > coalesce(cardinality(wanted.subscope), 0)
         then 'wider access: its scope has fewer columns' end,
    case when was.id is not null and exists (
                select rowbell.included_column(wanted, c) from unnest(wanted.include) c
                except select rowbell.included_column(was, c) from unnest(was.include) c)
         then 'wider access: its events carry the values of more columns' end,
    case when wanted.webhook and not was.webhook then 'wider access: its events may be sent to webhooks' end], null);
end $$;

-- Returns the step of a table with its side effects. `wanted` is NULL if the table is unpublished.
create or replace function rowbell.plan_table_effects(
  step rowbell.plan_step, was rowbell.published, wanted rowbell.published)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  silenced constant int := (
    select count(*) from rowbell.subscriptions s
     where was.id is not null and s.id = any (rowbell.published_subscribers(was))
       and not rowbell.is_internal(s) and (step.options -> 'followers' ? s.name) is not true
       and s.id not in (select j.id from rowbell.join_indexes(wanted.name) j)
       and not exists (select from unnest(s.types) t, unnest('{.create,.update,.delete}'::text[]) op
                        where rowbell.type_matches(t, wanted.name || op)
                          and (s.scope is null or coalesce(wanted.scope, wanted.tenant) is not null)
                          and (wanted.webhook or rowbell.kind_events(s.kind) <> 'exported')));
begin
  if wanted.name is null then
    step.effects := array['reads and writes wait while its triggers are dropped'];
  else
    step.effects := array(select 'writes wait while its triggers are created' where step.locks)
      || rowbell.plan_table_wider(was, wanted)
      || array(select format('rebuilds the index %s', s.name)
                 from (select * from rowbell.published_indexes(was)
                       union all select * from rowbell.join_indexes(was.name)) s
                where was.id is not null and rowbell.may_manage(step.caller, s.owner) and not rowbell.is_internal(s)
                  and rowbell.publish_needs_walk(was, wanted));
  end if;
  step.denied := case when not rowbell.owns(step.caller, step.relation)
                      then format('role %I does not own it, and cannot apply this', step.caller) end;
  step.effects := step.effects || array_remove(array[
    case when silenced = 1 then '1 subscription gets no more of its events'
         when silenced > 1 then format('%s subscriptions get no more of its events', silenced) end,
    step.denied], null);
  return step;
end $$;

-- Returns the step that keeps an object which only prune would remove.
create or replace function rowbell.plan_kept(
  step rowbell.plan_step, effect text default 'the file no longer has it: prune removes it')
returns rowbell.plan_step
language sql stable
return jsonb_populate_record(step, jsonb_build_object('action', 'keep', 'denied', null, 'effects', array[effect]));
