-- One step of `job list`.
-- Parameters: as in filter.sql
-- Rows: by subscription and seq; if none is found, one with only the cursor. Locks: none.
\ir job_step.sql
select s.name as subscription,
       j.event_seq as seq, j.state,
       (select t.type from rowbell.event_types t where t.id = j.type_id), j.subject,
       j.attempts, j.run_at, j.lease_until, j.last_class, j.code, j.error,
       s.customer,
       why.reason as wait, why.until as wait_until,
\ir wait_words.sql
       as detail, n.cursor
  from next n left join found j on true
  left join lateral (select k.name, k.kind, k.customer from rowbell.subscriptions k
                      where k.id = j.subscription_id limit 1) s on true
  left join lateral rowbell.job_wait(j.subscription_id, j.event_seq) why on true
 order by j.subscription_id, j.event_seq;
