-- A customer's log of events: those that one of its endpoints has a job or an attempt for, or had at its removal. It
-- reads the rows of these endpoints, and never walks through the outbox, which is mostly other tenants'.

-- Returns a time before all attempts of the events from `seq` on, or NULL if no such time is known. It has a margin,
-- because times rise with seq only roughly.
create or replace function rowbell.attempts_begin(seq bigint) returns timestamptz
language plpgsql stable strict set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select e.occurred_at - interval '1 minute' from rowbell.events e where e.seq <= attempts_begin.seq
           order by e.seq desc limit 1);
end $$;

-- Returns the highest `most` seqs between `above` and `before` that these endpoints have a job or an attempt for, in
-- descending order. Attempts are kept by their time, so the newest ones only give a floor.
-- Attempts outlive their events, so it passes over those from before the oldest event that is not due for pruning.
create or replace function rowbell.endpoints_seqs(endpoint_ids int[], above bigint, before bigint, most int)
returns bigint[]
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  seqs  bigint[];
  since timestamptz := (
    select e.occurred_at - interval '1 minute' from rowbell.events e
     where e.seq > coalesce((select p.passed_seq from rowbell.pruning p), 0) order by e.seq limit 1);
begin
  since := greatest(since, rowbell.attempts_begin(above));
  -- Unlike =, `= any` keeps the subscription in the order, which only the primary key has
  -- (docs/internals/decisions/0006).
  seqs := array(
    select distinct s.seq from unnest(endpoint_ids) as endpoint_id cross join lateral (
      (select j.event_seq from rowbell.jobs j where j.subscription_id = endpoint_id
          and j.event_seq > above and j.event_seq < before
        order by j.event_seq desc limit most)
      union all
      (select w.event_seq from rowbell.jobs_waiting w
        where w.subscription_id = any (array[endpoint_id]) and w.event_seq > above and w.event_seq < before
        order by w.subscription_id desc, w.event_seq desc limit most)
      union all
      (select r.event_seq from rowbell.removed_jobs r where r.subscription_id = endpoint_id
          and r.event_seq > above and r.event_seq < before
        order by r.event_seq desc limit most)
      union all
      select a.event_seq from unnest('{true,false}'::boolean[]) as outcome cross join lateral (
        select k.event_seq from rowbell.endpoint_attempts k
         where k.subscription_id = endpoint_id and k.failed = outcome and k.started_at >= since
           and k.event_seq > above and k.event_seq < before
         order by k.started_at desc limit most) a) as s (seq)
     order by 1 desc limit most);
  since := greatest(since, rowbell.attempts_begin(seqs[most]));
  return array(
    select unnest(seqs)
    union
    select a.event_seq from unnest(endpoint_ids) as endpoint_id cross join unnest('{true,false}'::boolean[]) as outcome
     cross join lateral (
       select k.event_seq from rowbell.endpoint_attempts k
        where k.subscription_id = endpoint_id and k.failed = outcome and k.started_at >= since
          and k.event_seq < before and k.event_seq > coalesce(seqs[most], above) offset 0) a
    order by 1 desc limit most);
end $$;

-- Returns the highest `most` seqs of a log below `before`, and the last of them if there may be more.
-- A customer can leave many removed endpoints with the same events, so the nth of those that have many is read for only
-- an nth of `most`. Together they cost as much as six. The result ends where the first of them was cut.
create or replace function rowbell.log_seqs(endpoint_ids int[], before bigint, most int,
                                            out seqs bigint[], out reached bigint)
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  page    constant int := least(most, 101);
  removed constant int[] := array(select r.subscription_id from rowbell.removed_endpoints r
                                   where r.subscription_id = any (endpoint_ids) order by r.removed_at desc);
  id      int;
  n       int := 1;
  share   int;
  more    bigint[];
begin
  seqs := rowbell.endpoints_seqs(array(select unnest(endpoint_ids) except select unnest(removed)), 0, before, most);
  reached := seqs[most];
  foreach id in array removed loop
    share := greatest(most / n, page);
    more := rowbell.endpoints_seqs(array[id], coalesce(reached, 0), before, share);
    seqs := seqs || more;
    reached := coalesce(more[share], reached);
    n := n + (cardinality(more) >= page)::int;
  end loop;
  if removed <> '{}' then
    seqs := array(select distinct seq from unnest(seqs) as seq where seq >= coalesce(reached, 0)
                   order by 1 desc limit most);
    reached := coalesce(seqs[most], reached);
  end if;
end $$;

-- Returns the ids of the endpoints whose events a link's log has: its present ones, and the last 100 that were removed.
create or replace function rowbell.endpoints_logged(link rowbell.portal_links) returns int[]
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return array(select s.id from rowbell.endpoints_of(link) s
               union all
               (select r.subscription_id from rowbell.removed_endpoints r
                 where r.customer = link.customer and r.scope = link.scope and r.owner = link.owner
                 order by r.customer desc, r.scope desc, r.owner desc, r.removed_at desc limit 100)
               order by 1);
end $$;

-- Returns what has become of an event at each of these endpoints that has a job or an attempt for it. The URL is the
-- one that accepted the event; or else the one that it waits for; or else that of its last attempt.
create or replace function rowbell.event_deliveries(endpoint_ids int[], seq bigint, is_test boolean)
returns table (endpoint_id int, delivery jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
    select n.id, jsonb_build_object(
             'endpoint_id', s.name, 'kind', s.kind, 'removed', s.is_removed, 'wait', d.wait, 'repeat', d.repeat,
             'state', case when is_waiting then 'waiting' else d.state end,
             'url', case when is_waiting then s.url else rowbell.attempt_url((
                      select x from rowbell.attempts_listed(n.id, seq) x
                       where not x.failed or d.state <> 'delivered' order by x.started_at desc limit 1)) end)
      from (select m.id from unnest(endpoint_ids) as m (id)
             where rowbell.job_exists(m.id, seq) or exists (select from rowbell.attempts_listed(m.id, seq))
                or (select true from rowbell.removed_jobs j where j.subscription_id = m.id and j.event_seq = seq)
            offset 0) n   -- offset 0: the rest is looked up only for these
     cross join lateral (
       select k.name, k.kind, rowbell.url_visible(k.settings), false from rowbell.subscriptions k where k.id = n.id
       union all
       select r.name, r.kind, null, true from rowbell.removed_endpoints r where r.subscription_id = n.id
       limit 1) as s (name, kind, url, is_removed)
     cross join rowbell.delivery_state(n.id, seq, is_test) d
     cross join lateral (select d.wait is not null and d.state <> 'delivered') as w (is_waiting)
     order by n.id;
end $$;

-- Returns an event as the API shows it, or NULL if the link does not offer it or none of these endpoints was to get it.
create or replace function rowbell.event_json(link rowbell.portal_links, endpoint_ids int[], seq bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select jsonb_build_object(
             'id', o.id, 'type', o.type, 'subject', o.subject, 'deliveries', d.deliveries,
             'timestamp', (select rowbell.event_time(e) from rowbell.events e where e.seq = event_json.seq))
      from rowbell.offer_event(link, seq) o cross join lateral (
        select array(select v.delivery from rowbell.event_deliveries(endpoint_ids, seq, o.type = 'rowbell.test') v)
        offset 0) as d (deliveries)
     where d.deliveries <> '{}');
end $$;

-- Returns the seqs that a search names by the id of an event or a batch, or NULL if it is neither.
create or replace function rowbell.search_seqs(endpoint_ids int[], words text) returns bigint[]
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  if words collate "C" ~ '^batch_[0-9a-f]{32}$' then
    return array(select distinct unnest(b.seqs) from rowbell.endpoint_batches b
                  where b.subscription_id = any (endpoint_ids) and b.id = words order by 1 desc);
  end if;
  return rowbell.id_seqs(words);
end $$;

-- Answers list_events. If the newest events do not fill the page, it looks at up to 10,000, so a page can be short or
-- empty with a cursor. An event that is not on offer matches nothing, or a search would tell what the list hides.
create or replace function rowbell.portal_events(link rowbell.portal_links, parameters jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  most      constant int := coalesce(rowbell.input_number(parameters, 'limit', 1, 100), 50);
  before    constant bigint := coalesce(
    rowbell.input_text(parameters, 'cursor', '[0-9]{1,18}', 'the next_cursor of an earlier page')::bigint,
    9223372036854775807);
  since     constant timestamptz := rowbell.input_time(parameters, 'since');
  until     constant timestamptz := rowbell.input_time(parameters, 'until');
  of_type   constant text := rowbell.input_text(parameters, 'type', '[!-~]{1,255}', 'an event type or a pattern');
  words     constant text :=
    lower(rowbell.trimmed(rowbell.input_text(parameters, 'search', '.+', 'an id, a subject, a key or a type')));
  endpoints constant int[] := rowbell.endpoints_logged(link);
  named_ids constant int[] := rowbell.types_named(words);
  named     constant bigint[] := rowbell.search_seqs(endpoints, words);
  lowest    constant bigint := case when since is null then 0 else rowbell.seq_before(since) end;
  type_ids  constant int[] := array(
    select t.id from rowbell.event_types t where of_type is not null and rowbell.type_matches(of_type, t.type));
  reach     int;
  looked    bigint[];
  seqs      bigint[];
  events    jsonb[];
  reached   bigint;
begin
  perform rowbell.portal_refuse('invalid', 'until must be later than since.', 'until') where until <= since;
  foreach reach in array array[most + 1, 10000] loop
    if named is null then
      select l.seqs, case when l.reached > lowest then l.reached end into looked, reached
        from rowbell.log_seqs(endpoints, before, reach) l;
    end if;
    looked := array(select seq from unnest(coalesce(named, looked)) as seq where seq > lowest and seq < before);
    select coalesce(array_agg(m.seq), '{}'), coalesce(array_agg(m.event), '{}') into seqs, events from (
      select n.seq, j.event from unnest(looked) as n (seq) cross join lateral (
        select case when (of_type is null or e.type_id = any (type_ids))
                         and (words is null or named is not null or e.type_id = any (named_ids)
                              or rowbell.event_is_named(e, words))
                         and ((since, until) is null or rowbell.event_is_within(e, since, until))
                    then rowbell.event_json(link, endpoints, e.seq) end
          from rowbell.events e where e.seq = n.seq offset 0) as j (event)   -- offset 0: it is made once
       where j.event is not null limit most + 1) m;
    reached := case when cardinality(seqs) > most then seqs[most] else reached end;
    exit when cardinality(seqs) > most or reached is null;
  end loop;
  return jsonb_build_object(
    'data', events[:most], 'next_cursor', reached::text,
    'reached_at', (select e.occurred_at from rowbell.events e cross join rowbell.offer_event(link, e.seq)
                    where e.seq = reached));
end $$;

-- Answers get_event. Each delivery also has its newest attempts, and its body unless the endpoint is gone.
create or replace function rowbell.portal_event(link rowbell.portal_links, id text) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_attempts constant int := 20;
  seq           constant bigint := (rowbell.search_seqs('{}', lower(id)))[1];
  endpoints     constant int[] := rowbell.endpoints_logged(link);
  event         constant jsonb := rowbell.event_json(link, endpoints, seq);
begin
  perform rowbell.portal_refuse('not_found', 'There is no such event.') where event is null;
  return event || jsonb_build_object('deliveries', array(
    select v.delivery || jsonb_build_object('attempts', rowbell.attempts_json(link, a.entries))
           || coalesce((select rowbell.portal_body(link, s, seq, coalesce((a.entries[1]).attempt, 1))
                          from rowbell.subscriptions s where s.id = v.endpoint_id),
                       '{"body": null, "body_note": "The endpoint was removed."}')
      from rowbell.event_deliveries(endpoints, seq, event ->> 'type' = 'rowbell.test') v
     cross join lateral (
       select array(select x from rowbell.attempts_listed(v.endpoint_id, seq) x
                     order by x.started_at desc, x.attempt desc limit most_attempts) offset 0) as a (entries)
     order by v.endpoint_id));
end $$;
