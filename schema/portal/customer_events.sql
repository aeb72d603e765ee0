-- A customer's log of events: those that one of its endpoints has a job or an attempt for. It reads the rows of these
-- endpoints, and never walks through the outbox, which is mostly other tenants'.

-- Returns the highest `most` seqs below `before` that these endpoints have a job or an attempt for, in descending
-- order. Attempts are kept by their time, so the newest ones only give a floor. All attempts of the events above it
-- began after the floor's event was recorded, with a margin because times rise with seq only roughly.
-- Attempts outlive their events, so it passes over those from before the oldest event that is not due for pruning.
create or replace function rowbell.endpoints_seqs(endpoint_ids int[], before bigint, most int) returns bigint[]
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
declare
  seqs  bigint[];
  since timestamptz := (
    select e.occurred_at - interval '1 minute' from rowbell.events e
     where e.seq > coalesce((select p.passed_seq from rowbell.pruning p), 0) order by e.seq limit 1);
begin
  -- Unlike =, `= any` keeps the subscription in the order, which only the primary key has
  -- (docs/internals/decisions/0006).
  seqs := array(
    select distinct s.seq from unnest(endpoint_ids) as endpoint_id cross join lateral (
      (select j.event_seq from rowbell.jobs j where j.subscription_id = endpoint_id and j.event_seq < before
        order by j.event_seq desc limit most)
      union all
      (select w.event_seq from rowbell.jobs_waiting w
        where w.subscription_id = any (array[endpoint_id]) and w.event_seq < before
        order by w.subscription_id desc, w.event_seq desc limit most)
      union all
      select a.event_seq from unnest('{true,false}'::boolean[]) as outcome cross join lateral (
        select k.event_seq from rowbell.endpoint_attempts k
         where k.subscription_id = endpoint_id and k.failed = outcome and k.started_at >= since
           and k.event_seq < before
         order by k.started_at desc limit most) a) as s (seq)
     order by 1 desc limit most);
  since := greatest(since, (select e.occurred_at - interval '1 minute' from rowbell.events e where e.seq <= seqs[most]
                             order by e.seq desc limit 1));
  return array(
    select unnest(seqs)
    union
    select a.event_seq from unnest(endpoint_ids) as endpoint_id cross join unnest('{true,false}'::boolean[]) as outcome
     cross join lateral (
       select k.event_seq from rowbell.endpoint_attempts k
        where k.subscription_id = endpoint_id and k.failed = outcome and k.started_at >= since
          and k.event_seq < before and k.event_seq > coalesce(seqs[most], 0) offset 0) a
    order by 1 desc limit most);
end $$;

-- Returns what has become of an event at each endpoint of a link that has a job or an attempt for it.
create or replace function rowbell.event_deliveries(link rowbell.portal_links, seq bigint, is_test boolean)
returns setof jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
    select jsonb_build_object(
             'endpoint_id', s.name, 'url', rowbell.url_visible(s.settings), 'wait', d.wait,
             'state', case when d.wait is not null then 'waiting' else d.state end)
      from rowbell.endpoints_of(link) s cross join rowbell.delivery_state(s.id, seq, is_test) d
     where rowbell.job_exists(s.id, seq) or exists (select from rowbell.attempts_listed(s.id, seq))
     order by s.id;
end $$;

-- Returns an event as the API shows it, or NULL if the link does not offer it or no endpoint was to get it.
create or replace function rowbell.event_json(link rowbell.portal_links, seq bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (
    select jsonb_build_object(
             'id', o.id, 'type', o.type, 'subject', o.subject, 'deliveries', d.deliveries,
             'timestamp', (select rowbell.event_time(e) from rowbell.events e where e.seq = event_json.seq))
      from rowbell.offer_event(link, seq) o cross join lateral (
        select array(select rowbell.event_deliveries(link, seq, o.type = 'rowbell.test')) offset 0) as d (deliveries)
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

-- Answers list_events. If the newest events do not fill the page, it looks at 10,000, so a page can be short or empty
-- although it has a cursor. An event that is not on offer matches nothing, or a search would tell what the list hides.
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
    lower(rowbell.trimmed(rowbell.input_text(parameters, 'search', '.+', 'an id, a subject or a key')));
  endpoints constant int[] := array(select s.id from rowbell.endpoints_of(link) s);
  named     constant bigint[] := rowbell.search_seqs(endpoints, words);
  lowest    constant bigint := case when since is null then 0 else rowbell.seq_before(since) end;
  type_ids  constant int[] := array(
    select t.id from rowbell.event_types t where of_type is not null and rowbell.type_matches(of_type, t.type));
  reach     int;
  looked    bigint[];
  seqs      bigint[];
  reached   bigint;
begin
  perform rowbell.portal_refuse('invalid', 'until must be later than since.', 'until') where until <= since;
  foreach reach in array array[most + 1, 10000] loop
    looked := array(select seq from unnest(coalesce(named, rowbell.endpoints_seqs(endpoints, before, reach))) as seq
                     where seq > lowest and seq < before);
    seqs := array(
      select n.seq from unnest(looked) as n (seq)
       where (select case when (of_type is null or e.type_id = any (type_ids))
                               and (words is null or named is not null or rowbell.event_is_named(e, words))
                               and ((since, until) is null or rowbell.event_is_within(e, since, until))
                          then rowbell.event_json(link, e.seq) is not null end
                from rowbell.events e where e.seq = n.seq)
       limit most + 1);
    reached := case when cardinality(seqs) > most then seqs[most] when named is null then looked[reach] end;
    exit when cardinality(seqs) > most or reached is null;
  end loop;
  return jsonb_build_object(
    'data', array(select rowbell.event_json(link, seq) from unnest(seqs[:most]) as seq), 'next_cursor', reached::text,
    'reached_at', (select e.occurred_at from rowbell.events e cross join rowbell.offer_event(link, e.seq)
                    where e.seq = reached));
end $$;

-- Answers get_event. Each delivery also has its body and its newest attempts.
create or replace function rowbell.portal_event(link rowbell.portal_links, id text) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_attempts constant int := 20;
  seq           constant bigint := (rowbell.search_seqs('{}', lower(id)))[1];
  event         constant jsonb := rowbell.event_json(link, seq);
begin
  perform rowbell.portal_refuse('not_found', 'There is no such event.') where event is null;
  return event || jsonb_build_object('deliveries', array(
    select delivery || rowbell.portal_body(link, s, seq, coalesce((a.entries[1]).attempt, 1))
           || jsonb_build_object('attempts', rowbell.attempts_json(link, a.entries))
      from jsonb_array_elements(event -> 'deliveries') as delivery
      join rowbell.subscriptions s on s.name = delivery ->> 'endpoint_id'
     cross join lateral (
       select array(select x from rowbell.attempts_listed(s.id, seq) x
                     order by x.started_at desc, x.attempt desc limit most_attempts) offset 0) as a (entries)
     order by s.id));
end $$;
