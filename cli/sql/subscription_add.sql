-- Adds a subscription. $1 kind, $2 name, $3 options jsonb. One row: id, name, a webhook's secret (shown once).
-- Locks: the rows it inserts.
select a.id, $2::text as name, a.secret from rowbell.subscription_add_as($1, $2, $3::jsonb) as a;
