-- Finds the events of a joined table by their link.
--
-- Usually few events follow a root's, and the builder just reads them. In a backlog that would be quadratic. So it then
-- reads each event once, and writes a *note* for each link that the event has. The application's writers do nothing.
--
-- Events do not appear in the order of their seqs. So rowbell.noted_ranges has ranges instead of a cursor, and a gap
-- is read again until each transaction that could fill it has ended.

-- Returns how the events of each table of a tree lead to the rows that join it. A child has one way. A shared table has
-- one `if_left`, and if its rows are referred to, another without its updates. Only columns that link_hash can compare
-- are part of a link here, so a link can stand for more rows than the join has.
create or replace function rowbell.child_ways(declared rowbell.object_types, tree jsonb) returns rowbell.child_way[]
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  node   record;
  source rowbell.published;
  parent rowbell.published;
  way    rowbell.child_way;
  ways   rowbell.child_way[] := '{}'::rowbell.child_way[];
begin
  for node in select * from rowbell.join_nodes(tree) n where n.field <> 'rowbell_scope' loop
    source := rowbell.published_named(node.name);
    parent := rowbell.published_named(tree -> 'joined' -> (node.parent - 1) ->> 'name');
    select coalesce(array_agg(l.place), '{}'), coalesce(array_agg(c.key_place), '{}'),
           coalesce(array_agg(coalesce(c.included, l.their)), '{}'),
           coalesce(array_agg(coalesce(c.included, l.their)) filter (where c.key_place is null), '{}')
      into way.places, way.key_places, way.names, way.included
      from unnest(rowbell.columns_to_read(parent, node.ours), rowbell.columns_to_read(source, node.theirs))
           with ordinality as l (our, their, place)
     cross join lateral (
       select array_position(rowbell.columns_to_read(source, source.key::text[]), l.their) as key_place,
              (select f::text from unnest(source.include) as f where rowbell.included_column(source, f) = l.their
                limit 1) as included offset 0) c
     where (select count(*) from pg_attribute a
             cross join (values (parent.relation, l.our), (source.relation, l.their)) as s (relation, name)
             where a.attrelid = s.relation and a.attname = s.name::name
               and rowbell.type_base(a.atttypid)
                   = any ('{int2,int4,int8,numeric,uuid,text,varchar,bpchar,bytea,date}'::regtype[])
               and (select k.collisdeterministic from pg_collation k where k.oid = a.attcollation) is not false) = 2;
    way.id := hashtextextended(row(declared.subscription_id, source.id, way.names, way.key_places)::text, 0) >> 1;
    way.type_ids := rowbell.table_type_ids(source.name);
    way.reused_seq := coalesce(source.reused_seq, 0);
    way.node := node.id;
    way.reads := rowbell.join_reads(tree, node.id);
    way.narrowed := rowbell.narrowing_column(rowbell.published_to_read(source), rowbell.object_scope_table(declared));
    way.if_left := case when node.id <> all (rowbell.join_children(tree)) then true end;
    way.parent := case when way.if_left is null and node.ours = parent.key::text[]
                            and cardinality(way.places) = cardinality(node.ours) then parent.name end;
    ways := ways || way;
    continue when node.child;
    way.id := way.id # 1;
    way.type_ids := array(select t.id from rowbell.event_types t
                          where t.id = any (way.type_ids) and t.type !~ 'update$');
    way.if_left := false;
    ways := ways || way;
  end loop;
  return ways;
end $$;

-- Returns the number that stands for a link or a key in the notes. It has 63 bits, so that a range can hold it.
create or replace function rowbell.note_hash(value text, seed bigint) returns bigint
language sql immutable
return hashtextextended(value collate "C", seed) >> 1;

-- Returns the hash of a link's texts, or NULL if one is missing. Equal values may end in other blanks or zeros.
create or replace function rowbell.link_hash(way_id bigint, link text[]) returns bigint
language plpgsql immutable as $$
begin
  for nth in 1 .. cardinality(link) loop
    link[nth] := case when strpos(link[nth] collate "C", '.') > 0 then rtrim(rtrim(link[nth], ' 0'), '.')
                      else rtrim(link[nth]) end;
  end loop;
  return case when array_position(link, null) is null then rowbell.note_hash(link::text, way_id) end;
end $$;

-- Returns the texts of the link that one side of an event has. An erasure may have taken a value, but not while an
-- object needs it (erasure/erase_captured.sql).
create or replace function rowbell.child_link(way rowbell.child_way, key text, names text[], cells jsonb[])
returns text[]
language plpgsql immutable as $$
declare
  link text[] := '{}'::text[];
begin
  for nth in 1 .. cardinality(way.names) loop
    link := array_append(link, case when way.key_places[nth] is null
                                    then cells[array_position(names, way.names[nth])] #>> '{}'
                                    else rowbell.percent_decode(split_part(key, '/', way.key_places[nth])) end);
  end loop;
  return link;
end $$;

-- Returns the link of the notes that stand for all of a way, one for each transaction. They serve the roots whose
-- events do not name the link, as for the lines' products.
create or replace function rowbell.any_link(way rowbell.child_way) returns bigint
language sql immutable
return (way).id # 2;

-- Returns the notes of an event. `since` is NULL if the row was not at that link before, and otherwise 0.
-- An event whose link is not known has the way's id instead. It may concern any parent of the tenant that is its key.
-- But an erased event concerns only the parent that has its row now, or an erasure would spoil other people's objects.
create or replace function rowbell.child_event_notes(way rowbell.child_way, event rowbell.events)
returns setof rowbell.child_notes
language sql stable
begin atomic
  select (event).seq, n.link,
         rowbell.note_hash(case when l.is_known then (event).key
                                when (event).key is not null and rowbell.erased_at((event).seq) is not null
                                  then chr(31) || (event).key
                                else coalesce(rowbell.scope_tenant((event).scope), '*') end, n.link),
         (event).xact, case when n.link = l.old then 0 end
    from (select k.is_known,
                 case when k.is_known and (event).op <> 'create' then rowbell.link_hash((way).id, rowbell.child_link(
                   way, (event).key, v.columns, rowbell.values_old(v.old, v.new, v.unchanged))) end as old,
                 case when not k.is_known then (way).id
                      when (event).op <> 'delete'
                        then rowbell.link_hash((way).id, rowbell.child_link(way, (event).key, v.columns, v.new))
                 end as new
            from (select) as one left join lateral (
              select * from rowbell.event_values x
               where x.event_seq = (event).seq and x.subscription_id = 0 offset 0) v on true
           cross join lateral (select (event).key is not null and (event).seq > (way).reused_seq
                                      and (way).included <@ coalesce(v.columns, '{}') as is_known) k
           where (event).type_id = any ((way).type_ids) and (event).op is not null and (event).data is null offset 0) l
   cross join unnest(array[l.old, case when l.new is distinct from l.old then l.new end]) as n (link)
   where n.link is not null;
end;

-- Returns the written notes of a link after a seq, in their order. Unlike =, `between` keeps the link in the sort
-- order, which only one index has (docs/internals/decisions/0006-plans.md). Its callers turn enable_sort off.
create or replace function rowbell.notes_of_link(of_link bigint, after_seq bigint) returns setof rowbell.child_notes
language sql stable
begin atomic
  select * from rowbell.child_notes n where n.link between of_link and of_link and n.event_seq > after_seq
   order by n.link, n.event_seq offset 0;
end;

-- The same for a key.
create or replace function rowbell.notes_of_key(of_key bigint, after_seq bigint) returns setof rowbell.child_notes
language sql stable
begin atomic
  select * from rowbell.child_notes n where n.key between of_key and of_key and n.event_seq > after_seq
   order by n.key, n.event_seq offset 0;
end;

-- Returns the seqs after this one whose events may still lack their notes.
create or replace function rowbell.unnoted_seqs(way rowbell.child_way, after_seq bigint) returns int8multirange
language plpgsql stable as $$
begin
  return int8multirange(int8range(after_seq + 1, null))
         - coalesce((select r.noted from rowbell.noted_ranges r where r.way = (unnoted_seqs.way).id), '{}');
end $$;

-- Returns the events with these seqs, in their order.
create or replace function rowbell.events_within(seqs int8multirange) returns setof rowbell.events
language sql stable
begin atomic
  select e.* from unnest(seqs) as part cross join lateral (
    select * from rowbell.events x where x.seq >= lower(part) and x.seq < coalesce(upper(part), 9223372036854775807)
     order by x.seq offset 0) e;
end;

-- Returns the notes that are not written yet, of the events after a seq.
create or replace function rowbell.unwritten_notes(way rowbell.child_way, after_seq bigint)
returns setof rowbell.child_notes
language plpgsql stable rows 10 as $$
declare
  events constant rowbell.events[] := array(
    select e from rowbell.events_within(rowbell.unnoted_seqs(way, after_seq)) e where e.type_id = any (way.type_ids));
begin
  if events <> '{}' then
    return query select n.* from unnest(events) e cross join rowbell.child_event_notes(way, e) n;
  end if;
end $$;

-- INTERNAL for dispatcher, operator.
-- Returns how many events a builder reads again and again, before it notes them.
create or replace function rowbell.most_unnoted() returns int language sql immutable return 300;

-- Writes the notes of the next events after a seq. Returns true if none are left. It forgets the ranges that end before
-- that seq and the `oldest_job`, which others may have overtaken (builders/builder_turns.sql).
--
-- Most children are *born* in the transaction that inserts their parent. No earlier event can concern those of a root,
-- unless its key has been in use before, so they get no notes. Other parents have notes of their own for that.
create or replace function rowbell.child_notes_write(
  way rowbell.child_way, root rowbell.published, after_seq bigint, oldest_job bigint default null)
returns boolean
language plpgsql as $$
declare
  most    constant int := 5000;
  known   constant rowbell.noted_ranges := (
    select r from rowbell.noted_ranges r where r.way = (child_notes_write.way).id for update);
  unnoted constant int8multirange := rowbell.unnoted_seqs(way, after_seq);
  is_new  constant boolean := way.parent = root.name   -- and only deletes with steps can have freed a key
    and not exists (select from rowbell.departures(root, null, null::rowbell.events));
  read    record;
begin
  with looked as materialized (
    select e.seq, e.xact, e.type_id, e.op, e.key, e.subject, e.occurred_at
      from rowbell.events_within(unnoted) e limit most),
  families as (
    select l.xact, array_agg(l.seq) as seqs, case when l.op = 'create' and l.seq > way.reused_seq
             and way.parent is not null then (select rowbell.child_link(way, l.key, v.columns, v.new)
               from (select) as one left join rowbell.event_values v
                 on v.event_seq = l.seq and v.subscription_id = 0) end as link
      from looked l where l.type_id = any (way.type_ids) group by 1, 3),
  notes as materialized (
    select n.*, (f.xact, p.subject) in (select l.xact, l.subject from looked l where l.op = 'create') as is_born
      from families f cross join lateral (
        select way.parent || '/' || case cardinality(f.link) when 1 then rowbell.percent_encode(f.link[1])
                                         else rowbell.link_key(to_jsonb(f.link)) end as subject offset 0) p
     cross join lateral (select * from rowbell.events x where x.seq = any (f.seqs) and (
       is_new and (select true from rowbell.steps s
                    where s.xact = f.xact and s.subject = p.subject and s.op || '' = 'create' limit 1)
              and (select true from rowbell.steps s where s.op = 'delete' and s.subject = p.subject limit 1) is null
       ) is not true offset 0) e
     cross join rowbell.child_event_notes(way, e) n),
  written as (
    insert into rowbell.child_notes
      select max(n.event_seq), rowbell.any_link(way), rowbell.any_link(way), n.xact, null from notes n
       where n.since is not null or n.link = way.id or way.if_left
          or way.if_left is null and (n.is_born and way.parent <> root.name) is not true
       group by n.xact
      union all
      select n.event_seq, n.link, n.key, n.xact, case when n.since is not null then coalesce(
               lag(n.event_seq) over (partition by n.key order by n.event_seq),
               (select b.event_seq from rowbell.child_notes b
                 where b.key between n.key and n.key and b.event_seq < n.event_seq
                 order by b.key desc, b.event_seq desc limit 1), 0) end
        from notes n
      on conflict do nothing)
  select count(*) < most as is_all, coalesce(range_agg(int8range(l.seq, l.seq + 1)), '{}') as seen,
         int8multirange(int8range(null, case when count(*) = most then max(l.seq) end)) as examined,
         -- These seqs were drawn before this transaction began, and so by older ones.
         int8multirange(int8range(null, coalesce(max(l.seq) filter (where l.occurred_at < now()), 0))) as older,
         pg_snapshot_xmin(pg_current_snapshot()) >= known.gaps_xact as have_ended,
         -- After a restore, that transaction may be far in the future.
         known.gaps_xact <= greatest(pg_snapshot_xmax(pg_current_snapshot()), pg_current_xact_id()) as is_past
    into read from looked l;
  read.seen := read.seen
               + (select coalesce(range_agg(r), '{}') from unnest(known.noted) as r
                   where upper(r) > least(after_seq, oldest_job))
               + case when read.have_ended then known.gaps * unnoted * read.examined else '{}' end;
  insert into rowbell.noted_ranges as r
    values (way.id, read.seen, unnoted * read.older - read.seen, pg_current_xact_id())
    on conflict on constraint noted_ranges_pkey do update
      set noted = excluded.noted,
          gaps = case when read.is_past and not read.have_ended then r.gaps else excluded.gaps end,
          gaps_xact = case when read.is_past and not read.have_ended then r.gaps_xact else excluded.gaps_xact end;
  return read.is_all;
end $$;

-- Writes the notes after a seq, if more than `spared` events lack them. Returns false if the turn ends first. Only
-- dispatchers write notes: the open transactions of an application's tests must not wait for each other.
create or replace function rowbell.child_notes_catch_up(
  plan rowbell.object_plan, way rowbell.child_way, after_seq bigint, spared int)
returns boolean
language plpgsql as $$
declare
  builder constant int := (plan.declared).subscription_id;
begin
  if rowbell.index_turn_length() is not null
     and exists (select from rowbell.events_within(rowbell.unnoted_seqs(way, after_seq)) offset spared) then
    while not rowbell.child_notes_write(way, plan.root, after_seq, (
                select min(j.event_seq) from rowbell.jobs j
                 where j.subscription_id = builder and j.event_seq >= (select rowbell.queue_start(builder)))) loop
      if rowbell.index_turn_is_over() then
        return false;
      end if;
    end loop;
  end if;
  return true;
end $$;
