-- Claims customers' tests (schema/jobs/tests.sql). Any dispatcher may run it.
-- Parameters:
--   @kinds
--   @most
-- Rows, one for each test: its subscription as in subscription_compare.sql, and then the columns that follow here.
-- Locks: endpoint_tests rows, SKIP LOCKED. Index: subscriptions_pkey, subscription_state_pkey, events_pkey.
\ir subscription_row.sql
     , t.event_seq, t.attempt, t.event_id::text, t.occurred_at, t.subject, t.scope, t.type, t.data, t.is_body,
       t.is_sample
  from rowbell.tests_claim(@kinds::text[], @most::int) t
 cross join lateral (select k.*, k.xmin from rowbell.subscriptions k where k.id = t.subscription_id limit 1) s
  left join lateral (select * from rowbell.subscription_state k where k.subscription_id = s.id limit 1) h on true;
