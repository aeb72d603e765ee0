-- Locks the timer that a caller names, at every isolation level.
--
-- PostgreSQL remembers what a SERIALIZABLE transaction has searched by whole pages of the index. So a search for one
-- timer conflicts with the setting of its neighbours. ON CONFLICT finds a row without a search, and so does its ctid.

-- Returns the place of the timer with this id, or of the caller's timer with this key and stored scope, and its owner
-- and scope. The place is NULL if there is none. It undoes its write, but waits and fails like a writer of that timer.
create or replace function rowbell.timer_probe(
  caller name, of_id uuid, of_key text, of_scope text, out place tid, out holder name, out stored text)
language plpgsql as $$
begin
  -- RETURNING sees only the new version of the row, so `subject` carries the place of the old one.
  if of_id is not null then
    insert into rowbell.timers as t (id, planned_at, due_at, owner, type, data)
      values (of_id, now(), now(), caller, '', '{}')
      on conflict (id) do update set subject = t.ctid::text
      returning t.subject::tid, t.owner, t.scope into place, holder, stored;
  else
    insert into rowbell.timers as t (key, scope, planned_at, due_at, owner, type, data)
      values (of_key, of_scope, now(), now(), caller, '', '{}')
      on conflict (key, coalesce(scope, ''), owner) where key is not null do update set subject = t.ctid::text
      returning t.subject::tid, t.owner, t.scope into place, holder, stored;
  end if;
  raise sqlstate 'RB0TP';
exception when sqlstate 'RB0TP' then
  null;
end $$;

-- Locks the timer that timer_named finds, and returns its ctid, or NULL.
create or replace function rowbell.timer_lock(called text, caller name, id uuid, key text, scope text) returns tid
language plpgsql as $$
declare
  wanted constant text := rowbell.scope_named(scope);
  probe  record;
  named  uuid;
  place  tid;
begin
  if current_setting('transaction_isolation') = 'serializable' and num_nonnulls(id, key) = 1
     and (key is null or octet_length(key) <= 512) then
    probe := rowbell.timer_probe(caller, id, key, wanted);
    if probe.place is null and id is not null then
      return null;   -- an id never comes again
    elsif probe.place is not null and rowbell.may_manage(caller, probe.holder)
          and (wanted is null or probe.stored = wanted) then
      perform from rowbell.timers t where t.ctid = probe.place for update;
      return probe.place;
    end if;
    -- A missing key must be searched: only that makes PostgreSQL notice a transaction that sets it meanwhile.
  end if;
  -- While this waits for a timer that fires, its key may be set again.
  loop
    named := rowbell.timer_named(called, caller, id, key, scope);
    exit when named is null;
    select t.ctid into place from rowbell.timers t where t.id = named for update;
    exit when found;
  end loop;
  return place;
end $$;
