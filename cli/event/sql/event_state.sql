-- An expression: the state of the event e (common/rules/event_states.def).
case when e.poisoned_at is not null and e.fanned_out_at is null then 'poisoned'
     when e.poisoned_at is not null then 'cancelled'
     when e.fanned_out_at is not null then 'fanned-out'
     when e.retry_at is not null then 'retrying'
     else 'pending' end
