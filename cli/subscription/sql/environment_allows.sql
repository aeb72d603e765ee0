-- Fails unless this command may call the receiver of a subscription.
-- Parameters:
--   @environment  ROWBELL_ENVIRONMENT, or NULL
--   @name
-- One row. Locks: none. Index: subscriptions_name_key.
select rowbell.environment_check(@environment, @name);
