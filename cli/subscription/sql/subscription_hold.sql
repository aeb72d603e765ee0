-- Holds more jobs of a paused subscription.
-- Parameters:
--   @name
-- One row if it still had a ready job, else none. Locks: its row, those jobs.
select rowbell.set_subscription_state(s.name, 'paused')
  from rowbell.subscriptions s
 where s.name = @name and s.state = 'paused' and s.kind <> 'worker'
   and (select true from rowbell.jobs j
         where j.subscription_id = s.id and j.lease_until is null order by j.event_seq limit 1);
