-- What is needed to verify an index.
-- Parameters:
--   @subscription
-- One row: target, URL, pattern of its index names, whether http: is allowed, whether it has an authorization, its
-- stored form (NULL if this login may not read it), seal_id, its tables (JSON array).
-- Locks: none.
select s.settings ->> 'target', rtrim(s.settings ->> 'url', '/'), coalesce(s.settings ->> 'index', '{table}'),
       s.settings -> 'allow_http' = 'true',
       c.present, c.form, s.seal_id, to_json(array(select p.name from rowbell.index_tables(s.id) as p order by p.name))
  from rowbell.verify_subscription(@subscription) as s
  left join lateral (select true as present, o.form
                       from rowbell.subscription_secrets(s.name) as o limit 1) as c on true;
