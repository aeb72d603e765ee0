-- Finds the changes of a batch that may have to be rewound, and costs little where nothing has changed since. It may
-- name too many, because rewind_point.sql decides.

-- INTERNAL for dispatcher, operator.
-- Returns false if no event of these types can be later than one of these jobs of a builder. The planner inlines it, so
-- the usual case needs no further statement.
create or replace function rowbell.children_may_differ(type_ids int[], seqs bigint[]) returns table (may_differ boolean)
language sql stable
begin atomic
  select case when pg_sequence_last_value('rowbell.events_seq_seq') > first.seq + rowbell.most_unnoted() then true
         else (
           select (select p.child_seq > first.seq from rowbell.pruning p) or rowbell.quiet_after(first.seq) <> '{}'
                  or bool_or(e.type_id = any (type_ids))
                     and bool_or((e.type_id = any (type_ids) or e.seq = any (seqs))
                                 and e.xact <> (select r.xact from rowbell.events r where r.seq = first.seq))
             from (select x.seq, x.type_id, x.xact from rowbell.events x where x.seq > first.seq
                    order by x.seq limit rowbell.most_unnoted()) e) is true end
    from (select min(job) from unnest(seqs) as job) as first (seq);
end;

-- Returns those of these changes whose roots may have been away since, although they are present.
create or replace function rowbell.roots_departed(plan rowbell.object_plan, roots rowbell.object_change[])
returns bigint[]
language plpgsql stable as $$
declare
  name     constant text := (plan.root).name;
  -- The last write without row events.
  bulk_seq constant bigint := greatest(
    (select max(greatest(w.event_seq, w.last_seq + 1)) from rowbell.rewrites w
      where w.event_seq > roots[1].seq or w.last_seq >= roots[1].seq having bool_or(w.published_id in (
        select (rowbell.published_named(n.name)).id from rowbell.join_nodes((plan.reading).tree -> 'rewound') n
        union all select (plan.root).id))),
    (select max(s.seq) from rowbell.steps s where s.op = 'delete' and s.subject = name));
begin
  if (plan.reading).scope_node is null then
    return array(select r.seq from unnest(roots) r where r.seq < bulk_seq or (
      select true from rowbell.steps s where s.op = 'delete' and s.subject = name || '/' || r.key and s.seq > r.seq
       limit 1));
  end if;
  return array(
    select r.seq from unnest(roots) r cross join lateral (select * from rowbell.events x where x.seq = r.seq offset 0) e
     where r.seq < bulk_seq
        or exists (select from rowbell.steps s where s.op = 'delete' and s.seq > r.seq and s.subject in (
                     e.subject, rowbell.object_scope_table(plan.declared), rowbell.object_scope_table(plan.declared)
                       || '/' || rowbell.link_key(rowbell.parent_link(plan.declared, plan.root, e, 'create'))))
        or not (select rowbell.has_subject_index())
        or (select count(*) = 200 or count(*) filter (where h.seq > r.seq and h.op = 'update' and h.xact <> e.xact) > 1
              from (select x.seq, x.op, x.xact from rowbell.events x
                     where left(x.subject, 100) collate "C" = left(e.subject, 100) and x.fanned_out_at is not null
                       and x.subject is not null limit 200) h)
        or e.subject in (select x.subject from rowbell.events x
                          where x.fanned_out_at is null and x.poisoned_at is null and x.retry_at is null
                            and x.seq > roots[1].seq order by x.seq limit 20000));
end $$;

-- INTERNAL for dispatcher.
-- Gives `is_rewound` to those of a type's changes of roots whose joins may have changed since. If the notes for that
-- need another turn, the first of them gets the problem `later`. Beside other writers, nearly each batch calls this.
create or replace function rowbell.builder_differ(
  plan rowbell.object_plan, may_differ boolean, changes rowbell.object_change[])
returns rowbell.object_change[]
language plpgsql strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off set jit = off
set plan_cache_mode = force_generic_plan as $$
declare
  root_key constant text[] := (plan.root).key;
  child    jsonb;
  way      rowbell.child_way;
  roots    rowbell.object_change[];
  differ   bigint[];
begin
  if not may_differ then
    return changes;
  end if;
  roots := array(select c from unnest(changes) c where c.plan = plan.place and c.object is not null
                                                   and c.problem is null and not c.of_child and c.op <> 'delete');
  differ := case when roots <> '{}' then rowbell.roots_departed(plan, roots) end;
  foreach way in array plan.ways loop
    continue when way.if_left or roots = '{}';
    child := (plan.reading).tree #> '{rewound,joined}' -> (way.node - 1);
    if not rowbell.child_notes_catch_up(plan, way, roots[1].seq, rowbell.most_unnoted()) then
      return array(select c from unnest(changes) c where c.seq < roots[1].seq)
             || rowbell.object_change_of(plan.place, roots[1].seq, problem => 'later');
    end if;
    differ := differ || array(
      with unwritten as materialized (
        select array_agg(n.link) as links, array_agg(n.event_seq) as seqs, array_agg(n.xact) as xacts,
               max(n.event_seq) filter (where n.link = way.id) as unknown_seq
          from rowbell.unwritten_notes(way, roots[1].seq) n
         where way.if_left is null or n.since is not null or n.link = way.id),
      doubts as materialized (
        select greatest(u.unknown_seq, (select p.child_seq from rowbell.pruning p),
                        (select n.event_seq from rowbell.child_notes n where n.link between way.id and way.id
                          order by n.link desc, n.event_seq desc limit 1)) as seq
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
       where r.seq < d.seq
          or exists (select from unnest(case when r.is_known then array_positions(u.links, r.link)
                                             else array(select generate_subscripts(u.links, 1)) end) as place
                      where u.seqs[place] > r.seq and u.xacts[place] <> r.xact)
          or exists (select from rowbell.notes_of_link(case when r.is_known then r.link else rowbell.any_link(way) end,
                                                       r.seq) n where n.xact <> r.xact));
  end loop;
  for nth in 1 .. case when differ <> '{}' then cardinality(changes) else 0 end loop
    if changes[nth].seq = any (differ) and changes[nth].plan = plan.place and not changes[nth].of_child then
      changes[nth].is_rewound := true;
    end if;
  end loop;
  return changes;
end $$;
