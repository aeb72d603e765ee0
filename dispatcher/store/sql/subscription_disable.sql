-- Disables subscriptions whose receiver asked for that, and records an alert for each.
-- A row that another transaction has locked is skipped until the receiver asks again, so other deliveries
-- never wait for it.
-- Parameters:
--   @subscription_ids
-- Rows: name of each that was active. Locks: subscriptions rows, SKIP LOCKED. Index: subscriptions_pkey.
with gone as (
  update rowbell.subscriptions s
     set state = 'disabled'
   where s.id = any(array(
           select k.id from rowbell.subscriptions k
            where k.id = any(@subscription_ids::int[]) and k.state = 'active' for update skip locked))
     and s.state = 'active'
  returning s.name
)
select g.name,
       rowbell.alert('rowbell.subscription.disabled', 'subscription/' || g.name,
                     jsonb_build_object('subscription', g.name, 'reason', 'the receiver said so'))
  from gone g;
