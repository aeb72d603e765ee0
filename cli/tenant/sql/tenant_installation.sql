-- One row: the installation's id, and whether this login has the rights of the schema's owner. Locks: none.
select rowbell.source(), pg_has_role(n.nspowner, 'usage') from pg_namespace n where n.nspname = 'rowbell';
