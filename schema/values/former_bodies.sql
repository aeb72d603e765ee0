-- An event can wait while a deploy renames a field and edits the template that reads it. The new template would send
-- null for that field, so the event keeps a former one (docs/delivery/templates.md#events-from-before-an-edit).
--
-- A *field* is a path without the places in arrays, such as data.object.lines.sku.

-- ---- keeping them

-- Returns the settings of a subscription that rowbell.template_of reads.
create or replace function rowbell.template_choice_keys() returns text[]
language sql immutable
return '{body,bodies,format,scope_in_body}'::text[];

-- Keeps what a type or a subscription had before this transaction's first edit, and drops what no event can need.
create or replace function rowbell.former_body_keep(of_type text, of_subscription int, settings jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  -- An object event is stored later than its change, perhaps much later.
  delete from rowbell.former_bodies f
   where (f.type = of_type or f.subscription_id = of_subscription)
     and f.replaced_at < (select e.occurred_at - interval '7 days' from rowbell.events e order by e.seq limit 1);
  insert into rowbell.former_bodies (type, subscription_id, settings) values (of_type, of_subscription, settings)
    on conflict do nothing;
end $$;

-- Does so when a subscription's templates change.
create or replace function rowbell.former_body_keep_own() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.former_body_keep(null, old.id, coalesce(jsonb_object_agg(s.key, s.value), '{}'))
     from jsonb_each(old.settings) s where s.key = any (rowbell.template_choice_keys());
  return null;
end $$;
create or replace trigger former_body_of_subscription after update of settings on rowbell.subscriptions
  for each row when ((old.settings -> 'body', old.settings -> 'bodies', old.settings -> 'format')
                     is distinct from (new.settings -> 'body', new.settings -> 'bodies', new.settings -> 'format'))
  execute function rowbell.former_body_keep_own();

-- Returns the template that a subscription had for a type before each edit of either. NULL is the usual body.
create or replace function rowbell.former_templates(
  target rowbell.subscriptions, type_name text, table_name text, of_type jsonb)
returns table (template text, replaced_at timestamptz)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  roles constant jsonb := of_type - 'body';   -- today's, if it has a body
  edit  rowbell.former_bodies;
begin
  for edit in select * from rowbell.former_bodies f where f.type = type_name or f.subscription_id = target.id
               order by f.replaced_at desc loop
    if edit.type is null then
      target.settings := target.settings - rowbell.template_choice_keys() || edit.settings;
    else
      of_type := edit.settings || roles;
    end if;
    template := rowbell.template_of(target, type_name, table_name, of_type);
    replaced_at := edit.replaced_at;
    -- Only the present format can be sent.
    continue when template is null and target.settings ->> 'format' <> 'rowbell';
    return next;
  end loop;
end $$;

-- ---- choosing one

-- Returns the fields that a template reads and an event's data lacks. A null or an empty array lacks nothing, and
-- neither does an object whose member is omitted. `kind` is object, row or recorded.
create or replace function rowbell.fields_lacked(parts rowbell.template_part[], data jsonb, kind text) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  part   rowbell.template_part;
  path   text[];   -- within the data
  fields text[] := '{}'::text[];
begin
  foreach part in array coalesce(parts, '{}') loop
    path := case when kind = 'object' and part.path[1] = 'previous_object' then 'object'::text || part.path[2:]
                 when kind = 'object' and part.path[:2] = '{data,previous}' then 'object'::text || part.path[3:]
                 when kind = 'row' and part.path[1] = 'data' then part.path[2:3]
                 when part.path[1] = 'data' then part.path[2:] end;
    continue when (data #> path is null and case kind
      when 'object' then path[1] = 'object' and (data -> 'omitted' ? path[2]) is not true
      when 'row' then path[1] in ('old', 'new') and data ? path[1]
      else path[1] not in ('context', 'traceparent') end) is not true;
    while data #> trim_array(path, 1) is null loop
      path := trim_array(path, 1);
    end loop;
    if jsonb_typeof(data #> trim_array(path, 1)) = 'object' then
      fields := fields || regexp_replace('data.' || array_to_string(path, '.'), '[.]-?[0-9]+(?=[.])', '', 'g');
    end if;
  end loop;
  return fields;
end $$;

-- Returns the fields that today's definition of an object type gives to its events. The insides of a value are none.
create or replace function rowbell.object_fields(type_name text) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return array(
    with recursive declared as (
      select o.* from rowbell.event_types t join rowbell.object_types o on o.type_id = t.id where t.type = type_name),
    nodes (id, field, members, through) as (
      select 1, 'data.object', rowbell.call_texts(d.settings, 'fields')
                               || array(select jsonb_object_keys(d.source -> 'compute')), false
        from declared d
      union all
      select n.id, case when p.through then p.field else p.field || '.' || n.field end, n.columns, n.through
        from nodes p, declared d,
             jsonb_to_recordset(d.settings -> 'joined')
               as n (id int, parent int, field text, columns text[], through boolean)
       where n.parent = p.id)
    select n.field from nodes n where n.field is not null
    union all
    select n.field || '.' || member from nodes n, unnest(n.members) as member where n.field is not null);
end $$;

-- Returns the former templates that fit an event better than the one which lacks these fields. `place` 1 is the best:
-- of those that the event has lived through, the newest that lacks the fewest.
--   needed  those of `lacked` that are not just null
create or replace function rowbell.former_templates_fitting(
  target rowbell.subscriptions, of_type jsonb, envelope jsonb, kind text, event_time timestamptz, lacked text[],
  needed text[])
returns table (place bigint, template text)
language sql stable
begin atomic
  select row_number() over (order by f.replaced_at <= event_time, f.template is null,
                                     case when f.replaced_at > event_time then cardinality(lacks) end,
                                     f.replaced_at desc), f.template
    from rowbell.former_templates(
           target, envelope ->> 'type',
           case when envelope ->> 'type' = 'rowbell.backfill.read' then envelope #>> '{data,table}' end, of_type) f
   cross join rowbell.fields_lacked(rowbell.template_parts(f.template), envelope -> 'data', kind) as lacks
   where case
     -- The usual body has what templates leave out, so the receiver must have been getting it.
     when f.template is null then kind = 'object' and f.replaced_at > greatest(event_time, (target).created_at)
     -- No definition tells which members of recorded data are optional.
     when kind = 'recorded' then f.replaced_at > event_time and not lacks @> needed
     -- A tracked type's former definition makes events after the edit, until the new one has begun.
     else (kind = 'object' or f.replaced_at > event_time) and not lacks && needed
          and not exists (select from unnest(lacks) as field   -- an older template may read a member that is gone
                           where field <> all (lacked) and field not like 'data.%.%.%') end;
end;

-- Decides about an event that lacks a value of its template. If that is not just null, `replaces` is true, and the job
-- sends `body`, or fails with `problem`, or has the usual body if both are NULL.
create or replace function rowbell.former_body(
  target rowbell.subscriptions, of_type jsonb, parts rowbell.template_part[], envelope jsonb, kind text,
  event_time timestamptz, out replaces boolean, out body text, out problem text)
language plpgsql stable as $$
declare
  data     constant jsonb := envelope -> 'data';
  lacked   text[];
  needed   text[];
  template text;
begin
  -- Most events return without a query.
  if kind <> 'object'
     and (event_time < greatest(target.body_changed_at, (of_type ->> 'changed_at')::timestamptz)) is not true then
    return;
  end if;
  lacked := rowbell.fields_lacked(parts, data, kind);
  if lacked = '{}' or kind = 'row' and rowbell.template_tells_omitted(parts) then
    return;
  end if;
  needed := case kind
    when 'object' then array(select unnest(lacked) intersect select unnest(rowbell.object_fields(envelope ->> 'type')))
    when 'row' then array(select field from unnest(lacked) as field
                           where data -> 'omitted' ? substr(field, length('data.new.') + 1))
    else lacked end;
  if needed = '{}' then
    return;
  end if;

  select f.template into template
    from rowbell.former_templates_fitting(target, of_type, envelope, kind, event_time, lacked, needed) f
   where f.place = 1;
  replaces := found or kind = 'object';
  if template is not null then
    parts := rowbell.template_parts(template);
    envelope := rowbell.template_extended(envelope, parts, target, kind = 'object');
    select f.body, f.problem into body, problem from rowbell.template_filled(parts, envelope) f;
    problem := coalesce(case when kind <> 'recorded' then rowbell.template_omission(parts, envelope -> 'data') end,
                        problem);
  elsif not found then
    problem := format('the template reads %s, which the type did not have when it made this event: '
                      'change the template, or cancel the job', array_to_string(needed, ', '));
  end if;
end $$;
