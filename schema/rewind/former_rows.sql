-- Tells how the rows of a join differ from those at a rewind_point. Each row that has changed since is replaced by the
-- old values of its first later change. The changes must be looked for in a snapshot that is no older than the rows'.

-- Returns a joined row before the transaction of an event, which is that row's first in it.
--   cells  the `columns`, but none of the key; NULL if the row was not at the link
create or replace function rowbell.child_before(
  way rowbell.child_way, source int, link bigint, seq bigint, columns text[],
  out key text, out tenant text, out cells jsonb)
language plpgsql stable as $$
declare
  event  rowbell.events;
  stored rowbell.event_values;
begin
  select * into event from rowbell.events e where e.seq = child_before.seq;
  -- A fold has given the first old values to the last step.
  event := coalesce((
    select e from rowbell.events e
     where e.seq = (select max(s.seq) from rowbell.net_group(event.xact, event.subject, event.scope) s)
       and not rowbell.event_is_covered(e)
       and (e.fanned_out_at is not null or not rowbell.net_is_flagged(e.fanout_via))), event);
  key := event.key;
  tenant := rowbell.scope_tenant(event.scope);
  select * into stored from rowbell.event_values v
   where v.event_seq = event.seq and v.subscription_id = 0 and v.published_id = source;
  stored.old := rowbell.values_old(stored.old[:], stored.new, stored.unchanged);
  if event.op <> 'create' and coalesce(rowbell.link_hash(way.id, rowbell.child_link(
       way, event.key, stored.columns, stored.old)) = link, rowbell.erased_at(event.seq) is not null) then
    select coalesce(jsonb_object_agg(f.name, stored.old[f.place]), '{}') into cells
      from rowbell.values_find(stored, columns) f where f.source = f.name and stored.old[f.place] is not null;
  end if;
end $$;

-- Returns the first change of each row at a link that a root's event must undo. A row that came and went later is not
-- looked at, so the work does not grow with the backlog.
--   present    the keys of the rows that are there now
--   unwritten  the link's notes that are not written yet
create or replace function rowbell.first_later_changes(
  link bigint, point rowbell.rewind_point, present text[], unwritten rowbell.child_notes[])
returns setof bigint
language plpgsql stable as $$
#variable_conflict use_variable
declare
  most_steps constant int := 100;   -- of a row's first transaction, among which one is the first by its version
  note       rowbell.child_notes;
  first_seq  bigint;
  passed     int := 0;
  own_keys   bigint[];
begin
  -- Where writers do not lock the root, changes of its transaction can follow the first few later ones.
  for note in select * from rowbell.notes_of_link(link, point.since) loop
    if rowbell.note_is_later(note, point) then
      first_seq := coalesce(first_seq, note.event_seq);
      passed := passed + 1;
      exit when passed = 10;
    elsif first_seq is not null then
      own_keys := array_append(own_keys, note.key);
    end if;
  end loop;
  return query
    with candidates (key) as (
      select n.key from rowbell.child_notes n
       where n.since is not null and int8range(n.link, n.link, '[]') @> link
         and int8range(n.since, n.event_seq, '(]') @> first_seq
      union
      select unnest(own_keys)
      union
      select rowbell.note_hash(k, link) from unnest(present) as k
      union
      select u.key from unnest(unwritten) u),
    notes as (
      select n.*, max(n.event_seq) filter (where not rowbell.note_is_later(n, point))
                    over (partition by n.key) as kept_seq
        from (select w.* from candidates c cross join lateral (
                select * from rowbell.notes_of_key(c.key, first_seq - 1) limit most_steps) w
              union all
              select u.* from unnest(unwritten) u) n
       where n.link = link),
    later as (
      select n.*, first_value(n.xact) over (partition by n.key order by n.event_seq) as first_xact
        from notes n where n.event_seq > coalesce(n.kept_seq, 0))
    select distinct on (l.key) l.event_seq from later l where l.xact = l.first_xact
     order by l.key, (select rowbell.values_version(l.event_seq, v) from rowbell.event_values v
                       where v.event_seq = l.event_seq and v.subscription_id = 0) collate "C", l.event_seq;
end $$;

-- INTERNAL for dispatcher.
-- Returns the ids of those ways that may have changes to undo, for any parent.
create or replace function rowbell.changed_ways(ways rowbell.child_way[], point rowbell.rewind_point) returns bigint[]
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
begin
  return array(
    select w.id from unnest(ways) w where case when w.if_left or (
             select point.since is null or point.undone is not null or rowbell.quiet_after(point.seq) <> '{}'
                    or exists (select from rowbell.pruning p where p.child_seq > point.since)) then true
           else exists (select from rowbell.notes_of_link(rowbell.any_link(w), point.since) n
                         where n.xact <> point.xact)
             or exists (select from rowbell.unwritten_notes(w, point.since) n where n.xact <> point.xact) end);
end $$;

-- INTERNAL for dispatcher.
-- False if former_rows would find nothing for a parent. It is much cheaper, which counts for the many lines of an
-- order that have joins of their own.
create or replace function rowbell.child_has_changes(way rowbell.child_way, point rowbell.rewind_point, parent text[])
returns boolean
language plpgsql stable strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
declare
  links constant bigint[] := array[
    way.id, rowbell.link_hash(way.id, array(select parent[place] from unnest(way.places) as place))];
begin
  return point.since is null or rowbell.timeout_is_used(0.5)
      or exists (select from unnest(links) as link cross join rowbell.notes_of_link(link, point.since) n
                  where rowbell.note_is_later(n, point))
      or exists (select from rowbell.pruning p where p.child_seq > point.since)
      or rowbell.quiet_after(point.seq) <> '{}'
      or exists (select from rowbell.unwritten_notes(way, point.since) n
                  where n.link = any (links) and rowbell.note_is_later(n, point));
end $$;

-- Returns how the rows of a join differ for one parent.
--   scope       the object's
--   parent      the parent's values for the link
--   present     the keys of the rows that it joins now
--   keys        of the rows that have changed since
--   rows        those of them that the parent had then: for each key, the other columns that the joins read
--   is_unknown  the events do not tell that, or there is no time left to read them
create or replace function rowbell.rows_rewound(
  plan rowbell.object_plan, way rowbell.child_way, point rowbell.rewind_point, scope text, parent text[],
  present text[], out keys text[], out rows jsonb, out is_unknown boolean)
language plpgsql stable as $$
#variable_conflict use_variable
declare
  tenant     constant text := rowbell.scope_tenant(scope);
  tree       constant jsonb := (plan.reading).tree -> 'rewound';
  link       constant bigint := rowbell.link_hash(way.id, array(select parent[place] from unnest(way.places) as place));
  source     constant rowbell.published := rowbell.published_to_read(rowbell.published_named(
    rowbell.object_tree((plan.declared).settings) -> 'joined' -> (way.node - 1) ->> 'name'));
  narrowed   constant text := way.narrowed;
  given      constant text[] := array_remove(way.reads || narrowed, null);
  hidden     constant text := case when narrowed <> all (rowbell.columns_to_read(source, way.reads)) then narrowed end;
  columns    text[] := rowbell.columns_to_read(source, given);
  unwritten  constant rowbell.child_notes[] := array(
    select n from rowbell.unwritten_notes(way, coalesce(point.since, point.seq)) n where n.link in (link, way.id));
  doubted    constant bigint[] := array(   -- the keys of the notes without a link that concern this parent
    select rowbell.note_hash(k, way.id)
      from (values ('*'), (tenant) union all select chr(31) || unnest(present)) as d (k));
  former     record;
  were_keys  text[];
  were_cells jsonb[];
  bytes      bigint := 0;
begin
  is_unknown := rowbell.table_denied((plan.reading).owner, source, array_remove(columns, hidden)) is not null
    -- The shared row that a root still has is in no doubt without a change of its own.
    or (way.if_left is not false or present = '{}') and link is not null and (
      point.since is null or rowbell.changes_are_lost(way.type_ids, point.occurred_at, only_departures => false)
      -- If the root's key was used again, see child_notes_write.
      or rowbell.changes_are_lost(rowbell.table_type_ids(way.parent), point.occurred_at, only_departures => true)
      or exists (
        select from (select n.event_seq from unnest(doubted) as k cross join rowbell.notes_of_key(k, point.since) n
                      where rowbell.note_is_later(n, point)
                     union all
                     select n.event_seq from unnest(unwritten) n
                      where n.key = any (doubted) and rowbell.note_is_later(n, point)
                     union all
                     select e.seq from rowbell.events e where e.seq = any (rowbell.quiet_after(point.seq))
                        and e.type_id = any (rowbell.table_type_ids(source.name)) and e.xact <> point.xact) b
         where (select w.suspects && (given || columns || rowbell.published_address(source) || rowbell.new_rows_mark())
                  from rowbell.rewrites w where w.event_seq = b.event_seq) is not false));
  if is_unknown then
    return;
  end if;

  columns := array(select unnest(columns) except select unnest(source.key::text[]));
  for former in select b.* from rowbell.first_later_changes(link, point, present, unwritten) as change
                 cross join rowbell.child_before(way, source.id, link, change, columns) b loop
    keys := array_append(keys, former.key);
    is_unknown := tree -> 'joined' -> (way.node - 1) ? 'fixed';
    exit when is_unknown;
    continue when former.cells is null;
    is_unknown := narrowed = any (columns) and not former.cells ? narrowed;
    exit when is_unknown;
    former.tenant := coalesce(former.tenant, rowbell.scope_of(coalesce(
      former.cells ->> narrowed,
      rowbell.percent_decode(split_part(former.key, '/', array_position(source.key::text[], narrowed))))));
    if coalesce(source.scope, narrowed) is not null and former.tenant is distinct from tenant then
      continue when former.tenant is not null or rowbell.join_without_tenant(tree, way.node) = 'hidden';
      is_unknown := rowbell.join_without_tenant(tree, way.node) = 'unknown';
    end if;
    bytes := bytes + pg_column_size(former.cells);
    is_unknown := is_unknown is true or not former.cells ?& columns or bytes > rowbell.builder_room();
    exit when is_unknown;
    were_keys := array_append(were_keys, former.key);
    were_cells := array_append(were_cells, former.cells - coalesce(hidden, ''));
  end loop;
  select jsonb_object_agg(w.key, w.cells) into rows from unnest(were_keys, were_cells) as w (key, cells);
end $$;
