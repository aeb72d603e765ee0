-- A row's state at a commit is its present state, with its later changes undone. That gives an event its joined rows
-- and the rows of its expressions (former_rows.sql), and its parent's scope (parent_scopes.sql). The root's own columns
-- and links are captured. What cannot be undone is left out, or if it is the tenant, nobody gets the event.
--
--   seq  transaction  change
--    10  A            order 7 of tenant a is paid. It has the lines 1 (anvil) and 2 (rope).
--    11  B            line 1: anvil -> piano
--    12  B            line 3 is inserted
--    13  B            order 7 leaves tenant a: a delete. 14 is its create for tenant b.
--    15  C            line 1: piano -> harp
--
-- The table now has harp, rope and line 3. The payment undoes 11, 12 and 15: line 1 gets the old values of its first
-- later change, and line 3 is left out. The delete has the object from before its transaction, so it undoes the same,
-- although 11 and 12 are its own. The create undoes only 15.
--
-- A change is *later* if it has a higher seq and is of another transaction. That is the order of the commits where
-- writers lock the root. A transaction that takes the root away is later as a whole, also with its lower seqs.
--
-- Shared rows are not locked with a root, so they stay as they are now, unless they have come or gone. Once the root
-- has *left* for another tenant, who may have written them, all their later changes count too.

-- Returns the note of the last read of a root for a change of its children.
create or replace function rowbell.children_last_read(declared rowbell.object_types, key text)
returns setof rowbell.objects_made
language sql stable
begin atomic
  select * from rowbell.objects_made m
   where m.xact = '0' and m.subscription_id = (declared).subscription_id and m.type_id = (declared).type_id
     and m.change = 'child ' || key;
end;

-- Returns the later transactions that have taken a root away, and whether another tenant may have had it. A root with
-- the scope of its parent needs no delete to move. If it is present, it has been away only if it has moved twice.
create or replace function rowbell.root_departures(
  plan rowbell.object_plan, change rowbell.object_change, root rowbell.events)
returns table (xact xid8, has_left boolean)
language plpgsql stable rows 1 as $$
declare
  declared constant rowbell.object_types := plan.declared;
  seqs     bigint[];   -- NULL if they cannot be found quickly
begin
  return query select d.xact, d.key is null or d.scope is distinct from root.scope
                 from rowbell.later_departures(plan.root, root.key, root) d;
  if declared.settings ? 'scope_node' then
    seqs := case when change.op = 'delete' then '{}'
                 when pg_sequence_last_value('rowbell.events_seq_seq') > root.seq + 5000
                   then rowbell.subject_seqs(root.subject)
                 else array(select e.seq from rowbell.events e
                             where e.seq > root.seq and (e.subject = root.subject) is true) end;
    return query
      with moves as materialized (
        select e.xact from rowbell.events e
         where e.seq = any (seqs) and e.op = 'update' and e.seq > root.seq and e.xact <> root.xact
           and rowbell.parent_link(declared, plan.root, e, 'create')
               is distinct from rowbell.parent_link(declared, plan.root, e, 'delete'))
      select m.xact, exists (table moves offset 1) from moves m
       where change.root_state is distinct from 'present' or exists (table moves offset 1)
      union all
      select null, true where seqs is null
      union all
      select d.xact, change.root_state = 'present' from rowbell.later_departures(
        rowbell.object_parent(declared), rowbell.link_key(rowbell.parent_link(
          declared, plan.root, root, replace(change.op, 'update', 'create'))), root) d;
  end if;
end $$;

-- Returns the point to which a root's change is rewound, and writes the notes for that. Returns NULL if the turn ends
-- first.
create or replace function rowbell.rewind_point_of(plan rowbell.object_plan, change rowbell.object_change)
returns rowbell.rewind_point
language plpgsql as $$
declare
  declared constant rowbell.object_types := plan.declared;
  root     constant rowbell.events := (
    select e from rowbell.object_causes(declared, (plan.root).id, array[change.seq]) e);
  point    rowbell.rewind_point := row(change.seq, root.xact, root.occurred_at, root.seq, null, null, null);
  way      rowbell.child_way;
  since    bigint;
begin
  -- Changes of children alone that were sent before the root's commit must stay.
  select m.seen into point.sent from rowbell.children_last_read(declared, root.key) m
   where not pg_visible_in_snapshot(root.xact, m.seen);
  select case when count(*) > 0 then array_remove(array_agg(d.xact), null) end
         || case change.op when 'delete' then array[root.xact] end, bool_or(d.has_left) is true
    into point.undone, point.has_left from rowbell.root_departures(plan, change, root) d;
  foreach way in array plan.ways loop
    continue when way.if_left and point.undone is null and change.root_state = 'present';
    since := case when cardinality(point.undone) > 0 then rowbell.transaction_start(
      (select x from unnest(point.undone) as x order by x limit 1), root, rowbell.unnoted_seqs(way, 0))
      else root.seq end;
    point.since := case when since is not null then least(point.since, since) end;
    exit when since is null;
    if not rowbell.child_notes_catch_up(plan, way, point.since, spared => 30) then
      return null;
    end if;
  end loop;
  return point;
end $$;

-- True if a change is one that an event must undo.
create or replace function rowbell.note_is_later(note rowbell.child_notes, point rowbell.rewind_point) returns boolean
language sql stable
return (note).event_seq > (point).since
       and ((note).event_seq > (point).seq and (note).xact <> (point).xact
            or (note).xact = any ((point).undone)) is true
       and pg_visible_in_snapshot((note).xact, (point).sent) is not true;
