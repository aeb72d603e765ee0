-- Changes a subscription.
-- Parameters:
--   @name
--   @changes
-- One row: whether it was found. Locks: its row, and those of command_end.sql.
select c.found,
\ir ../../sql/command_end.sql
  from (select begun, rowbell.subscription_set_as(null, @name, @changes::jsonb, in_change => true) as found
          from rowbell.command_begin('subscription', @name, @changes::jsonb) as begun offset 0) c;
