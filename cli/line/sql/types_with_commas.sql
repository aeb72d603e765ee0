-- The event types whose name has a comma. One row each. Locks: none.
select t.type from rowbell.event_types t where strpos(t.type, ',') > 0;
