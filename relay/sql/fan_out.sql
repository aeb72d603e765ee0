-- A part of pass.sql and retry.sql, after `claimed` (row_id, seq, type_id, scope).
-- pass.sql explains its parameters.
--
-- It examines events up to 1 MiB of stored data, and at least one. The rest is deferred to the next pass.
--
-- UPDATE FIRST: jobs are inserted only for the rows that the UPDATE returned.
-- A row that changed between the snapshot and its lock is claimed, but the UPDATE does not find it.
-- It gets no job now and is claimed again. Joins by ctid are TID scans at any table size.
\ir match.sql
wanting as materialized (
  select m.type_id, m.scope, s.id as subscription_id, s.kind, s.state, s."coalesce", s.condition, s.ordered,
         s.order_by_scope,
         s.condition_aside or (@slow_keys::text[] <> '{}' and s.condition is not null
                               and rowbell.condition_key(s.id, s.condition) = any (@slow_keys::text[])) as aside,
         rowbell.condition_may_read_values(s.condition) as on_values
    from matched m cross join unnest(m.special) as u(subscription_id)
   -- offset 0 forces a lookup by index.
   cross join lateral (select x.id, x.kind, x.state, x."coalesce", x.condition, x.condition_aside, x.ordered,
                              x.order_by_scope
                         from rowbell.subscriptions x where x.id = u.subscription_id offset 0) s
),
examined as materialized (
  -- The input of conditions and coalescing.
  select l.seq, l.type_id, l.scope, l.subject, l.op, l.data
    from (select c.seq, c.type_id, m.scope, e.subject, e.op, e.data,
                 sum(e.bytes) over (order by c.seq) - e.bytes as bytes_before
            from matched m
            join claimed c on c.type_id = m.type_id and coalesce(c.scope, '') = m.scope
           cross join lateral (
             select v.subject, v.op, coalesce(pg_column_size(v.data), 0) as bytes,
                    coalesce(v.data, rowbell.event_address(
                      (select t.type from rowbell.event_types t where t.id = v.type_id), v.key, v.op)) as data
               from rowbell.events v where v.ctid = c.row_id) e
           where not m.all_simple) l
   where l.bytes_before < 1048576
),
on_values as (
  -- The verdicts of the conditions that read row values, with one call for each subscription.
  select jsonb_object_agg(b.subscription_id || ' ' || v.seq, v.verdict) as by_job
    from (select w.subscription_id, array_agg(c.seq) as seqs
            from wanting w join examined c on c.type_id = w.type_id and c.scope = w.scope
           where w.on_values and not w.aside group by w.subscription_id) b
   cross join rowbell.condition_verdicts(b.subscription_id, b.seqs) v
   where v.verdict is not null
),
verdicts as materialized (
  select x.seq, x.domain_type, x.subscription_id, x.kind, x.state, x.verdict, x.ordered_by,
         -- Coalescing: within the batch, the latest event of a subject stands for those before it.
         -- For workers, it must also have the same scope and, if it is a domain event, the same type.
         case when x."coalesce" and x.verdict = 'true' and x.subject is not null then max(x.seq) over (
           partition by x.subscription_id, x.subject, x.scope, x.domain_type,
                        x."coalesce" and coalesce(x.verdict = 'true', false)) end as latest
    from (select c.seq, c.subject, w.subscription_id, w.kind, w.state, w."coalesce",
                 case when w.ordered then rowbell.order_key(c.subject, c.scope, w.order_by_scope) end as ordered_by,
                 case when w.kind = 'worker' then c.scope end as scope,
                 case when c.op is null then c.type_id end as domain_type,
                 case when w.condition is null then 'true'
                      when w.aside then '"aside"'
                      when w.on_values then (select o.by_job from on_values o) -> (w.subscription_id || ' ' || c.seq)
                      when @alone::boolean then rowbell.condition_alone(c.data, w.condition)
                      else jsonb_path_query_first_tz(c.data, w.condition, '{}', true) end as verdict
            from wanting w
            join examined c on c.type_id = w.type_id and c.scope = w.scope
          offset 0) x   -- so that each condition is evaluated once
),
special as materialized (
  select v.seq, v.domain_type, v.subscription_id, v.kind, v.latest, v.ordered_by,
         case when v.verdict = 'true' and v.latest > v.seq then 'covered'
              when v.verdict = 'true' and v.state = 'active' then 'ready'
              when v.verdict in ('true', '"held"') then 'held'
              when v.verdict in ('false', 'null') then 'unwanted'
              else 'poisoned' end as outcome
    from verdicts v
),
special_by_event as materialized (
  select s.seq,
         coalesce(array_agg(s.subscription_id order by s.subscription_id)
                    filter (where s.outcome in ('ready', 'held', 'poisoned')), '{}') as fanout,
         array_agg(distinct s.latest) filter (where s.outcome = 'covered') as via
    from special s group by s.seq
),
fanned as (
  update rowbell.events e
     set fanned_out_at = now(), retry_at = null,
         fanout = case when m.all_simple then m.simple
                       else m.simple || (select s.fanout from special_by_event s where s.seq = e.seq) end,
         fanout_via = case when not m.all_simple then (select s.via from special_by_event s where s.seq = e.seq) end
    from matched m
   where e.ctid = any (array(select c.row_id from claimed c))
     and m.type_id = e.type_id and m.scope = coalesce(e.scope, '')
     and (m.all_simple or e.seq = any (array(select x.seq from examined x)))
  returning e.seq, e.occurred_at, m.simple
),
recovered as (
  delete from rowbell.events_set_aside a where @alone::boolean and a.event_seq = any (array(select k.seq from fanned k))
),
fanned_special as materialized (
  select s.seq, s.subscription_id, s.kind, s.ordered_by, s.outcome
    from special s where s.outcome in ('ready', 'held', 'poisoned') and s.seq = any (array(select k.seq from fanned k))
),
set_apart as (
  insert into rowbell.jobs_waiting (subscription_id, event_seq, state, last_class, subject)
  select s.subscription_id, s.seq, s.outcome, case when s.outcome = 'poisoned' then 'condition' end, s.ordered_by
    from fanned_special s
   where s.outcome in ('held', 'poisoned')
  returning 1
),
coalesced as (
  select rowbell.values_coalesce(array_agg(s.subscription_id), array_agg(s.latest), array_agg(s.seq)) as jobs
    from special s
   where s.outcome = 'covered' and s.kind = 'worker' and s.domain_type is null
     and s.seq = any (array(select k.seq from fanned k))
  having count(*) > 0
),
alerted as (
  -- A condition that is aside has already caused an alert.
  select rowbell.jobs_alert_poisoned(a.subscription_id, 'condition', array_agg(a.seq)) as done
    from fanned_special a
   where a.outcome = 'poisoned'
     and (select not s.condition_aside from rowbell.subscriptions s where s.id = a.subscription_id)
   group by a.subscription_id
),
queue as (
  select unnest(k.simple) as subscription_id, k.seq from fanned k
  union all
  select s.subscription_id, s.seq from fanned_special s where s.outcome = 'ready'
),
wanted as (
  select unnest(m.lanes) as lane from matched m
  union all
  select s.kind || ' ' || s.subscription_id % :SHARD_COUNT from fanned_special s where s.outcome = 'ready'
),
special_counts as (
  select count(*) filter (where s.outcome = 'ready') as jobs,
         count(*) filter (where s.outcome = 'poisoned') as poisoned,
         -- `0 *` reads `coalesced`, which runs only if it is read.
         (select count(*) from alerted l where l.done) + 0 * (select count(c.jobs) from coalesced c) as alerts,
         (select count(*) filter (where rowbell.condition_put_aside(k))
            from unnest(@aside_keys::text[]) as k) as put_aside,
         (select count(*) from set_apart) as apart
    from fanned_special s
),
\ir enqueue.sql
