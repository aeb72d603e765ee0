-- Stores resealed secrets, unless they have changed since they were read.
-- Parameters:
--   @subscription_id
--   @old_secrets      a JSON array
--   @new_secrets      a JSON array
--   @old_client_key   or NULL
--   @new_client_key
-- One row: how many. Locks: the subscription. Index: subscriptions_pkey.
with stored as (
  update rowbell.subscriptions s
     set secrets = array(select json_array_elements_text(@new_secrets::json)),
         settings = case when @new_client_key::text is null then s.settings
                         else jsonb_set(s.settings, '{client_key}', to_jsonb(@new_client_key::text)) end
   where s.id = @subscription_id::int and s.secrets = array(select json_array_elements_text(@old_secrets::json))
     and s.settings ->> 'client_key' is not distinct from @old_client_key
  returning 1)
select count(*) from stored;
