-- A column that ends a command which declares (schema/apply/commands.sql). c.begun comes from a subquery that has made
-- the change. It takes the publication lock, and that of each table whose triggers change.
       (select count(rowbell.publish_exactly(t.relation::regclass, t.options))
          from rowbell.command_end(c.begun) t, rowbell.lock_gently(t.locks, 'share row exclusive')) as republished
