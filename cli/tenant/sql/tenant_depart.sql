-- Begins or continues a move in its source.
-- Parameters:
--   @scope
--   @target  the id of that installation
-- One row: the id of the move, the newest seq. Locks: the scope's departure and portal links.
select rowbell.tenant_depart(@scope::text, @target::text), q.last_value from rowbell.events_seq_seq q;
