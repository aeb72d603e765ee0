-- Gives the event of a root the children that its transaction committed. The builder's statement reads the present
-- rows. If a child has changed since, the join is read again, and each such row is replaced by the old values of its
-- first later change. A change is later if it has a higher seq and is of another transaction. That is the order of the
-- commits where writers lock the root.
--
-- The changes must be looked for in a snapshot that is no older than that of the rows.

-- Returns the snapshot whose changes a root's event must keep, or NULL. A type has sent them as changes of children
-- alone, before the root's transaction committed.
create or replace function rowbell.children_sent(declared rowbell.object_types, root rowbell.events) returns pg_snapshot
language plpgsql stable as $$
begin
  return (select m.seen from rowbell.children_last_read(declared, root.key) m
           where not pg_visible_in_snapshot(root.xact, m.seen));
end $$;

-- True if a change is one that the event of a root must not show.
create or replace function rowbell.note_is_later(note rowbell.child_notes, root rowbell.events, sent pg_snapshot)
returns boolean
language sql stable
return (note).event_seq > (root).seq and (note).xact <> (root).xact
       and pg_visible_in_snapshot((note).xact, sent) is not true;

-- Returns a child's row before the transaction of an event, which is that row's first in it.
--   cells  the `columns`, but none of the key; NULL if the row was not at the link
create or replace function rowbell.child_before(
  way rowbell.child_way, link bigint, seq bigint, columns text[], out key text, out tenant text, out cells jsonb)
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
  select * into stored from rowbell.event_values v where v.event_seq = event.seq and v.subscription_id = 0;
  stored.old := rowbell.values_old(stored.old[:], stored.new, stored.unchanged);
  if event.op <> 'create' and coalesce(rowbell.child_link(way, event.key, stored.columns, stored.old) = link,
                                       rowbell.erased_at(event.seq) is not null) then
    select coalesce(jsonb_object_agg(f.name, stored.old[f.place]), '{}') into cells
      from rowbell.values_find(stored, columns) f where f.source = f.name and stored.old[f.place] is not null;
  end if;
end $$;

-- Returns the first change of each row at a link that a root's event must undo. A row that came and went later is not
-- looked at, so the work does not grow with the backlog.
--   present    the keys of the rows that are there now
--   unwritten  the link's notes that are not written yet
create or replace function rowbell.first_later_changes(
  link bigint, root rowbell.events, sent pg_snapshot, present text[], unwritten rowbell.child_notes[])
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
  for note in select * from rowbell.notes_of_link(link, root.seq) loop
    if rowbell.note_is_later(note, root, sent) then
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
      select n.*, max(n.event_seq) filter (where not rowbell.note_is_later(n, root, sent))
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
-- False if former_children would find nothing for a parent. It is much cheaper, which counts for the many lines of an
-- order that have children of their own.
create or replace function rowbell.child_has_changes(way rowbell.child_way, seq bigint, parent text[]) returns boolean
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
declare
  links constant bigint[] := array[
    way.id, rowbell.link_hash(way.id, array(select parent[place] from unnest(way.places) as place))];
begin
  return exists (select from unnest(links) as link cross join rowbell.notes_of_link(link, seq))
      or exists (select from rowbell.pruning p where p.child_seq > seq)
      or rowbell.timeout_is_used(0.5)
      or exists (select from rowbell.unwritten_notes(way, seq) n where n.link = any (links));
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns how the rows of a child differ from those at the commit of a root's job, for one parent. It is STABLE, so it
-- has the snapshot of the query that reads them (documents/join_read.sql).
--   scope       the object's
--   parent      the parent's values for the link
--   present     the keys of its present children
--   keys        of the rows that have changed since
--   rows        those of them that the parent had then: for each key, the other columns that the joins read
--   is_unknown  the events do not tell that, or there is no time left to read them
create or replace function rowbell.former_children(
  plan rowbell.object_plan, seq bigint, scope text, node int, parent text[], present text[],
  ticket text default rowbell.caller_ticket(), out keys text[], out rows jsonb, out is_unknown boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
#variable_conflict use_variable
declare
  caller     constant name := rowbell.caller_of(ticket);
  tenant     constant text := rowbell.scope_tenant(scope);
  root       rowbell.events;
  way        rowbell.child_way;
  link       bigint;
  sent       pg_snapshot;
  source     rowbell.published;
  columns    text[];
  unwritten  rowbell.child_notes[];
  doubted    bigint[];   -- the keys of the notes without a link that concern this parent
  former     record;
  were_keys  text[];
  were_cells jsonb[];
  bytes      bigint := 0;
begin
  is_unknown := rowbell.timeout_is_used(0.5);
  if is_unknown then
    return;
  end if;
  perform rowbell.plans_check(caller, array[plan]);
  select * into root from rowbell.object_causes(plan.declared, (plan.root).id, array[seq]);
  way := rowbell.child_way(plan, node);
  link := rowbell.link_hash(way.id, array(select parent[place] from unnest(way.places) as place));
  sent := rowbell.children_sent(plan.declared, root);
  source := rowbell.published_to_read(
    rowbell.published_named((plan.declared).settings -> 'joined' -> (node - 1) ->> 'name'));
  columns := rowbell.columns_to_read(source, rowbell.join_reads((plan.declared).settings, node));
  unwritten := array(select n from rowbell.unwritten_notes(way, root.seq) n where n.link in (link, way.id));
  doubted := array(select rowbell.note_hash(k, way.id)
                     from (values ('*'), (tenant) union all select chr(31) || unnest(present)) as d (k));
  is_unknown := root.seq is null or rowbell.table_denied((plan.reading).owner, source, columns) is not null
    or exists (select from rowbell.pruning p where p.child_seq > root.seq)
    or exists (
      select from (select n from unnest(doubted) as k cross join rowbell.notes_of_key(k, root.seq) n
                   union all
                   select n from unnest(unwritten) n where n.key = any (doubted)) as b (note)
       where rowbell.note_is_later(b.note, root, sent)
         and (select w.suspects && (columns || rowbell.published_address(source)) from rowbell.rewrites w
               where w.event_seq = (b.note).event_seq) is not false);
  if is_unknown then
    return;
  end if;

  columns := array(select unnest(columns) except select unnest(source.key::text[]));
  for former in select b.* from rowbell.first_later_changes(link, root, sent, present, unwritten) as change
                 cross join rowbell.child_before(way, link, change, columns) b loop
    keys := array_append(keys, former.key);
    continue when former.cells is null or former.tenant is not null and former.tenant is distinct from tenant;
    bytes := bytes + pg_column_size(former.cells);
    is_unknown := not former.cells ?& columns or bytes > rowbell.builder_room()
                  or source.scope is not null and former.tenant is distinct from tenant;
    exit when is_unknown;
    were_keys := array_append(were_keys, former.key);
    were_cells := array_append(were_cells, former.cells);
  end loop;
  select jsonb_object_agg(w.key, w.cells) into rows from unnest(were_keys, were_cells) as w (key, cells);
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns false if no child can have changed after one of these jobs of a builder. The planner inlines it, so the usual
-- case needs no further statement. type_ids: those of the children's events.
create or replace function rowbell.children_may_differ(type_ids int[], seqs bigint[]) returns table (may_differ boolean)
language sql stable
begin atomic
  select case when pg_sequence_last_value('rowbell.events_seq_seq') > first.seq + rowbell.most_unnoted() then true
         else (
           select (select p.child_seq > first.seq from rowbell.pruning p)
                  or bool_or(e.type_id = any (type_ids))
                     and bool_or((e.type_id = any (type_ids) or e.seq = any (seqs))
                                 and e.xact <> (select r.xact from rowbell.events r where r.seq = first.seq))
             from (select x.seq, x.type_id, x.xact from rowbell.events x where x.seq > first.seq
                    order by x.seq limit rowbell.most_unnoted()) e) is true end
    from (select min(job) from unnest(seqs) as job) as first (seq);
end;

-- Returns the ways of a type's children, in the order of its setting `children`.
create or replace function rowbell.children_ways(plan rowbell.object_plan) returns rowbell.child_way[]
language sql stable
return array(select rowbell.child_way(plan, node::int)
               from jsonb_array_elements((plan).declared.settings -> 'children') as node);

-- INTERNAL for dispatcher.
-- Returns the seqs of those changes of roots whose children may have changed since, or NULL if it needs another turn.
-- Beside other writers, nearly each batch asks this. So the builder's statement has the ways as constants.
create or replace function rowbell.builder_differ(
  plan rowbell.object_plan, ways rowbell.child_way[], changes rowbell.object_change[])
returns bigint[]
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
declare
  declared constant rowbell.object_types := plan.declared;
  root_key constant text[] := (plan.root).key;
  child    jsonb;
  way      rowbell.child_way;
  change   rowbell.object_change;
  roots    rowbell.object_change[];
  differ   bigint[] := '{}'::bigint[];
begin
  foreach change in array coalesce(changes, '{}') loop
    continue when change.plan <> plan.place or change.object is null or change.problem is not null or change.of_child
               or change.op = 'delete';
    change.object := null;
    roots := array_append(roots, change);
  end loop;
  for nth in 1 .. cardinality(ways) loop
    exit when roots is null;
    way := ways[nth];
    child := declared.settings -> 'joined' -> ((declared.settings -> 'children' -> (nth - 1))::int - 1);
    if not rowbell.child_notes_catch_up(declared.subscription_id, way, roots[1].seq, rowbell.most_unnoted()) then
      return null;
    end if;
    differ := differ || array(
      with unwritten as materialized (
        select array_agg(n.link) as links, array_agg(n.event_seq) as seqs, array_agg(n.xact) as xacts,
               max(n.event_seq) filter (where n.link = way.id) as unknown_seq
          from rowbell.unwritten_notes(way, roots[1].seq) n),
      doubts as materialized (
        select greatest(u.unknown_seq, (select p.child_seq from rowbell.pruning p),
                        (select n.event_seq from rowbell.child_notes n where n.link between way.id and way.id
                          order by n.link desc, n.event_seq desc limit 1)) as seq,
               (select upper(r.noted) from rowbell.noted_ranges r where r.way = way.id) as noted_seq
          from unwritten u)
      select r.seq
        from unwritten u, doubts d, unnest(roots) c cross join lateral (
          select e.seq, e.xact, rowbell.link_hash(way.id, l.link) as link,
                 child -> 'parent' = '1' and array_position(l.link, null) is null as is_known
            from rowbell.events e cross join lateral (select array(
              select coalesce(c.links ->> (child -> 'ours' ->> (place - 1)), rowbell.percent_decode(
                       split_part(c.key, '/', array_position(root_key, child -> 'ours' ->> (place - 1)))))
                from unnest(way.places) as place) as link offset 0) l
           where e.seq = c.seq offset 0) r
       where r.seq < d.seq or not r.is_known and r.seq < d.noted_seq
          or exists (select from unnest(case when r.is_known then array_positions(u.links, r.link)
                                             else array(select generate_subscripts(u.links, 1)) end) as place
                      where u.seqs[place] > r.seq and u.xacts[place] <> r.xact)
          or exists (select from rowbell.notes_of_link(r.link, r.seq) n where n.xact <> r.xact));
  end loop;
  foreach way in array ways loop   -- otherwise each read of a join would search all these events
    exit when differ = '{}';
    if not rowbell.child_notes_catch_up(declared.subscription_id, way, roots[1].seq, 0) then
      return null;
    end if;
  end loop;
  return differ;
end $$;

-- INTERNAL for dispatcher, operator.
-- The same for a caller that need not be a dispatcher.
create or replace function rowbell.children_differ(
  plan rowbell.object_plan, changes rowbell.object_change[], ticket text default rowbell.caller_ticket())
returns bigint[]
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), array[plan]);
  return rowbell.builder_differ(plan, rowbell.children_ways(plan), changes);
end $$;

-- Reads the children of a root's change again, as they were at its commit. A join that is not known is left out.
create or replace function rowbell.object_rewound(
  plan rowbell.object_plan, ways rowbell.child_way[], guard text, change rowbell.object_change)
returns rowbell.object_change
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  settings constant jsonb := (plan.declared).settings;
  fields   constant text[] := array(
    select n.field from rowbell.join_nodes(settings) n where n.parent = 1 and n.child and change.object ? n.field);
  seq_sql  constant text := '($3::jsonb ->> ''rowbell_seq'')::bigint';
  reading  rowbell.reading := rowbell.reading_narrowed(plan.reading, fields);
  former   record;
begin
  if fields = '{}' then
    return change;
  end if;
  reading.inputs := null;
  reading.links_given := change.links is not null;
  reading.tree := reading.tree || jsonb_build_object('former', (
    select jsonb_object_agg(c.node, jsonb_build_object(
             'call', format('rowbell.former_children(%L, %s, "rowbell$d".scope, %s', plan, seq_sql, c.node),
             'guard', format(guard, ways[c.nth], seq_sql)))
      from jsonb_array_elements_text(settings -> 'children') with ordinality as c (node, nth)));
  select * into former from rowbell.documents_read(
    reading, plan.root, array[change.key], null,
    coalesce(change.links, '{}') || jsonb_build_object('rowbell_seq', change.seq));
  change.is_rewound := true;
  change.problem := case when not former.is_large then former.problem end;
  change.is_cut := change.is_cut or former.is_large;
  change.object := change.object - fields || coalesce(
    case when former.scope is not distinct from change.scope then former.document::jsonb - 'rowbell_links' end, '{}');
  return change;
end $$;

-- INTERNAL for dispatcher, operator.
-- Does that for each of a type's changes whose children have changed since. When the objects fill the batch or the turn
-- is over, the next job gets the problem `later`, and is the last. Only builder_rewound gives `guard` and `differ`.
create or replace function rowbell.objects_rewound(
  plan rowbell.object_plan, ways rowbell.child_way[], may_differ boolean, changes rowbell.object_change[],
  guard text default null, differ bigint[] default '{}')
returns rowbell.object_change[]
language plpgsql as $$
declare
  change   rowbell.object_change;
  nth      int := 0;
  last_seq bigint;   -- of the last read
  bytes    bigint := 0;
begin
  differ := case when may_differ and guard is null then rowbell.children_differ(plan, changes) else differ end;
  foreach change in array coalesce(changes, '{}') loop
    nth := nth + 1;
    continue when change.seq <> all (differ) or change.plan <> plan.place or change.object is null
               or change.problem is not null or change.of_child or change.op = 'delete';
    if differ is null or change.seq > last_seq and (bytes > rowbell.builder_room() or rowbell.index_turn_is_over()) then
      return changes[:nth - 1] || rowbell.object_change_of(change.plan, change.seq, problem => 'later');
    end if;
    changes[nth] := rowbell.object_rewound(plan, ways, guard, change);
    bytes := bytes + pg_column_size(changes[nth]);
    last_seq := change.seq;
  end loop;
  return changes;
end $$;

-- INTERNAL for dispatcher.
-- The same for a dispatcher. A stall ends the turn, so it hits the last read. If that lost a join, its job comes again.
create or replace function rowbell.builder_rewound(
  plan rowbell.object_plan, ways rowbell.child_way[], may_differ boolean, changes rowbell.object_change[])
returns rowbell.object_change[]
language plpgsql strict as $$
declare
  differ constant bigint[] := case when may_differ then rowbell.builder_differ(plan, ways, changes) else '{}' end;
  nth    int;
begin
  if differ = '{}' then
    return changes;
  end if;
  changes := rowbell.objects_rewound(plan, ways, true, changes, 'rowbell.child_has_changes(%L, %s', differ);
  if rowbell.timeout_is_used(0.5) then
    nth := (select max(c.ordinality) from unnest(changes) with ordinality c where c.plan = plan.place and c.is_rewound);
  end if;
  return case
    when (rowbell.object_known(plan.declared, changes[nth].object) <> changes[nth].object) is not true then changes
    when rowbell.overrun_counts('children ' || (plan.declared).subscription_id || '/' || changes[nth].seq) then changes
    else changes[:nth - 1] || rowbell.object_change_of(plan.place, changes[nth].seq, problem => 'later') end;
end $$;
