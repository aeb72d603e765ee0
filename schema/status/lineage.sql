-- Where an event came from and what was made of it, for `event show`. Operators may not read event_values, which has
-- these facts.

-- INTERNAL for operator.
-- Returns the writer's traceparent, or NULL if the event has no valid one.
create or replace function rowbell.event_trace(seq bigint) returns text
language plpgsql stable strict security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select rowbell.values_context(v) ->> 'traceparent' from rowbell.event_values v
           where v.event_seq = seq and v.subscription_id = 0 and v.traceparent is not null);
end $$;

-- INTERNAL for operator.
-- Returns the change that an object event was built from, or NULL for another event.
create or replace function rowbell.event_cause(seq bigint) returns bigint
language plpgsql stable security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select nullif((v.new[5] ->> -1)::bigint, 0) from rowbell.event_values v
           where v.event_seq = seq and v.subscription_id = 0 and v.columns is null);
end $$;

-- Returns the keys of the roots that a change of a row is about, as far as the event itself names them.
create or replace function rowbell.change_roots(declared rowbell.object_types, change rowbell.events) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  root   constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  source constant rowbell.published := (
    select p from rowbell.published p
     where p.id = (select t.published_id from rowbell.event_types t where t.id = change.type_id));
begin
  return array_remove(case when source.name = root.name then array[change.key] end || array(
    select rowbell.link_key(rowbell.link_of_type(l.link, n.type))
      from (select * from rowbell.join_nodes(declared.settings) k
             where case when k.name = source.name and k.parent = 1
                        then rowbell.link_is_key(root, declared.settings, k.id) end offset 0) n
     cross join rowbell.join_event_links(change, source, n.theirs) as l (link)
     where l.link is not null), null);
end $$;

-- Returns the events that a builder has made from a change. One event stands for all changes of its root in a
-- transaction, or for a tracker in a range of seqs. `inferred`: it is only known to be of the same transaction.
-- They are found by their subjects, and among the 20,000 events since the build, so that no index must be kept.
create or replace function rowbell.change_objects(builder int, change rowbell.events, roots text[])
returns table (seq bigint, inferred boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  types    constant int[] := array(select o.type_id from rowbell.built_types() o where o.subscription_id = builder);
  subjects constant text[] := array(
    select distinct concat(o.source ->> 'from', '/', key) from rowbell.built_types() o, unnest(roots) as key
     where o.subscription_id = builder);
  start    constant bigint := greatest(change.seq, rowbell.seq_before(coalesce(
    (select min(a.started_at) from rowbell.attempts_of(change.seq) a
      where a.subscription_id = builder and a.class = 'delivered'), change.fanned_out_at) - interval '1 s'));
begin
  return query
  with candidates as materialized (
    select e.seq, e.subject
      from (select k.seq, k.subject, k.type_id from rowbell.events k where k.seq > start order by k.seq limit 20000) e
     where e.type_id = any (types)
    union
    select e.seq, e.subject from unnest(subjects) as named, unnest(rowbell.subject_seqs(named)) as found (seq)
     cross join lateral (select * from rowbell.events k where k.seq = found.seq limit 1) e
     where e.seq > change.seq and e.type_id = any (types)),
  judged as materialized (
    select c.seq, v.is_cause or c.subject = any (subjects) and (w.is_sibling or v.covers) as is_sure,
           w.is_sibling and subjects = '{}' as is_near
      from candidates c
     cross join lateral (
       -- An event of 0.8.0 has only the time of its change.
       select coalesce((k.new[5] ->> -1)::bigint = change.seq, rowbell.document_time(k) = change.occurred_at)
                as is_cause,
              change.seq between (k.new[5] ->> 0)::bigint and (k.new[5] ->> -1)::bigint as covers,
              (k.new[5] ->> -1)::bigint as cause
         from rowbell.event_values k where k.event_seq = c.seq and k.subscription_id = 0 limit 1) v
      left join lateral (
        -- A root's own changes have an event each, unless a tracker has read them together.
        select k.xact = change.xact and k.subject <> change.subject as is_sibling from rowbell.events k
         where k.seq = v.cause and (c.subject = any (subjects) or subjects = '{}') limit 1) w on true)
  select j.seq, j.is_sure is not true from judged j
   where j.is_sure or j.is_near and not exists (select from judged k where k.is_sure);
end $$;

-- Returns why a builder has made no event from a change.
create or replace function rowbell.change_unbuilt(
  builder rowbell.subscriptions, change rowbell.events, roots text[], out reason text, out detail text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  job   constant text := (select j.state from rowbell.job_states j
                           where j.subscription_id = builder.id and j.event_seq = change.seq limit 1);
  types constant text := (
    select string_agg(distinct (select t.type from rowbell.event_types t where t.id = o.type_id), ', ')
      from rowbell.built_types() o where o.subscription_id = builder.id);
begin
  select r.reason, r.detail into reason, detail from (values
      (1, job in ('poisoned', 'cancelled'), job, format('its job is %s', job)),
      (2, job is not null, 'pending', 'the builder has not handled it yet'),
      (3, exists (select from unnest(roots) as key cross join rowbell.tracked_copies c
                   where c.subscription_id = builder.id and c.key = key.key and c.failed_seq > change.seq),
          'poisoned', 'its object cannot be read: see the tracker''s poisoned jobs'),
      (4, exists (select from (select * from rowbell.due_roots k
                                where k.subscription_id = builder.id and k.key = any (roots)
                               union all
                               (select * from rowbell.due_roots k
                                 where k.subscription_id = builder.id and roots = '{}' limit 10000)) d
                   where change.seq between d.first_seq and d.last_seq),
          'pending', 'its object is read when it has settled'),
      (5, change.key is null and builder.kind = 'tracker', 'collection',
          'it names no row, so the tracker compares all objects with their copies'),
      (6, change.key is null, 'collection', 'it names no row'),
      (7, builder.kind = 'tracker' and roots = '{}', 'unknown',
          'no object changed, no type wanted the change, or a later change of the same object has the event'),
      (8, builder.kind = 'tracker', 'unchanged',
          format('the object did not change, or not in a way that %s wants', types)),
      (9, true, 'unwanted',
          format('no type wants this change, or another event of its object has it: see %s', types))
    ) as r (priority, applies, reason, detail)
   where r.applies order by r.priority limit 1;
end $$;

-- INTERNAL for operator.
-- Returns up to `most` object events for each builder that got a change, or a row with the reason why it has made none.
-- A change that a net change covers has the events of that one.
create or replace function rowbell.event_objects(of_seq bigint, most int)
returns table (builder text, seq bigint, type text, subject text, inferred boolean, reason text, detail text)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off as $$
declare
  change rowbell.events := (select e from rowbell.events e where e.seq = of_seq);
  taker  rowbell.subscriptions;
  roots  text[];
begin
  if rowbell.event_is_covered(change) then
    change := (select e from rowbell.events e where e.seq = change.fanout_via[1]);
  end if;
  for taker in select s.* from (select distinct o.subscription_id as id from rowbell.built_types() o) b
                cross join lateral (select * from rowbell.subscriptions k where k.id = b.id limit 1) s
                where s.id = any (change.fanout) and rowbell.event_kind(change) in ('row', 'collection')
                order by s.name loop
    roots := array(select distinct key from rowbell.built_types() o, unnest(rowbell.change_roots(o, change)) as key
                    where o.subscription_id = taker.id);
    return query
      select taker.name, e.seq, (select t.type from rowbell.event_types t where t.id = e.type_id), e.subject,
             o.inferred, null, case when o.inferred then 'it was made from the same transaction' end
        from (select * from rowbell.change_objects(taker.id, change, roots) k order by k.seq limit most) o
       cross join lateral (select * from rowbell.events k where k.seq = o.seq limit 1) e order by e.seq;
    if not found then
      return query select taker.name, null::bigint, null, null, u.reason in ('unknown', 'unchanged', 'unwanted'),
                          u.reason, u.detail
                     from rowbell.change_unbuilt(taker, change, roots) u;
    end if;
  end loop;
end $$;
