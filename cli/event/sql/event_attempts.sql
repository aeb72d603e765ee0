-- Every request that was made for an event, with the kept answers that the caller may read.
-- Parameters:
--   @seq
--   @subscription  or NULL
--   @row_limit     or NULL; the newest are chosen
-- Rows: oldest first. Locks: none. Indexes: attempts_event, answers_pkey.
with logged as materialized (
  select a.*, s.name, s.kind, s.customer
    from rowbell.attempts_of(@seq::bigint) a left join rowbell.subscriptions s on s.id = a.subscription_id
   where @subscription::text is null or s.name = @subscription
   order by a.started_at desc limit @row_limit::int),
answers as materialized (
  select distinct s.name, k.attempt, k.started_at, k.class, k.answer, k.hidden
    from (select distinct a.name from logged a
           where a.name is not null and has_function_privilege('rowbell.administer()', 'execute')) s
   cross join rowbell.job_answers(s.name, @seq::bigint) k)
select coalesce(a.name, '#' || a.subscription_id) as subscription, a.attempt, a.manual, a.started_at, a.class, a.status,
       round(a.total_ms::numeric, 1) as total_ms, a.peer,
       rowbell.attempt_code(a.code, a.class, a.status) as code,
       coalesce(case when a.kind = 'worker' then k.answer end, a.error) as error,
       coalesce(case when a.kind <> 'worker' then k.answer end, a.response_head) as response_head, k.hidden,
       a.customer
  from logged a left join answers k using (name, attempt, started_at, class)
 order by a.started_at, a.subscription_id, a.attempt;
