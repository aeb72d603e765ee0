-- The subscriptions of a scope, for tenant_receive.sql. Their rows have no secrets, because those are sealed again.
-- Parameters:
--   @scope
-- Rows: name, kind, state, customer, undelivered jobs, seal_id, row, secrets by purpose (JSON), facts (JSON).
-- Locks: none.
select s.name, s.kind, s.state, s.customer, rowbell.jobs_undelivered(s.id) as undelivered, s.seal_id,
       jsonb_populate_record(s, jsonb_build_object('secrets', '{}'::text[],
                                                   'settings', s.settings - rowbell.secret_settings())) as original,
       rowbell.secrets_by_purpose(s) as secrets,
       jsonb_build_object(
         -- A dispatcher may disable it, which is no change by a person.
         'digest', encode(sha256(convert_to(row(
           s.name, s.owner, s.customer, s.description, s.state = 'paused', s.types, s.condition, s.ordered,
           s."coalesce", s.settings,
           s.secrets || array(select k.digest::text from rowbell.pull_keys k where k.subscription_id = s.id order by 1)
           )::text, 'UTF8')), 'hex'),
         'needs', rowbell.subscription_needs(s),
         'destinations', array(select d from rowbell.sealed_destinations d where d.subscription_id = s.id
                               union all select d from rowbell.sealed_credentials(s) d),
         'keys', array(select k from rowbell.pull_keys k where k.subscription_id = s.id),
         'file', (select m.file from rowbell.managed m where m.subscription_id = s.id),
         'is_settled', (select s.seal_id = any (d.carried) from rowbell.tenant_departures d where d.scope = s.scope))
  from rowbell.subscriptions s where s.scope = rowbell.scope_named(@scope::text) order by s.name;
