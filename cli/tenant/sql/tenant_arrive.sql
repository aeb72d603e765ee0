-- Begins or continues a move in its target, and raises the event sequence.
-- Parameters:
--   @scope
--   @move
--   @source      the id of that installation
--   @source_seq  its newest seq
-- One row, empty. Locks: the installation's row, which writers only read; the scope's arrival.
select rowbell.tenant_arrive(@scope::text, @move::uuid, @source::text, @source_seq::bigint);
