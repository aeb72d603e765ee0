-- Cancels a poisoned event.
-- Parameters:
--   @event  its seq or UUID, as text
-- One row: whether it was found. Locks: the event, blocked jobs of its subject.
select rowbell.cancel_event(case when @event ~ '^[0-9]+$' then @event::bigint
                                 else rowbell.event_seq(@event::uuid) end) as cancelled;
