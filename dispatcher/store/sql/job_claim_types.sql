-- A part of a claim: the names of the event types in `sized`. One lookup for each type, not for each job.
type_names as (
  select jsonb_object_agg(k.type_id::text, (select t.type from rowbell.event_types t where t.id = k.type_id)) as by_id
    from (select distinct s.type_id from sized s where s.type_id is not null) k
)
