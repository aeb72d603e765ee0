-- The identity that the sealed secrets of a subscription will be bound to, if this transaction adds it.
-- Parameters:
--   @name
--   @kind
-- One row: seal_id, kind. Locks: none.
select rowbell.seal_id_new(@name) as seal_id, @kind::text as kind;
