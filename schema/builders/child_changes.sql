-- Turns the changes of children into changes of their roots. This reads only Rowbell's tables.

-- True if the root of some child of a type must be searched.
create or replace function rowbell.object_needs_search(plan rowbell.object_plan) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.join_nodes((plan.declared).settings) n
                  where (plan.declared).settings -> 'children' @> to_jsonb(n.id)
                    and not rowbell.link_is_key(plan.root, (plan.declared).settings, n.id));
end $$;

-- Returns the links that lead from changed children to their roots, once for each transaction. Or else it returns
-- the links from changed roots to the parents that have their scope.
--   link  NULL if the event lacks it
--   key   of the root or the parent; NULL if it must be searched
create or replace function rowbell.job_links(plan rowbell.object_plan, seqs bigint[], of_children boolean)
returns table (seq bigint, node int, link jsonb, key text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared constant rowbell.object_types := plan.declared;
  root     constant rowbell.published := plan.root;
  child    record;
begin
  for child in
      select n.id, n.theirs, n.type, rowbell.link_is_key(root, declared.settings, n.id) as has_key,
             t.published_id, (select p from rowbell.published p where p.id = t.published_id) as source
        -- A type outlives its table's name.
        from rowbell.join_nodes(declared.settings) n join rowbell.event_types t on t.type = n.name || '.update'
       where of_children and declared.settings -> 'children' @> to_jsonb(n.id) loop
    return query
      select max(e.seq), child.id, l.link,
             case when child.has_key then rowbell.link_key(rowbell.link_of_type(l.link, child.type)) end
        from rowbell.object_causes(declared, child.published_id, seqs) e
       cross join rowbell.join_event_links(e, child.source, child.theirs) as l (link)
       where e.key is not null and (rowbell.link_of_type(l.link, child.type) @> '[null]') is not true
       group by e.xact, l.link;
  end loop;
  if not of_children then
    return query
      select min(e.seq), (declared.settings -> 'scope_node')::int, l.link, rowbell.link_key(l.link)
        from rowbell.object_causes(declared, root.id, seqs) e cross join unnest('{delete,create}'::text[]) as side
       cross join rowbell.parent_link(declared, root, e, side) as l (link)
       where not l.link @> '[null]' group by l.link;
  end if;
end $$;

-- INTERNAL for dispatcher, operator.
-- The same for a caller that looks up the other ends of these links (object_lookups).
create or replace function rowbell.object_links(
  plan rowbell.object_plan, seqs bigint[], of_children boolean, ticket text default rowbell.caller_ticket())
returns table (seq bigint, node int, link jsonb, key text)
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), array[plan]);
  return query select * from rowbell.job_links(plan, seqs, of_children);
end $$;

-- Returns the member `roots` of object_lookups for the links of a node. One search finds them, unless it fails.
create or replace function rowbell.roots_of_links(plan rowbell.object_plan, node int, links jsonb[]) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  found constant record := rowbell.join_parents(plan.reading, plan.root, node, links, null, null);
begin
  if (found.keys is null or found.more) and cardinality(links) > 1 then
    return rowbell.roots_of_links(plan, node, links[:cardinality(links) / 2])
           || rowbell.roots_of_links(plan, node, links[cardinality(links) / 2 + 1:]);
  end if;
  return (select jsonb_object_agg(concat(node, l.link), case when found.keys is null then '[null]'
                                                             else coalesce(k.keys, '[]') end)
            from unnest(links) with ordinality as l (link, place)
            left join (select f.place, jsonb_agg(f.key) as keys from unnest(found.keys, found.places) as f (key, place)
                        group by f.place) k using (place));
end $$;

-- Returns what builder_changes needs to know of the application's tables for a type, as an object with these members:
--   roots    the keys that each link of a changed child leads to, if it must be searched
--   parents  the present scope of each parent, for parent_scope
--   problem  why they are not known
create or replace function rowbell.object_lookups(plan rowbell.object_plan, seqs bigint[], streams boolean)
returns jsonb
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
declare
  linked  record;
  roots   jsonb := '{}'::jsonb;
  parents record;
begin
  if (streams or rowbell.object_follows_children(plan.declared)) and rowbell.object_needs_search(plan) then
    for linked in select l.node, array_agg(distinct l.link) as links
                    from rowbell.object_links(plan, seqs, of_children => true) l
                   where l.key is null and l.link is not null group by l.node loop
      roots := roots || rowbell.roots_of_links(plan, linked.node, linked.links);
    end loop;
  end if;
  if (plan.reading).scope_node is null then
    return jsonb_build_object('roots', roots);
  end if;
  parents := rowbell.object_scopes(plan, true, array(
    select l.key from rowbell.object_links(plan, seqs, of_children => false) l where l.key is not null));
  return jsonb_build_object('roots', roots, 'parents', parents.scopes, 'problem', parents.problem);
exception when others then
  if rowbell.error_passes(sqlstate) then
    raise;
  end if;
  return jsonb_build_object('problem', rowbell.index_problem(sqlstate, sqlerrm, plan.root));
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

-- True if a type has sent a later change of a root's children, as when a dispatcher has died with the root's job. The
-- root's event undoes that change, so the present object must follow it.
create or replace function rowbell.root_is_overtaken(declared rowbell.object_types, root rowbell.events) returns boolean
language plpgsql stable as $$
begin
  return exists (select from rowbell.children_last_read(declared, root.key) m
                  where m.event_seq > root.seq and pg_visible_in_snapshot(root.xact, m.seen));
end $$;

-- True if a change of a root may wait for its builder, with a seq between those of a read and of a child's change.
-- `seqs` are the jobs of the batch. It looks at the others only up to a limit.
create or replace function rowbell.root_waits_between(
  plan rowbell.object_plan, read_seq bigint, child rowbell.object_change, seqs bigint[])
returns boolean
language plpgsql stable as $$
declare
  most constant int := 2000;
  jobs constant bigint[] := array(
    select k.event_seq
      from (select w.subscription_id, w.event_seq from rowbell.jobs_waiting w
            union all
            select j.subscription_id, j.event_seq from rowbell.jobs j where j.event_seq <> all (seqs)) k
     where k.subscription_id = (plan.declared).subscription_id and k.event_seq > read_seq and k.event_seq < child.seq
     limit most);
begin
  return cardinality(jobs) = most
      or exists (select from rowbell.object_causes(plan.declared, (plan.root).id, jobs) e where e.key = child.key);
end $$;

-- True if a child's change needs no event: its root was read for one after its commit, or another job of its
-- transaction is poisoned for it. That read does not count if a change of the root itself may be in between, because
-- its event undoes this one. `root_seq` is the root's first change in the batch, if it has one.
create or replace function rowbell.child_is_covered(
  plan rowbell.object_plan, child rowbell.object_change, seqs bigint[], root_seq bigint)
returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  declared constant rowbell.object_types := plan.declared;
  writer   constant xid8 := (select e.xact from rowbell.events e where e.seq = child.seq);
begin
  return exists (
    select from (values ('0', ''), (writer, ''), (writer, 'poison ')) as k (xact, prefix) cross join lateral (
      select * from rowbell.objects_made o
       where o.xact = k.xact and o.subscription_id = declared.subscription_id and o.type_id = declared.type_id
         and o.change = k.prefix || rowbell.object_change_name(child) offset 0) m
     where m.mark >= child.seq and (m.xact = writer or pg_visible_in_snapshot(writer, m.seen))
       and (k.prefix = '' or m.event_seq <> all (seqs))
       and (m.xact = writer
            or (root_seq < child.seq) is not true and not rowbell.root_waits_between(plan, m.event_seq, child, seqs)));
end $$;

-- Lets the last read of a root's present object stand for no change after this seq, because the root's own event has
-- undone these.
create or replace function rowbell.children_uncover(declared rowbell.object_types, key text, seq bigint) returns void
language plpgsql as $$
begin
  update rowbell.objects_made m set mark = least(m.mark, seq)
   where (m.xact, m.subscription_id, m.type_id, m.change)
       = ('0', declared.subscription_id, declared.type_id, 'child ' || key) and m.event_seq < seq;
end $$;

-- Returns a change for each root whose children have changed, which belongs to the last of their jobs. With `streams`,
-- it returns a second one for the stream. `searched` has the roots of the links that are no keys.
create or replace function rowbell.child_changes(
  plan rowbell.object_plan, seqs bigint[], streams boolean, searched jsonb)
returns setof rowbell.object_change
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root record;
begin
  for root in
      with own (firsts) as materialized (
        select jsonb_object_agg(e.key, e.seq order by e.seq desc)   -- the last value of a key wins
          from rowbell.object_causes(plan.declared, (plan.root).id, seqs) e where e.key is not null)
      select max(c.seq) as seq, c.key, c.is_due
        from (select l.seq, k.key, rowbell.object_follows_children(plan.declared) and not rowbell.child_is_covered(
                       plan, rowbell.object_change_of(null, l.seq, k.key, of_child => true), seqs,
                       ((select o.firsts from own o) -> k.key)::bigint) as is_due
                from rowbell.job_links(plan, seqs, of_children => true) l
               cross join jsonb_array_elements_text(coalesce(
                 case when l.key is null then searched -> concat(l.node, l.link) end,
                 jsonb_build_array(l.key))) as k (key)
               where not rowbell.root_has_event((plan.root).name || '/' || k.key, l.seq)) c
       group by c.key, c.is_due, case when c.key is null then c.seq end loop
    if root.key is null then
      return next rowbell.object_change_of(plan.place, root.seq,
                                           problem => 'the event does not tell which parent its row had');
      continue;
    elsif streams then
      return next rowbell.object_change_of(plan.place, root.seq, root.key, of_child => true, is_wanted => false);
    end if;
    if root.is_due then
      return next rowbell.compute_prepared(
        plan, rowbell.object_change_of(plan.place, root.seq, root.key, of_child => true));
    end if;
  end loop;
end $$;
