-- What the headers and the URL of a webhook or a broker are sealed for.
-- Parameters:
--   @name
-- One row or none: seal_id, the URL as it may be shown, the sealed headers (JSON). None also for a login that may plan
-- but not seal. Locks: none. Index: subscriptions_name_key.
select p.seal_id, p.url, p.sealed_headers from rowbell.seal_place_hidden(@name) as p
 where has_function_privilege('rowbell.seal_place(text)', 'execute') and p.kind in ('webhook', 'broker');
