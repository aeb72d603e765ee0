-- The life cycle of an endpoint: its states, their changes, and the events that tell of them
-- (docs/delivery/endpoints.md).

-- Returns healthy, failing, paused or disabled, from subscriptions.state and subscription_state.failing_since.
create or replace function rowbell.life_state(stored text, failing_since timestamptz) returns text
language sql immutable parallel safe
return case when stored <> 'active' then stored when failing_since is null then 'healthy' else 'failing' end;

-- Returns the changes of state, with the event of each. life_change makes those that have an event. The end of an
-- attempt makes failure and success (job_finish_health.sql), and set_subscription_state makes pause and resume.
create or replace function rowbell.life_changes() returns table (cause text, was text[], becomes text, event text)
language sql immutable parallel safe
begin atomic
  values
    ('failure',        '{healthy}'::text[],                 'failing',  null),
    ('outage',         '{failing}',                         'failing',  'rowbell.subscription.failing'),
    ('success',        '{failing}',                         'healthy',  null),
    ('recovery',       '{healthy}',                         'healthy',  'rowbell.subscription.recovered'),
    ('long outage',    '{failing}',                         'disabled', 'rowbell.subscription.disabled'),
    ('request',        '{healthy,failing}',                 'disabled', 'rowbell.subscription.disabled'),
    ('slow condition', '{healthy,failing,paused,disabled}', 'disabled', 'rowbell.subscription.disabled'),
    ('pause',          '{healthy,failing,disabled}',        'paused',   null),
    ('resume',         '{paused,disabled}',                 'healthy',  null),
    ('early resume',   '{failing,paused,disabled}',         'failing',  null);
end;

-- Records an event about a subscription, with its name, customer and scope. Returns the number of events.
--
-- The first is an alert like any other. It has no scope, so only subscriptions to all scopes get it, and never a
-- customer's endpoint. Each worker that watches the subscription gets an event of its own, which has the scope and
-- lacks `private`: what may quote a URL, an answer or a condition.
create or replace function rowbell.announce(subscription int, type text, data jsonb, private jsonb default '{}')
returns int
language plpgsql set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
#variable_conflict use_variable
declare
  about    constant rowbell.subscriptions := (select s from rowbell.subscriptions s where s.id = subscription);
  subject  constant text := 'subscription/' || about.name;
  type_id  constant int := (select t.id from rowbell.event_types t where t.type = type);
  worker   rowbell.subscriptions;
  recorded int := 1;
begin
  if about.id is null then
    return 0;
  end if;
  data := data || jsonb_build_object('subscription', about.name, 'customer', about.customer, 'scope', about.scope);
  perform rowbell.alert_record(type, subject, data || private);
  for worker in
      select * from rowbell.subscriptions s
       where s.id = any (array(select r.subscription_id from rowbell.routes r
                                where r.type_id = type_id and r.scope = about.scope
                               union all
                               select o.id from rowbell.subscriptions o where o.own_alerts)) loop
    continue when not (rowbell.watches(worker, type) and rowbell.may_manage(worker.owner, about.owner));
    -- The data is small, so no condition is slow on it.
    continue when not worker.condition_aside and worker.condition is not null
                  and rowbell.condition_alone(data, worker.condition) in ('false', 'null');
    perform rowbell.queue_direct(
      worker, rowbell.direct_events(worker, type, array[subject], array[data], scopes => array[about.scope]));
    recorded := recorded + 1;
  end loop;
  return recorded;
end $$;

-- Makes a change of life_changes, and announces it. Returns the number of events: 0 if the subscription is in another
-- state, or if it would have to wait for a lock. The caller then tries again later.
create or replace function rowbell.life_change(
  subscription int, cause text, data jsonb, private jsonb default '{}')
returns int
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  change record;
  health rowbell.subscription_state;
  stored text;
begin
  select * into strict change from rowbell.life_changes() c where c.cause = life_change.cause;
  if change.becomes = 'disabled' then
    select s.state into stored from rowbell.subscriptions s where s.id = subscription for no key update skip locked;
  else
    select s.state into stored from rowbell.subscriptions s where s.id = subscription for key share skip locked;
  end if;
  select * into health from rowbell.subscription_state h where h.subscription_id = subscription;
  if stored is null or rowbell.life_state(stored, health.failing_since) <> all (change.was) then
    return 0;
  end if;
  update rowbell.subscriptions s set state = 'disabled' where s.id = subscription and change.becomes = 'disabled';
  -- A receiver can also ask to be disabled in a good answer. No class is to blame then.
  data := jsonb_build_object('class', case when health.failing_since is not null then health.last_class end) || data;
  return rowbell.announce(subscription, change.event, data, private);
end $$;

-- INTERNAL for dispatcher.
-- Disables the subscriptions whose receivers have asked for that, and returns their names.
create or replace function rowbell.disable_on_request(ids int[]) returns setof text
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  asking int;
begin
  foreach asking in array ids loop
    if rowbell.life_change(asking, 'request', '{"reason": "the receiver said so"}') > 0 then
      return query select s.name from rowbell.subscriptions s where s.id = asking;
    end if;
  end loop;
end $$;

-- INTERNAL for relay.
-- Sets a slow condition aside, and disables its subscription. The condition is no longer evaluated, and new jobs wait
-- for an operator. Returns false if the subscription's row is locked; the relay does not wait, and tries again later.
-- Returns true also if the condition is already set aside or no longer exists.
create or replace function rowbell.condition_put_aside(key text) returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  slow rowbell.subscriptions;
begin
  select s.* into slow from rowbell.subscriptions s
   where s.id = split_part(key, ':', 1)::int and not s.condition_aside
     and rowbell.condition_key(s.id, s.condition) = key
     for no key update skip locked;
  if not found then
    return not exists (select from rowbell.subscriptions s
                        where s.id = split_part(key, ':', 1)::int and not s.condition_aside
                          and rowbell.condition_key(s.id, s.condition) = key);
  end if;
  update rowbell.subscriptions s set condition_aside = true where s.id = slow.id;
  perform rowbell.life_change(slow.id, 'slow condition',
                              '{"reason": "its condition is too slow", "class": "condition"}',
                              jsonb_build_object('condition', slow.condition::text));
  return true;
end $$;

-- Notes when a subscription is paused or disabled, whichever statement does that.
create or replace function rowbell.stop_of_subscription() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if new.state is distinct from old.state then
    new.stopped_at := case when new.state <> 'active' then now() end;
  end if;
  return new;
end $$;

create or replace trigger stop_of_subscription before insert or update of state on rowbell.subscriptions
  for each row execute function rowbell.stop_of_subscription();
