-- Adds a subscription.
-- Parameters:
--   @kind
--   @name
--   @options  sealed secrets are for the place of subscription_seal_new.sql
-- One row: id, name, a webhook's secret (shown once), republished.
-- Locks: the rows it inserts, and those of command_end.sql.
select (c.added).id, @name::text as name, (c.added).secret,
\ir ../../sql/command_end.sql
  from (select begun, rowbell.subscription_add_as(@kind, @name, @options::jsonb || '{"seals": true}', true) as added
          from rowbell.command_begin('subscription', @name,
                                     @options::jsonb || jsonb_build_object('kind', @kind::text)) as begun
        offset 0) c;
