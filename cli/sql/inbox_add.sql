-- Adds the webhook of `rowbell dev --inbox`. $1 name, $2 url, $3 text[] types.
-- One row: its secret. Locks: the rows it inserts.
select a.secret from rowbell.add_webhook($1, $2, $3::text[], null, '{"allow_http": true}', true) as a;
