-- Adds the webhook of `rowbell dev --inbox`.
-- Parameters:
--   @name
--   @url
--   @types
-- One row: its secret. Locks: the rows it inserts.
select a.secret from rowbell.add_webhook(@name, @url, @types::text[], null, '{"allow_http": true}', true) as a;
