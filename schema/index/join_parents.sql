-- Follows the changes of joined tables. The job of such a change writes no document. It finds the parents: the rows of
-- the root that have or had the changed row. It queues a repair of each parent (index_repair.sql), which then is an
-- ordinary job.
--
-- An event has the row's link before and after the change, in its key or its values. From there to the root, the
-- present rows are read. If one of these rows has moved meanwhile, its own event names its former parent.
--
-- One step queues at most 1,000 parents. If there are more, it queues a continuation behind them: an event with the
-- member `join`, whose key is the last parent and whose values are the links. So the queue stays short, other changes
-- go in between, and a crash repeats one step.

-- Returns the largest number of parents that one step queues.
create or replace function rowbell.join_step_rows() returns int language sql immutable return 1000;

-- Returns the links of an event: the values of these columns before and after the change, each link as a JSON array of
-- texts. A create or a delete has only one link. A link is NULL if the event lacks one of the columns.
create or replace function rowbell.join_event_links(e rowbell.events, p rowbell.published, columns text[])
returns setof jsonb
language sql stable
begin atomic
  select case when bool_and(x.value is not null) then jsonb_agg(x.value #>> '{}' order by c.i) end
    from (values ('old'), ('new')) as side (name) cross join unnest(columns) with ordinality as c (name, i)
    -- `offset 0` keeps this a lookup by the event's seq.
    left join lateral (select o.* from rowbell.event_values o
                        where o.event_seq = (e).seq and o.subscription_id = 0 offset 0) v on v.published_id = (p).id
   cross join lateral (select coalesce(
     (case side.name when 'old' then v.old else v.new end)[array_position(v.columns, c.name)],
     to_jsonb(rowbell.percent_decode(split_part((e).key, '/', array_position((p).key::text[], c.name)))))) as x (value)
   where (e).op <> case side.name when 'old' then 'create' else 'delete' end
   group by side.name;
end;

-- Takes the work that some jobs of an index have for its joins. Of an event's values, it returns only the links.
--   node       the node whose table has changed
--   links      the links of the changed rows; NULL if they are unknown, so that any row may be a parent
--   after_key  the parent's key to begin after
--   causes     the lowest and highest seq of the changes that caused the work
-- A continuation is taken only once. A change of a table that is joined to itself is also taken only once, although its
-- job is repeated while the search engine is down.
create or replace function rowbell.join_take(subscription int, seqs bigint[])
returns table (node int, links jsonb[], after_key text, causes jsonb)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  target constant rowbell.subscriptions := (select o from rowbell.subscriptions o where o.id = subscription);
begin
  -- Each `offset 0` keeps its subquery a lookup of one row, whatever the statistics say (docs/decisions/0006-plans.md).
  return query
  with jobs as materialized (
    select x.e,
           (select left(t.type, -length((x.e).op) - 1) from rowbell.event_types t where t.id = (x.e).type_id) as name
      from unnest(seqs) as q
     cross join lateral (select e from rowbell.events e where e.seq = q and target.id = any (e.fanout) offset 0) x),
  changes as materialized (
    select j.e, j.name from jobs j
     where (j.e).data is null
       and (select true from rowbell.event_values v
             where v.event_seq = (j.e).seq and v.subscription_id = target.id) is null),
  noted as (
    insert into rowbell.event_values (event_seq, subscription_id)
      select (c.e).seq, target.id from changes c
       where c.name = rowbell.join_root(target.settings)
         and c.name in (select n.name from rowbell.join_nodes(target.settings) n)
      on conflict do nothing),
  continued as (
    delete from rowbell.event_values v
     where v.event_seq = any (array(select (j.e).seq from jobs j where (j.e).data ? 'join'))
       and v.subscription_id = target.id
    returning v.event_seq, v.new)
  select n.id,
         case when bool_and(l.link is not null)
              then coalesce(array_agg(distinct l.link) filter (where not l.link @> '[null]'), '{}') end,
         null::text, jsonb_build_array(min((c.e).seq), max((c.e).seq))
    from rowbell.join_nodes(target.settings) n join changes c on c.name = n.name
    left join lateral (select o as p from rowbell.published o
                        where o.name = n.name and o.tenant is null offset 0) t on true
   cross join rowbell.join_event_links(c.e, t.p, n.theirs) as l (link)
   group by n.id
  union all
  -- Continuations of another tree are dropped: the change of the joins has queued a walk, which replaces them.
  select ((j.e).data -> 'join')::int, k.new, (j.e).key, (j.e).data -> 'causes'
    from continued k join jobs j on (j.e).seq = k.event_seq
   where ((j.e).data -> 'tree')::bigint = hashtextextended(target.settings ->> 'joined', 0);
end $$;

-- Returns the keys of the root's rows that some links of a node lead to. `more` is true if the step is full, so that
-- other keys may follow the last one. `keys` is NULL if a link does not fit the type of its column.
create or replace function rowbell.join_parents(
  s rowbell.subscriptions, sources rowbell.published[], node int, links jsonb[], after_key text,
  out keys text[], out more boolean)
language plpgsql set search_path = pg_catalog, pg_temp
set datestyle = 'ISO, YMD' set timezone = 'UTC' set intervalstyle = 'iso_8601' set bytea_output = 'hex'
set extra_float_digits = 1 set lc_monetary = 'C' set row_security = off set constraint_exclusion = off as $$
declare
  root      constant rowbell.published := sources[1];
  this_node record;
  given     text;
  joins     text[];
  wanted    text;
begin
  select * into this_node from rowbell.join_nodes(s.settings) o where o.id = node;
  -- The links are written as constants, so that the planner knows whether they are frequent.
  select format('select x.* from (values %s) as j%s (%s)',
                string_agg(v.link, ', '), this_node.id, rowbell.join_list_sql('l%2$s', this_node.theirs))
    into given
    from unnest(links) as l cross join lateral (
      select format('(%s)', string_agg(
               format('%L::%s', l ->> (c.i::int - 1), format_type(rowbell.index_base_type(a.atttypid), -1)),
               ', ' order by c.i))
        from unnest(this_node.theirs) with ordinality as c (name, i)
        join pg_attribute a on a.attrelid = (sources[node]).relation and a.attname = c.name) as v (link);
  -- Add a subquery for each table on the way to the root. A NULL in `joins` marks the end of each subquery.
  loop
    wanted := format('from %s as "rowbell$r" where (%s) = (%s)', (sources[this_node.parent]).relation,
                     rowbell.join_list_sql('"rowbell$r".%1$I', this_node.ours),
                     rowbell.join_list_sql('j' || this_node.id || '.l%2$s', this_node.ours));
    exit when this_node.parent = 1;
    select * into this_node from rowbell.join_nodes(s.settings) o where o.id = this_node.parent;
    joins := joins || array[
      format(' cross join lateral (select %s %s',
             rowbell.join_list_sql('"rowbell$r".%1$I as l%2$s', this_node.theirs), wanted),
      null, ') as j' || this_node.id];
  end loop;
  joins := joins || array[
    format(' cross join lateral (select %s, %s %s and %s '
           'and ($1::text is null or %s = $1::text) and ($2::text is null or (%2$s) > (%6$s))',
           rowbell.capture_key_sql(root.relation, root.key, '"rowbell$r"'), rowbell.index_key_columns_sql(root),
           wanted, rowbell.index_alive_sql(root),
           rowbell.index_scope_sql(root), rowbell.index_key_values_sql(root, '$2::text')),
    null, format(') as x (key, %s)', rowbell.join_list_sql('k%2$s', root.key))];
  -- The first query expects few parents. It replaces each NULL in `joins` with `offset 0`, so that they are looked up
  -- link by link, whatever the statistics say (docs/decisions/0006-plans.md). If the parents fill a step, the second
  -- query reads them in the order of their keys, so that the next step can continue.
  if after_key is null then
    execute format('select array(select y.key from (%s%s limit $3) as y)',
                   given, array_to_string(joins, '', ' offset 0'))
      into keys using s.scope, after_key, rowbell.join_step_rows();
  end if;
  if after_key is not null or cardinality(keys) = rowbell.join_step_rows() then
    execute format('select array(select y.key from (%s%s order by %s limit $3) as y)',
                   given, array_to_string(joins, ''), rowbell.join_list_sql('x.k%2$s', root.key))
      into keys using s.scope, after_key, rowbell.join_step_rows();
  end if;
  more := cardinality(keys) = rowbell.join_step_rows();
exception when data_exception then   -- the column had another type when the link was captured
  keys := null;
end $$;

-- Queues the jobs of some parents. With `links`, it also queues a continuation for that node after the last key. If
-- `keys` is NULL, or a key cannot be part of a URL (see key_fits), it queues a walk instead.
create or replace function rowbell.join_queue(subscription int, keys text[], causes jsonb, node int, links jsonb[])
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  target constant rowbell.subscriptions := (select o from rowbell.subscriptions o where o.id = subscription);
  root   constant rowbell.published :=
    (select o from rowbell.published o where o.name = rowbell.join_root(target.settings) and o.tenant is null);
  noted  constant jsonb :=
    jsonb_build_object('causes', jsonb_build_array((causes -> 0)::bigint, (causes -> 1)::bigint));
  event  bigint;
begin
  if root.id is null then
    return;
  elsif keys is null or exists (select from unnest(keys) as k where not rowbell.key_fits(k)) then
    event := rowbell.queue_walk(target, root.name);
    update rowbell.events e set data = e.data || noted where e.seq = event;
    return;
  end if;
  perform rowbell.queue_repairs(target, root, array(select distinct k from unnest(keys) as k), noted);
  if links is not null then
    insert into rowbell.events as e (type_id, key, op, subject, data, fanned_out_at, fanout)
      values (rowbell.capture_type_id(root, 'update'), keys[cardinality(keys)], 'update',
              (target.settings -> 'joined' -> (node - 1) ->> 'name') || '/*',
              noted || jsonb_build_object('repair', target.name, 'join', node,
                                          'tree', hashtextextended(target.settings ->> 'joined', 0)),
              now(), array[target.id])
      returning e.seq into event;
    insert into rowbell.event_values (event_seq, subscription_id, new) values (event, target.id, links);
    insert into rowbell.jobs (subscription_id, event_seq) values (target.id, event);
  end if;
end $$;

-- Queues the parents for each of these jobs that is a change of a joined table, or a continuation. Returns a row for
-- each job that must not write a document now. Its state is `done` if the job has no document of its own. If the
-- parents could not be queued, the state is a SQLSTATE as in index_read, and `problem` is the message.
create or replace function rowbell.join_follow(s rowbell.subscriptions, seqs bigint[])
returns table (seq bigint, state text, problem text)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  joined  bigint[];   -- the jobs that have parents
  others  bigint[];   -- the jobs that have no document
  root    rowbell.published;
  sources rowbell.published[];
  work    record;
  parents record;
begin
  select array_agg(q) filter (where j.continues
                                 or j.is_change and j.name in (select n.name from rowbell.join_nodes(s.settings) n)),
         array_agg(q) filter (where j.continues or not rowbell.index_covers(s.types, j.name))
    into joined, others
    from unnest(seqs) as q cross join lateral (
      select e.data ? 'join' as continues, e.data is null as is_change,
             coalesce((select left(t.type, -length(e.op) - 1) from rowbell.event_types t where t.id = e.type_id),
                      e.subject) as name
        from rowbell.events e where e.seq = q offset 0) j;   -- `offset 0` keeps this one lookup for each seq
  if joined is not null then
    select * into root from rowbell.published_tables() o
     where o.name = rowbell.join_root(s.settings) and o.tenant is null and cardinality(o.key) > 0;
  end if;
  if root.id is not null then   -- otherwise the root is walked when it is published again
    begin
      sources := rowbell.join_lock(s, root);
      for work in select * from rowbell.join_take(s.id, joined) t where t.links is distinct from '{}' loop
        if work.links is null then
          perform rowbell.join_queue(s.id, null, work.causes, null, null);
        else
          parents := rowbell.join_parents(s, sources, work.node, work.links, work.after_key);
          perform rowbell.join_queue(s.id, parents.keys, work.causes, work.node,
                                     case when parents.more then work.links end)
            where parents.keys is distinct from '{}';
        end if;
      end loop;
    exception when others then
      if sqlstate in ('40001', '40P01', '57014') or left(sqlstate, 2) = '53' then
        raise;
      end if;
      return query select q, sqlstate, sqlerrm from unnest(joined) as q;
      others := array(select unnest(others) except select unnest(joined));
    end;
  end if;
  return query select q, 'done', null from unnest(others) as q;
end $$;

-- Returns a new version for documents with joins. It must be taken before their rows are read. An event's seq cannot be
-- the version: the changes of different rows share no lock, so seq 10 can commit after a document with the version 11
-- was written, and the engine would ignore it.
create or replace function rowbell.join_version() returns bigint
language sql security definer set search_path = pg_catalog, pg_temp
return nextval('rowbell.events_seq_seq');

-- Reads a batch of an index's jobs as index_read does, and adds the version of each document. The batch may include
-- jobs of joined tables, so `state` can also be `done`: there is nothing to write.
create or replace function rowbell.index_read_batch(subscription int, seqs bigint[])
returns table (seq bigint, name text, key text, scope text, document text, state text, problem text, version bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  target rowbell.subscriptions;
  fresh  bigint;
begin
  select * into target from rowbell.subscriptions o where o.id = subscription;
  if target.settings ? 'unindexed' then
    for seq, state, problem in select * from rowbell.join_follow(target, seqs) loop
      seqs := array_remove(seqs, seq);
      return next;
    end loop;
  end if;
  if target.settings ? 'joined' and target.settings ->> 'target' <> 'meilisearch' and seqs <> '{}' then
    fresh := rowbell.join_version();
  end if;
  return query select r.*, coalesce(fresh, r.seq) from rowbell.index_read(subscription, seqs) as r;
end $$;

-- Returns true if an index still has jobs for the parents of a change between these seqs. It also returns true if more
-- than 10,000 jobs would have to be examined.
create or replace function rowbell.join_is_open(subscription int, low bigint, high bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (
    select from (select j.event_seq, row_number() over () as place
                   from (select r.event_seq from rowbell.jobs r
                          where r.subscription_id = subscription and r.event_seq > low
                         union all
                         select w.event_seq from rowbell.jobs_waiting w
                          where w.subscription_id = subscription and w.event_seq > low
                            -- `|| ''` keeps the planner from the partial index jobs_waiting_due.
                            and w.state || '' = 'waiting') j) o
     where o.place > 10000
        or (select (e.data -> 'causes' -> 0)::bigint <= high and (e.data -> 'causes' -> 1)::bigint >= low
              from rowbell.events e where e.seq = o.event_seq));
end $$;
