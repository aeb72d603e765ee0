-- Turns the jobs of a builder into changes of roots. This reads only Rowbell's tables, with the rights of their owner.

-- True if a link to the root is spelled as the root's key, so that no table need be searched for it.
create or replace function rowbell.link_is_key(root rowbell.published, columns text[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return columns = root.key::text[] and cardinality(columns) = (
    select count(*) from pg_attribute a
     where a.attrelid = root.relation and a.attname = any (root.key)
       and a.atttypid in ('int2'::regtype, 'int4'::regtype, 'int8'::regtype, 'uuid'::regtype));
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the links that lead from changed children to their roots, once for each transaction. For the node of the
-- scope, it returns the links from changed roots to their parents.
--   link  NULL if the event lacks it
--   key   of the root or the parent; NULL if it must be searched
create or replace function rowbell.object_links(
  plan rowbell.object_plan, seqs bigint[], with_children boolean, ticket text default rowbell.caller_ticket())
returns table (seq bigint, node int, link jsonb, key text)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  declared constant rowbell.object_types := plan.declared;
  root     constant rowbell.published := plan.root;
  child    record;
begin
  perform rowbell.object_plan_check(rowbell.caller_of(ticket), plan);
  for child in
      select n.id, n.theirs, n.type, n.parent = 1 and rowbell.link_is_key(root, n.ours) as has_key,
             t.published_id, (select p from rowbell.published p where p.id = t.published_id) as source
        -- A type outlives its table's name.
        from rowbell.join_nodes(declared.settings) n join rowbell.event_types t on t.type = n.name || '.update'
       where with_children and declared.settings -> 'children' @> to_jsonb(n.id) loop
    return query
      select max(e.seq), child.id, l.link,
             case when child.has_key then rowbell.link_key(rowbell.link_of_type(l.link, child.type)) end
        from rowbell.object_causes(declared, child.published_id, seqs) e
       cross join rowbell.join_event_links(e, child.source, child.theirs) as l (link)
       where e.key is not null and (rowbell.link_of_type(l.link, child.type) @> '[null]') is not true
       group by e.xact, l.link;
  end loop;
  if declared.settings ? 'scope_node' then
    return query
      select min(e.seq), (declared.settings -> 'scope_node')::int, l.link, rowbell.link_key(l.link)
        from rowbell.object_causes(declared, root.id, seqs) e cross join unnest('{delete,create}'::text[]) as side
       cross join rowbell.parent_link(declared, root, e, side) as l (link)
       where not l.link @> '[null]' group by l.link;
  end if;
end $$;

-- True if a root has changed in the transaction of a child's event, so that its own event stands for both. After a
-- restore, transactions' ids come again; an event that was fanned out long before the child's is of the former one.
create or replace function rowbell.root_has_event(root_subject text, child_seq bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  child constant rowbell.events := (select e from rowbell.events e where e.seq = child_seq);
begin
  return exists (
    select from rowbell.steps s
     where s.xact = child.xact and s.subject = root_subject and s.watched
       and (select e.fanned_out_at < least(child.occurred_at, child.fanned_out_at) - interval '1 minute'
              from rowbell.events e where e.seq = s.seq) is not true);
end $$;

-- Returns the name under which rowbell.objects_made knows a change within its transaction.
create or replace function rowbell.object_change_name(change rowbell.object_change) returns text
language sql stable
return case when (change).of_child then 'child ' || (change).key else concat((change).op, ' ', (change).seq) end;

-- Decides by a type's condition whether it wants a change of its root. If one side of an update belongs to another
-- tenant, the condition does not see it. `data` is the result of plain_data.
create or replace function rowbell.object_judged(reader rowbell.subscriptions, change rowbell.object_change, data jsonb)
returns rowbell.object_change
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  missing text;
  denied  text;
  verdict jsonb;
begin
  if data is null then
    select i.data, i.missing, i.denied into data, missing, denied
      from rowbell.condition_inputs(array[reader], array[reader.id], array[change.seq]) i;
  end if;
  verdict := rowbell.condition_alone(
    (data || jsonb_build_object('op', change.op))
      - case change.op when 'create' then '{old,changed}' when 'delete' then '{new,changed}' else '{}'::text[] end,
    reader.condition);
  change.is_wanted := verdict is null or verdict not in ('false', 'null');
  if change.is_wanted and verdict is distinct from 'true' then
    change.problem := case
      when missing is not null then format('the event lacks the value of %s, which the condition needs: %s', missing,
                                           rowbell.value_missing_cause(change.seq, missing))
      else coalesce(denied, 'the condition is neither true nor false') end;
  end if;
  return change;
end $$;

-- Gives a change of a root its captured columns. `data` is as above.
create or replace function rowbell.object_valued(plan rowbell.object_plan, change rowbell.object_change, data jsonb)
returns rowbell.object_change
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  fields constant text[] := plan.members[:jsonb_array_length((plan.declared).settings -> 'fields')];
  named  text;
begin
  if data is null then
    select v.data, case when v.data is null then v.denied end into data, change.problem
      from rowbell.values_delivered(plan.reader, array[change.seq]) v;
  end if;
  change.object := coalesce(data -> case change.op when 'delete' then 'old' else 'new' end, '{}');
  foreach named in array array_remove((plan.reader).condition_columns, null) loop
    change.object := case when named = any (fields) then change.object else change.object - named end;
  end loop;
  -- A document has the rights of today's columns, so it takes no value from another column of the same name.
  if change.seq <= (plan.root).reused_seq then
    change.object := change.object - array(
      select f.name from rowbell.event_values v cross join rowbell.values_find(v, fields) f
       where v.event_seq = change.seq and v.subscription_id = 0 and f.source is distinct from f.meant);
  end if;
  if change.problem is null and not change.object ?& fields then
    change.problem := rowbell.object_table_fault(plan.root, fields);
  end if;
  return change;
end $$;

-- Returns the values that a root's captured links have after an event, by column. NULL if the event lacks one.
create or replace function rowbell.object_captured_links(plan rowbell.object_plan, event rowbell.events) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  columns constant text[] := array(
    select c from rowbell.join_nodes((plan.declared).settings) n cross join unnest(n.ours) as c
     where n.parent = 1 and (plan.reader).settings -> 'links' ? c);
begin
  event.op := 'create';   -- which has only the new side
  return (select jsonb_object(columns, array(select jsonb_array_elements_text(link)))
            from rowbell.join_event_links(event, plan.root, columns) as link where link is not null);
end $$;

-- Returns what the root's own events among some jobs are for a type, in their order. Once the values fill `room` bytes,
-- the next job gets the problem `later`.
create or replace function rowbell.object_own_changes(plan rowbell.object_plan, seqs bigint[], room int, parents jsonb)
returns rowbell.object_change[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared constant rowbell.object_types := plan.declared;
  reader   rowbell.subscriptions := plan.reader;
  cause    record;
  data     jsonb;
  sides    rowbell.object_change[];
  change   rowbell.object_change;
  changes  rowbell.object_change[] := '{}'::rowbell.object_change[];
begin
  reader.settings := reader.settings || '{"context": true}';
  for cause in
      select e as event, e.seq, e.key, (select t.type from rowbell.event_types t where t.id = e.type_id),
             (select v from rowbell.event_values v where v.event_seq = e.seq and v.subscription_id = 0) as stored,
             (select true from rowbell.net_group(e.xact, e.subject, e.scope) s where s.seq = e.seq) as is_net,
             array(select m.change from rowbell.objects_made m
                    where m.event_seq = e.seq and (m.type_id = declared.type_id) is true) as made
        from rowbell.object_causes(declared, (plan.root).id, seqs) e where e.key is not null order by e.seq loop
    if room <= 0 then
      return changes || rowbell.object_change_of(plan.place, cause.seq, problem => 'later');
    elsif declared.settings ? 'scope_node' then
      sides := array(
        select rowbell.object_change_of(plan.place, cause.seq, cause.key, t.op, t.scope, problem => t.doubt)
          from rowbell.parent_changes(declared, plan.root, cause.event, parents) t);
    else
      sides := array[rowbell.object_change_of(plan.place, cause.seq, cause.key, (cause.event).op, (cause.event).scope)];
    end if;
    foreach change in array sides loop
      change.is_wanted := (change.problem is not null or rowbell.object_takes(declared, change.op))
                          and rowbell.object_change_name(change) <> all (cause.made);
      if cause.is_net is null then
        change.problem := format('table %s had no net changes then, so its values may never have been committed',
                                 (plan.root).name);
      elsif change.is_wanted and change.problem is null then
        data := rowbell.plain_data(reader, cause.event, cause.type, cause.stored,
                                   array_remove(reader.condition_columns, null));
        change := case when reader.condition is null then change else rowbell.object_judged(reader, change, data) end;
      end if;
      if change.is_wanted and change.problem is null then
        change := rowbell.object_valued(plan, change, data);
        change.links := case when reader.settings ? 'links' and change.op <> 'delete' and change.problem is null
                             then rowbell.object_captured_links(plan, cause.event) end;
        room := room - pg_column_size(change.object);
      end if;
      changes := array_append(changes, change);
    end loop;
  end loop;
  return changes;
end $$;

-- True if a child's change needs no event: its root was read for one after its commit, or another job of its
-- transaction is poisoned for it.
create or replace function rowbell.child_is_covered(
  declared rowbell.object_types, child rowbell.object_change, seqs bigint[])
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  writer constant xid8 := (select e.xact from rowbell.events e where e.seq = child.seq);
begin
  return exists (
    select from (values ('0', ''), (writer, ''), (writer, 'poison ')) as k (xact, prefix) cross join lateral (
      select * from rowbell.objects_made o
       where o.xact = k.xact and o.subscription_id = declared.subscription_id and o.type_id = declared.type_id
         and o.change = k.prefix || rowbell.object_change_name(child) offset 0) m
     where m.mark >= child.seq and (m.xact = writer or pg_visible_in_snapshot(writer, m.seen))
       and (k.prefix = '' or m.event_seq <> all (seqs)));
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns the changes of roots that some jobs stand for, in their order. The changes of a root's children become one,
-- which belongs to the last of their jobs.
--   children  the roots of changed children, with only seq and key
--   parents   the present scope of each parent, for parent_scope
create or replace function rowbell.object_changes(
  plan rowbell.object_plan, seqs bigint[], room int, children rowbell.object_change[], parents jsonb,
  ticket text default rowbell.caller_ticket())
returns rowbell.object_change[]
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  changes rowbell.object_change[];
begin
  perform rowbell.object_plan_check(rowbell.caller_of(ticket), plan);
  if plan.fault is not null then
    raise exception '%', plan.fault using errcode = 'object_not_in_prerequisite_state';
  end if;
  changes := rowbell.object_own_changes(plan, seqs, room, parents);
  if children is not null then
    changes := changes || array(
      select rowbell.object_change_of(plan.place, max(c.seq), c.key, of_child => true, is_wanted => c.is_due)
        from (select k.seq, k.key, rowbell.object_follows_children(plan.declared)
                                   and not rowbell.child_is_covered(plan.declared, k, seqs) as is_due
                from unnest(children) k where not rowbell.root_has_event((plan.root).name || '/' || k.key, k.seq)) c
       group by c.key, c.is_due);
    changes := array(select c from unnest(changes) c order by c.seq);
  end if;
  return case when (plan.declared).source ? 'compute' then rowbell.compute_prepared(plan, changes, room)
              else changes end;
end $$;
