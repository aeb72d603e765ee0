-- The file that manages an object, with the arguments of rowbell.managing_file.
-- Parameters:
--   @kind
--   @name
--   @scope
--   @owner
-- One row: its name, or NULL. Locks: none.
select rowbell.managing_file(@kind, @name, @scope, @owner::name);
