-- Why subscriptions did not get an event.
-- Parameters:
--   @seq
--   @subscription  or NULL
--   @row_limit
-- Rows: the closest matches first; none until the event is fanned out. The relay records only which subscriptions got
-- the event. So most reasons come from the present settings, which may have changed since; such reasons have
-- `inferred`.
-- Locks: none. Indexes: events_pkey, routes_pkey.
with skipped as materialized (
  select s.id, s.name, s.kind, s.types, s.scope, s.condition, s.condition_aside, s."coalesce", s.created_at,
         s.customer,
         (e.op is not null or rowbell.may_have_document(e))
           and rowbell.condition_may_read_values(s.condition) as on_values,
         exists (select from rowbell.routes r where r.type_id = e.type_id and r.subscription_id = s.id) as routed,
         s.scope is null or split_part(coalesce(e.scope, ''), chr(31), 1) in (s.scope, '*') as in_scope
    from rowbell.events e, rowbell.subscriptions s
   where e.seq = @seq::bigint and e.fanned_out_at is not null
     and s.id not in (select unnest(k.fanout) from rowbell.events k where k.seq = @seq) -- hashed, unlike = any
     and (@subscription::text is null or s.name = @subscription)
   order by in_scope desc, routed desc, s.name limit @row_limit::int
)
select s.name as subscription, s.kind, r.reason, r.inferred, r.detail, s.customer
  from rowbell.events e
  join rowbell.event_types t on t.id = e.type_id
 -- No relay sees an event that Rowbell makes for one subscription (schema/jobs/direct.sql).
 cross join lateral (
   select string_agg(case when k.kind = 'sse' then 'live pages, which must read its row again'
                          else coalesce(k.name, 'a removed subscription') end, ', ') as meant_for
     from unnest(e.fanout) as f (id)
     left join lateral (select n.name, n.kind from rowbell.subscriptions n where n.id = f.id limit 1) k on true
    where rowbell.event_kind(e) in ('repair', 'continuation', 'backfill') or t.type = 'rowbell.test') d
 cross join skipped s
 -- offset 0 keeps this subquery apart, so that the condition is evaluated once for each subscription.
 cross join lateral (
   select case when s.routed and s.in_scope and s.condition is not null and not s.condition_aside
                    and not s.on_values
               then rowbell.condition_alone(rowbell.condition_data(e), s.condition) end as verdict,
          (select min(v.seq + 0) from rowbell.events v
            where s."coalesce" and v.seq = any (e.fanout_via) and s.id = any (v.fanout)) as via,
          (select k.reason from rowbell.ddl_skips(array[s.id], array[e.seq]) k
            where s.routed and s.in_scope) as skip_reason,
          'the event is about the whole table, because ' || rowbell.ddl_cause(e.seq) as ddl
   offset 0) c
 cross join lateral (
   select * from (values
       (0, rowbell.event_is_covered(e), 'covered', false, 'its table sends only net changes'),
       (1, d.meant_for is not null, 'direct', false, 'the event is only for ' || d.meant_for),
       (2, s.created_at > e.fanned_out_at, 'created_later', false, 'it was created after the fan-out'),
       (3, e.poisoned_at is not null and s.kind <> 'sse', 'cancelled', false, 'the event was cancelled'),
       (4, not exists (select from unnest(s.types) as p where rowbell.type_matches(p, t.type)), 'type', true,
           concat('its types are ', array_to_string(s.types, ', '), case when exists (
             select from rowbell.object_types o
              where o.subscription_id = any (e.fanout)
                and exists (select from rowbell.routes k where k.type_id = o.type_id and k.subscription_id = s.id))
             then '; see the object events of this change' end)),
       (5, not s.routed, 'type', true,
           case when s.kind = 'sse' and t.published_id is not null then 'the stream is off'
                else format('%s is not available to %s subscriptions', t.type, s.kind) end),
       (6, not s.in_scope, 'scope', true, 'its scope is ' || s.scope),
       (7, c.verdict in ('false', 'null'), 'condition', true, format('%s is %s', s.condition, c.verdict)),
       (8, c.skip_reason is not null, 'ddl', true,
           concat(c.ddl, ', and ', case c.skip_reason when 'option' then 'it has the option skip_ddl'
                                                      when 'quiet' then 'only pages and indexes learn of that'
                                                      when 'columns' then 'it includes only other columns'
                                                      else 'its template needs a row' end)),
       (9, c.via is not null, 'coalesced', true, format('it got event %s of the same subject instead', c.via)),
       (10, c.ddl is not null and rowbell.condition_may_read_values(s.condition), 'ddl', true,
           format('%s, and %s is not true without a row', c.ddl, s.condition)),
       (11, s.on_values, 'condition', true,
           format('%s was probably not true; it uses row values, so this command cannot check it', s.condition)),
       (12, s.condition is not null and c.verdict is distinct from 'true', 'unknown', true,
           'its condition cannot be evaluated now'),
       (13, true, 'unknown', true, 'it matches now; its settings may have changed since the fan-out')
     ) as v (priority, applies, reason, inferred, detail)
    where v.applies order by v.priority limit 1) r
 where e.seq = @seq
 order by s.in_scope desc, s.routed desc, s.name;
