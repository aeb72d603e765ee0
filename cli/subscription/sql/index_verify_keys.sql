-- The keys of one step of a verification.
-- Parameters:
--   @subscription
--   @table
--   @trusted_roles
--   @side
--   @last_key       the key to begin after
--   @engine_keys    the keys that an engine has listed
--   @key_limit
-- Rows: key, whether to compare it, the newest seq.
-- Locks: the table, against DDL. Index: the key of the table, search_pkey.
select k.key, k.compare, (select q.last_value - (not q.is_called)::int from rowbell.events_seq_seq q)
  from rowbell.verify_keys(@subscription, @table, @trusted_roles::text[], @side,
                           @last_key, @engine_keys::text[], @key_limit::int) as k;
