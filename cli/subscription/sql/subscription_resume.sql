-- Resumes a subscription and releases its held jobs at a limited rate.
-- Parameters:
--   @name
--   @rate  jobs per second, or NULL (no limit)
-- One row: whether it was found. Locks: its rows.
select case s.kind when 'webhook' then rowbell.set_webhook(s.name, jsonb_build_object('resume_rate', @rate::numeric))
                   when 'broker' then rowbell.set_broker(s.name, jsonb_build_object('resume_rate', @rate::numeric))
                   else true end
       and rowbell.set_subscription_state(s.name, 'active') as found
  from (select min(kind) as kind, @name::text as name from rowbell.subscriptions where name = @name) as s;
