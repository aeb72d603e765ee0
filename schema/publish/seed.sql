-- Recreates the initial rows of an installation after a schema-only dump was loaded, and the types that it names (see structure.sql).
do $$
declare
  note   constant jsonb := obj_description(to_regprocedure('rowbell.structure_note()'), 'pg_proc');
  stream int;
begin
  if exists (select from rowbell.installation) then
    return;
  end if;
  insert into rowbell.installation (timeline, system_identifier)
    select rowbell.timeline(), c.system_identifier from pg_control_system() c;
  insert into rowbell.stream_keys default values;
  insert into rowbell.environment (name) select null where not exists (select from rowbell.environment);
  insert into rowbell.publish_defaults (webhook) select (note ->> 'webhook_default')::boolean where note ->> 'webhook_default' is not null
    on conflict do nothing;
  insert into rowbell.dumped_sources (type, source)
    select * from jsonb_to_recordset(note -> 'types') as t (type text, source jsonb) where t.source is not null
    on conflict do nothing;
  -- The types of tables belong to no publication (-1) until publish takes them over. A type that was declared meanwhile may have the id.
  insert into rowbell.event_types (id, type, description, webhook, published_id) overriding system value
    select t.id, t.type, t.description, t.webhook, case when t.of_table then -1 end
      from jsonb_to_recordset(note -> 'types') as t (id int, type text, description text, webhook boolean, of_table boolean)
    on conflict do nothing;
  perform setval('rowbell.event_types_id_seq', max(t.id)) from rowbell.event_types t;
  insert into rowbell.event_types (type, description, webhook, published_id)
    select t.type, t.description, t.webhook, case when t.of_table then -1 end
      from jsonb_to_recordset(note -> 'types') as t (type text, description text, webhook boolean, of_table boolean)
    on conflict (type) do nothing;
  perform setval('rowbell.event_types_id_seq', max(t.id)) from rowbell.event_types t;   -- each conflict took a number
  insert into rowbell.subscriptions (name, kind, types) values ('stream', 'sse', '{*}') returning id into stream;
  insert into rowbell.streams (id, name, subscription_id, timeline, system_identifier, state, off_position)
    select 1, 'default', stream, i.timeline, i.system_identifier, 'off', extract(epoch from now()) * 1000000
      from rowbell.installation i;
  -- Existing triggers still call capture functions with these ids.
  perform setval(pg_get_serial_sequence('rowbell.published', 'id'), max(substring(f.proname, '^capture_([0-9]{1,9})_')::int))
     from pg_proc f where f.pronamespace = 'rowbell'::regnamespace and f.proname ~ '^capture_[0-9]{1,9}_' having count(*) > 0;
  raise warning 'the schema rowbell was loaded from a dump without data. It lacks the subscriptions, the settings in rowbell.installation and %. '
                'Tables are not captured until you publish them again: rowbell doctor prints the commands',
    case when note is null then 'all declared types' else 'the types of roles that may not publish' end;
end $$;

-- Rowbell's own types. A table migration cannot add one, because the trigger of event_types needs today's functions.
insert into rowbell.event_types (type, description, webhook)
  select own.* from (values
    -- generated from common/rules/event_types.def
    ('rowbell.index.rebuild', 'An index is built anew from a whole table', false),
    ('rowbell.event.poisoned', 'An event was given up by the relay and waits for a person', true),
    ('rowbell.job.poisoned', 'Jobs were given up and wait for a person', true),
    ('rowbell.subscription.disabled', 'A subscription was disabled: by its receiver, or after days without a success', true),
    ('rowbell.subscription.failing', 'A webhook has been failing for minutes', true),
    ('rowbell.subscription.recovered', 'A webhook that was failing has taken an event again', true),
    ('rowbell.subscription.expired', 'Events were given up, because they were not delivered within expire_after', true),
    ('rowbell.backlog', 'Work waits for longer than it should', true),
    ('rowbell.failover', 'The database failed over, and receivers may have events of lost commits', true),
    ('rowbell.objects.skipped', 'Rows were changed in bulk, and have no object events', true),
    ('rowbell.tracking.problem', 'A tracked type has stopped, or may miss changes', true),
    ('rowbell.capture.problem', 'Changes of a table make no events, or were written quietly', true),
    ('rowbell.backfill.read', 'An existing row, for the subscription that asked for a backfill', false),
    ('rowbell.backfill.done', 'A backfill has delivered the rows of a table', false),
    ('rowbell.test', 'A test, for the endpoint whose customer asked for it', false)
    -- end
  ) as own (type, description, webhook)
   where not exists (select from rowbell.event_types t where t.type = own.type);
