-- Folds the steps of a row (capture/net_steps.sql) into its net change.
--
-- The steps with the same transaction, subject and scope are a group. The event with the highest seq is its survivor,
-- and gets the first old and the last new values. The others are covered: they are marked as fanned out, their fanout
-- stays NULL, and their fanout_via names the survivor. If a group amounts to nothing, its survivor is covered too.
--
-- The steps of a transaction become visible together. A relay writes only the events that it has claimed, and only the
-- survivor's relay writes steps. So a group may be spread over any batches and relays.
--
-- `offset 0` keeps a subquery a lookup by key.

-- ---- reading a group

-- Returns the steps of an event's group.
create or replace function rowbell.net_group(xact xid8, subject text, scope text)
returns table (row_id tid, seq bigint, op text, watched boolean)
language sql stable
begin atomic
  select s.ctid, s.seq, s.op, s.watched from rowbell.steps s
   where s.xact = net_group.xact and s.subject = net_group.subject and s.scope = coalesce(net_group.scope, '');
end;

-- Returns the collection events of a transaction that may stand for further changes of a row.
create or replace function rowbell.net_collections(xact xid8, subject text, key text, scope text)
returns table (seq bigint)
language sql stable
begin atomic
  select s.seq from rowbell.net_group(xact, left(subject, -1 - length(key)), scope) s where s.watched
  union all   -- with OR, the scan would read the steps of all tenants
  select s.seq from rowbell.net_group(xact, left(subject, -1 - length(key)), '*') s where s.watched;
end;

-- Returns an event's place in its group, or no row if it has no step.
--   survivor    the later event that stands for it, if there is one
--   is_covered  it must get no jobs
--   is_whole    it is the only step, and so a net change as it is
create or replace function rowbell.net_place(xact xid8, subject text, key text, scope text, seq bigint)
returns table (survivor bigint, is_covered boolean, is_whole boolean)
language sql stable
begin atomic
  select nullif(top.seqs[1], own.seq), own.seq < top.seqs[1] or own.op is null,
         own.watched and top.seqs[2] is null
           and (select true from rowbell.net_collections(xact, subject, key, scope) limit 1) is null
    from (select s.* from rowbell.net_group(xact, subject, scope) s where s.seq = net_place.seq offset 0) own
   cross join (select array(select s.seq from rowbell.net_group(xact, subject, scope) s order by s.seq desc limit 2)
               offset 0) as top (seqs);
end;

-- Returns the steps of a group that are yet to be folded. An event that has had its own fan-out is not among them: in
-- an application's test, each call of rowbell.make_jobs counts as a commit.
create or replace function rowbell.net_members(xact xid8, subject text, scope text)
returns table (row_id tid, seq bigint, op text, watched boolean, version text, unchanged text[])
language sql stable
begin atomic
  select s.*, rowbell.values_version(s.seq, v.stored), (v.stored).unchanged
    from rowbell.net_group(xact, subject, scope) s
    left join lateral (select x as stored from rowbell.event_values x
                        where x.event_seq = s.seq and x.subscription_id = 0 offset 0) v on true
   where s.op is not null and (select e.fanout is null from rowbell.events e where e.seq = s.seq);
end;

-- Returns the net op of a group, or NULL if it amounts to nothing, and the seqs of its first and last change. These go
-- by version, because the statement of a trigger is captured before the statement that fired it.
create or replace function rowbell.net_change(xact xid8, subject text, scope text)
returns table (op text, first_seq bigint, last_seq bigint, steps tid[])
language sql stable
begin atomic
  select case when not g.watched then null
              when g.first[3] = 'create' then case when g.last[3] <> 'delete' then 'create' end
              when g.last[3] = 'delete' then 'delete'
              else 'update' end,
         g.first[2]::bigint, g.last[2]::bigint, g.steps
    from (select min(k.step) as first, max(k.step) as last,   -- needs no sort
                 bool_or(k.watched) as watched, array_agg(k.row_id) as steps
            from (select array[m.version, lpad(m.seq::text, 19, '0'), m.op] collate "C" as step, m.watched, m.row_id
                    from rowbell.net_members(xact, subject, scope) m offset 0) k) g;
end;

-- True for a flagged event that is no net change as it is.
create or replace function rowbell.net_needs_fold(event rowbell.events) returns boolean
language plpgsql stable set enable_seqscan = off as $$
begin
  return exists (select from rowbell.net_place(event.xact, event.subject, event.key, event.scope, event.seq) p
                  where p.is_covered or not p.is_whole);
end $$;

-- True for a finished event that a replay must skip: it is covered, or was cancelled before a relay could fold it.
create or replace function rowbell.net_is_partial(event rowbell.events) returns boolean
language sql stable
return rowbell.event_is_covered(event)
    or (event).poisoned_at is not null and rowbell.net_is_flagged((event).fanout_via) and rowbell.net_needs_fold(event);

-- Returns the type that a row event has with another op.
create or replace function rowbell.net_type(type_id int, op text, net_op text) returns table (id int)
language sql stable
begin atomic
  select coalesce((select n.id from rowbell.event_types n
                    where n.type = (select rowbell.event_table(t.type, op) || '.' || net_op
                                      from rowbell.event_types t where t.id = type_id)), type_id);
end;

-- Returns an event with the type and op that subscribers get, even before its fold. Returns NULL if they get none.
create or replace function rowbell.net_preview(event rowbell.events) returns rowbell.events
language plpgsql stable set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  net_op text;
begin
  if rowbell.event_is_covered(event) then
    return null;
  elsif event.fanned_out_at is null and rowbell.net_is_flagged(event.fanout_via) and rowbell.net_needs_fold(event) then
    select (select c.op from rowbell.net_change(event.xact, event.subject, event.scope) c) into net_op
      from rowbell.net_place(event.xact, event.subject, event.key, event.scope, event.seq) p where not p.is_covered;
    if net_op is null then
      return null;
    end if;
    event.type_id := (select * from rowbell.net_type(event.type_id, event.op, net_op));
    event.op := net_op;
  end if;
  return event;
end $$;

-- ---- folding

-- Returns a survivor's row of event_values, from those of the first and the last change of its group. A write without
-- row events may have changed the row before the first one, or after the last. The values of that side may never have
-- been committed, so they are left out.
create or replace function rowbell.net_values(
  survivor rowbell.events, op text, first rowbell.event_values, net rowbell.event_values, collections bigint[])
returns rowbell.event_values
language plpgsql stable as $$
declare
  old_unknown boolean;
  new_unknown boolean;
begin
  net.old := rowbell.values_old(first.old, first.new, first.unchanged);
  net.unchanged := null;
  if op = 'delete' then
    net.published_id := first.published_id;
    net.columns := first.columns;
  elsif op = 'update' and first.columns is distinct from net.columns then   -- a migration came in between
    net.old := array(select net.old[rowbell.values_same_column(first, net, place)]
                       from generate_subscripts(net.new, 1) as place order by place);
  end if;
  old_unknown := net.old is not null and first.event_seq > any (collections);
  new_unknown := net.new is not null and least(net.mark, net.event_seq) < any (collections);
  if old_unknown or new_unknown then
    net.old := case when old_unknown then array_fill(null::jsonb, array[cardinality(net.old)]) else net.old end;
    net.new := case when new_unknown then array_fill(null::jsonb, array[cardinality(net.new)]) else net.new end;
  elsif op = 'create' and first.unchanged is not null and first.columns = net.columns then   -- an undelete
    select array_agg(u.name) into net.unchanged from unnest(net.columns, first.new, net.new) as u (name, was, now)
     where u.name = any (first.unchanged) and u.was = u.now;
  elsif op = 'update' and array_position(net.old || net.new, null) is not null then
    -- A value that was too large is unchanged if each step says so.
    with lists as materialized (
      select distinct m.unchanged from rowbell.net_members(survivor.xact, survivor.subject, survivor.scope) m)
    select array_agg(c.name) into net.unchanged from unnest(first.unchanged) as c (name)
     where not exists (select from lists l where array_position(l.unchanged, c.name) is null);
  end if;
  return net;
end $$;

-- INTERNAL for relay.
-- Folds the flagged events of a batch that the caller has locked. Returns the seqs of the covered events, and of the
-- first survivor that has changed.
create or replace function rowbell.net_fold(row_ids tid[], out covered bigint[], out first_changed bigint)
language plpgsql strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  seqs        bigint[];   -- of the events to fold
  vias        bigint[];   -- for each, its survivor
  ops         text[];     -- for each survivor, its net op
  survivors   rowbell.events[];
  has_retries boolean;
  change      record;
  net         rowbell.event_values;
  heads       bigint[];   -- the survivors
  members     tid[];      -- the steps of their groups
begin
  select array_agg(e.seq), array_agg(p.survivor), array_agg(e) filter (where not p.is_covered),
         bool_or(e.retry_at is not null)
    into seqs, vias, survivors, has_retries
    from rowbell.events e
   cross join lateral (select * from rowbell.net_place(e.xact, e.subject, e.key, e.scope, e.seq) offset 0) p
   where e.ctid = any (row_ids) and (e.fanned_out_at is null) is true and rowbell.net_is_flagged(e.fanout_via)
     and (p.is_covered or not p.is_whole);
  if seqs is null then
    return;
  end if;

  covered := seqs;
  for change in
      select e as survivor, e.seq, c.op, c.steps,
             (select v from rowbell.event_values v where v.event_seq = c.first_seq and v.subscription_id = 0) as first,
             (select v from rowbell.event_values v where v.event_seq = c.last_seq and v.subscription_id = 0) as last,
             array(select * from rowbell.net_collections(e.xact, e.subject, e.key, e.scope)) as collections
        from unnest(survivors) e cross join rowbell.net_change(e.xact, e.subject, e.scope) c loop
    heads := array_append(heads, change.seq);
    members := members || change.steps;
    continue when change.op is null;
    ops[array_position(seqs, change.seq)] := change.op;
    covered := array_remove(covered, change.seq);
    first_changed := least(first_changed, change.seq);
    net := rowbell.net_values(change.survivor, change.op, change.first, change.last, change.collections);
    update rowbell.event_values v
       set published_id = net.published_id, columns = net.columns, old = net.old, new = net.new,
           unchanged = net.unchanged, mark = net.mark, place = net.place, turn = coalesce(net.turn, 0),
           context = net.context, traceparent = net.traceparent
     where v.event_seq = change.seq and v.subscription_id = 0;
  end loop;
  update rowbell.events e
     set (fanned_out_at, retry_at, fanout_via, op, type_id) = (
       select case when n.op is null then now() end, case when n.op is not null then e.retry_at end,
              nullif(array[vias[array_position(seqs, e.seq)]], '{NULL}'), coalesce(n.op, e.op),
              case when n.op <> e.op then (select * from rowbell.net_type(e.type_id, e.op, n.op)) else e.type_id end
         from (select ops[array_position(seqs, e.seq)] as op offset 0) n)
   where e.seq = any (seqs);

  -- A row that came and went keeps a step, so that its children make no object event for a later row with its key.
  delete from rowbell.steps s
   where s.ctid = any (members) and not (s.seq = any (heads) and s.watched)
     and (select rowbell.event_is_covered(e) from rowbell.events e where e.seq = s.seq);
  -- An earlier event may still be with another relay, or set aside. A step without an op tells that it is covered.
  update rowbell.steps s set op = ops[array_position(seqs, s.seq)], watched = s.seq = any (heads)
   where s.ctid = any (members)
     and (s.op, s.watched) is distinct from (ops[array_position(seqs, s.seq)], s.seq = any (heads));
  if has_retries then
    delete from rowbell.events_set_aside a where a.event_seq = any (covered);
  end if;
  covered := nullif(covered, '{}');
end $$;
