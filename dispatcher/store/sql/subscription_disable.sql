-- Disables subscriptions whose receiver asked for that, and announces each.
-- A row that another transaction has locked is skipped until the receiver asks again, so other deliveries
-- never wait for it.
-- Parameters:
--   @subscription_ids
--   @url_keys          of each request. A former URL disables nothing
-- Rows: name of each that was active. Locks: subscriptions rows, SKIP LOCKED. Index: subscriptions_pkey.
select name from rowbell.disable_on_request(array(
  select e.id from unnest(@subscription_ids::int[], @url_keys::bigint[]) as e (id, url_key)
   where e.url_key = 0 or e.url_key = (
     select
\ir url_key.sql
       from rowbell.subscriptions s where s.id = e.id))) as name;
