-- The step (plan_step.sql) for an event type. A file manages only a type's source, because a type is never removed.
--
-- The step's `options` have description, webhook, schema and example. For an object type they also have `source`, which
-- is a JSON null if the step ends it. They have `body` if the type has or gets one, and it is null in the same way.

-- Returns a stored type's entry in a document, with the defaults of description and webhook.
create or replace function rowbell.type_declared(stored rowbell.event_types) returns jsonb
language sql stable
return jsonb_build_object('description', (stored).description, 'webhook', (stored).webhook)
       || rowbell.type_body_options((stored).type)
       || coalesce(rowbell.type_source_options((stored).id), '{}') || rowbell.type_schema_options((stored).type);

-- Returns the side effects of changing a type's entry.
create or replace function rowbell.plan_type_effects(before jsonb, after jsonb) returns text[]
language sql stable
return array(select e.effect from (values
  ('wider access: its events may be sent to webhooks', before -> 'webhook' = 'false' and after -> 'webhook' = 'true'),
  ('wider access: its events may carry more columns', rowbell.has_source(after) and (
     not before @> jsonb_strip_nulls(jsonb_build_object('from', after -> 'from', 'join', after -> 'join',
                                                        'compute', after -> 'compute', 'of', after -> 'of'))
     or before ? 'columns' and (before -> 'columns' @> (after -> 'columns')) is not true)),
  ('wider access: no condition limits its events',
   rowbell.has_source(after) and before ?| '{condition,becomes}' and not after ?| '{condition,becomes}'),
  ('the application can no longer record its events', rowbell.has_source(after) and not rowbell.has_source(before)),
  ('only earlier changes still make its events; the type stays declared',
   rowbell.has_source(before) and not rowbell.has_source(after))
) as e (effect, applies) where e.applies);

-- Returns which webhooks an edit of a type's body changes, and which it does not. `stored` is NULL for a new type.
create or replace function rowbell.plan_body_effects(caller name, type text, stored rowbell.event_types) returns text[]
language sql stable
return array(
  select format('%s %s', e.count, case e.count when 1 then e.one else e.many end)
    from (select count(*) filter (where is_ours and w.follows), count(*) filter (where is_ours and not w.follows),
                 count(*) filter (where not is_ours and w.follows and rowbell.is_operator(caller))
            from (select rowbell.body_roles(coalesce((stored).owner, caller))
                         || rowbell.call_texts(rowbell.type_body_owned(type), 'roles')::name[] offset 0) as o (roles),
                 rowbell.type_body_reach(type) w, lateral (select w.owner = any (o.roles)) as i (is_ours)
         ) as r (following, keeping, alien)
   cross join lateral (values
      (r.following, (stored).id is not null, 'endpoint gets another body', 'endpoints get another body'),
      (r.keeping, false, 'endpoint keeps its own body: see subscription set --follow-types',
       'endpoints keep their own bodies: see subscription set --follow-types'),
      (r.alien, false, 'endpoint of another role keeps the usual body', 'endpoints of other roles keep the usual body')
    ) as e (count, tells_none, one, many) where e.count > 0 or e.tells_none);

-- Returns an entry as the options of its step, or raises an error if its form is wrong.
create or replace function rowbell.plan_read_type(type text, given jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  own     constant jsonb :=
    '{"description": "string", "webhook": "boolean", "schema": "object", "example": "object", "body": "string"}'::jsonb;
  source  jsonb;
  options jsonb;
begin
  perform rowbell.plan_check_keys(given, own || rowbell.source_option_types());
  source := rowbell.entry_source(given);
  options := '{"description": "", "webhook": false}' || (given - array(select jsonb_object_keys(source)));
  perform rowbell.declare_type_check(type, options ->> 'description');
  perform rowbell.type_schema_check(options -> 'schema', options -> 'example');
  if options ? 'body' then
    options := options || jsonb_build_object('body', rowbell.trimmed(options ->> 'body'));
    perform rowbell.refuse('rowbell.set_type_body', 'body: ' || rowbell.template_problem(options ->> 'body'));
  end if;
  if source = '{}' then
    return options;
  end if;
  return options || jsonb_build_object('source', rowbell.type_source_checked(source));
end $$;

-- Returns a line for each computed member that differs. Of an expression, it leaves out the equal lines at both ends.
create or replace function rowbell.plan_member_lines(before jsonb, after jsonb) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select 'compute ' || member || case
             when was is null then ': ' || (after -> member)::text
             when now is null then ': removed'
             else format('%s: %s -> %s', case when head + tail > 0 then ', from line ' || head + 1 end,
                         to_jsonb(array_to_string(was[head + 1:cardinality(was) - tail], chr(10))),
                         to_jsonb(array_to_string(now[head + 1:cardinality(now) - tail], chr(10)))) end
      from unnest(rowbell.options_differing(before, coalesce(after, '{}'))) with ordinality as m (member, place)
     cross join string_to_array(before ->> member, chr(10)) as was
     cross join string_to_array(after ->> member, chr(10)) as now
     cross join least(cardinality(was), cardinality(now)) as most
     cross join lateral (select coalesce(min(n) - 1, most) from generate_series(1, most) as n
                          where was[n] <> now[n]) as h (head)
     cross join lateral (select coalesce(min(n), most - head) from generate_series(0, most - head - 1) as n
                          where was[cardinality(was) - n] <> now[cardinality(now) - n]) as t (tail)
     order by m.place);
end $$;

-- Returns the step for an event type.
--   given  its entry, or {"remove": true} for an object type that the document no longer has
--   adopt  allows taking its source from another file, and ending one that was set by hand
create or replace function rowbell.plan_type(step rowbell.plan_step, given jsonb, adopt boolean)
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored  constant rowbell.event_types := (select t from rowbell.event_types t where t.type = step.name);
  manager constant text := (select o.file from rowbell.object_types o where o.type_id = stored.id);
  before  constant jsonb := case when stored.id is not null then rowbell.type_declared(stored) end;
  is_ours constant boolean := stored.id is null or rowbell.may_manage(step.caller, stored.owner);
  alien   constant text := 'another role has declared it: choose another name, or apply it as that role';
  gained  constant name[] := rowbell.body_roles_missing(step.caller, step.name);
  senders text[];
  after   jsonb;
begin
  perform rowbell.plan_refuse(alien) where rowbell.has_source(before) and not is_ours;
  perform rowbell.plan_check_manager(manager, step.file, adopt);
  if given = '{"remove": true}' then
    step.action := case when manager is not null then 'remove' end;
    step.options := '{"source": null}';
    step.effects := rowbell.plan_type_effects(before, '{}');
    return step;
  end if;

  step.options := rowbell.plan_read_type(step.name, given);
  after := step.options - 'source' || coalesce(step.options -> 'source', '{}');
  perform rowbell.plan_refuse(case
    when stored.published_id is not null then 'it is a row change of a published table: choose another name'
    when before <> after and not is_ours then alien
    when rowbell.has_source(before) and not rowbell.has_source(after) and manager is null and not adopt then format(
      'it was given the source %s by hand, and the file gives none: declare that, or apply with adopt to end it',
      rowbell.type_source_options(stored.id)) end);
  if rowbell.has_source(before) then
    step.options := '{"source": null}' || step.options;
  end if;
  if before ? 'body' then
    step.options := '{"body": null}' || step.options;
  end if;
  step.action := case when stored.id is null then 'add' when before <> after then 'change'
                      when rowbell.has_source(after) and manager is distinct from step.file then 'none' end;
  step.sets_schema := rowbell.options_differing(before, after) && '{schema,example,from,of}';
  step.changes := rowbell.plan_changes(before - 'compute', case when stored.id is null then given else after end
                                                           - 'compute', '{schema,example}')
                  || rowbell.plan_member_lines(before -> 'compute', after -> 'compute');
  step.effects := rowbell.plan_type_effects(jsonb_strip_nulls(jsonb_build_object(   -- it may have had default columns
    'columns', case when after ? 'columns' then (rowbell.object_type_named(step.name)).settings -> 'fields' end))
    || before, after);
  if before -> 'body' is distinct from after -> 'body' then
    step.effects := step.effects || rowbell.plan_body_effects(step.caller, step.name, stored);
  elsif gained <> '{}' then
    senders := array(select distinct format('the webhooks of role %I get its body', w.owner)
                       from rowbell.type_body_reach(step.name) w where w.follows and w.owner = any (gained));
    step.effects := step.effects || senders;
    step.action := case when senders <> '{}' then 'change' else coalesce(step.action, 'none') end;
  end if;
  return step;
end $$;

-- True if a type joins a column that is gone, and these steps of tables cannot give it another. A read-only plan must
-- know that without a rehearsal.
create or replace function rowbell.plan_join_is_lost(stored rowbell.object_types, tables rowbell.plan_step[])
returns boolean
language sql stable
return exists (
  select from rowbell.join_sources(rowbell.published_named((stored).source ->> 'from'), (stored).settings) j
    join unnest(tables) t on t.relation = (j.source).relation and t.unique_name = (j.source).name
   where strpos(concat(t.options -> 'include'), '=') = 0
     and exists (select from unnest(j.reads) as c where rowbell.included_column(j.source, c) is null));

-- Returns a type's settings with what it notes of its tables at each apply.
create or replace function rowbell.settings_applied(stored rowbell.object_types) returns jsonb
language sql stable
return rowbell.settings_narrowed(stored)
       || rowbell.becomes_known((stored).source, (stored).settings,
                                rowbell.published_named((stored).source ->> 'from'));

-- Returns the step of an object type that equals its entry, given the steps of the tables that change. If it reads one
-- of them, it gets the action `none`, so that it is checked after them. Otherwise it is checked now, and kept if it is
-- broken. Default columns follow the root's include.
create or replace function rowbell.plan_type_following(step rowbell.plan_step, tables rowbell.plan_step[])
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  source   constant jsonb := step.options -> 'source';
  stored   constant rowbell.object_types := rowbell.object_type_named(step.name);
  fields   constant jsonb := stored.settings -> 'fields';
  zoneless constant text := case source ->> 'timestamps' when 'utc' then rowbell.object_times_without_zone(stored) end;
  applied  constant jsonb := rowbell.settings_applied(stored);
  narrowed constant text[] := array(
    select format('table %s: only the tenant''s rows, by its column %s. If all tenants share them, give it '
                  '`shared: true`', n.key, n.value)
      from jsonb_each_text(applied -> 'narrowed') n
     where not source ? 'of' and n.value is distinct from stored.settings -> 'narrowed' ->> n.key
       and not exists (select from unnest(tables) t join pg_class c on c.oid = t.relation
                        where c.relname = n.key and t.options -> 'shared' = 'true'));
  included jsonb;
begin
  select to_jsonb(rowbell.object_default_fields(
           rowbell.published_written(rowbell.publish_wanted(c, t.options), t.derived))) into included
    from unnest(tables) t join pg_class c on c.oid = t.relation
   where t.unique_name = source ->> 'from' and not source ? 'columns';
  if not (included @> fields and fields @> included) then
    step.action := 'change';
    step.changes := array[format('columns: %s -> %s', fields, included)];
    step.effects := rowbell.plan_type_effects(source || jsonb_build_object('columns', fields),
                                              source || jsonb_build_object('columns', included));
  elsif zoneless is not null then   -- a migration has given these columns the type timestamp
    step.action := 'change';
    step.changes := array['timestamps: utc also for ' || zoneless];
  elsif narrowed <> '{}' then
    step.action := 'change';
    step.changes := narrowed;
  elsif rowbell.object_tables(stored)
        && array(select unnest(array[(rowbell.published_of(t.relation)).name, t.unique_name])
                   from unnest(tables) t)
        and not (current_setting('transaction_read_only')::boolean and rowbell.plan_join_is_lost(stored, tables)) then
    step.action := 'none';
  else
    step.broken := rowbell.object_problem(stored);
    if step.broken is not null then
      step.action := 'keep';
      step.effects := array['it makes no events: ' || step.broken];
    elsif applied <> stored.settings then
      step.action := 'none';
    end if;
  end if;
  return step;
end $$;

-- Returns the step of a changed table, given the steps of the object types that change. If one of them reads the table,
-- the step gets `leaves`, so that no event is built from the new table by the old source (plan_order.sql). These types
-- are also among its `followers`, so publish does not warn of them.
create or replace function rowbell.plan_table_followed(step rowbell.plan_step, types rowbell.plan_step[])
returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  was     constant rowbell.published := rowbell.published_of(step.relation);
  readers constant jsonb := (select jsonb_agg(jsonb_build_object('type', t.name)) from unnest(types) t
                              where was.name = any (rowbell.object_tables(rowbell.object_type_named(t.name))));
begin
  if readers is not null and rowbell.values_relation(was.id) is not null then
    step.leaves := was.name;
    step.options := jsonb_set(step.options, '{followers}', coalesce(step.options -> 'followers', '[]') || readers);
  end if;
  return step;
end $$;

-- True if a plan may write an unchanged type's function again. Without the owner's rights, it leaves one that works
-- alone, even if this release would write it differently.
create or replace function rowbell.plan_may_renew(step rowbell.plan_step, tables rowbell.plan_step[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  stored constant rowbell.object_types := rowbell.object_type_named(step.name);
begin
  return rowbell.acts_as(step.caller, (rowbell.object_head(stored)).owner)
      or exists (select from unnest(tables) t where t.relation = any (rowbell.compute_relations(stored.settings))
                                                 or t.unique_name = any (rowbell.object_tables(stored)))
      or rowbell.compute_function_problem(stored) is not null or rowbell.plan_calls_replaced(stored);
end $$;

-- Returns the step that sets a source, with the `owner` who takes the type over (builders/type_takeover.sql).
create or replace function rowbell.plan_type_heir(step rowbell.plan_step) returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  former constant name := (select t.owner from rowbell.event_types t where t.type = step.name);
begin
  step.owner := rowbell.type_heir(step.caller, former);
  if step.owner is not null then
    step.effects := step.effects || format(
      'role %I takes over from %I, and reads with its own rights for: %s', step.owner, former,
      (select string_agg(t.type, ', ' order by t.type) from rowbell.types_built_together(step.name) t));
  end if;
  return step;
end $$;

-- Returns the steps, with what object types and their tables mean for each other.
create or replace function rowbell.plan_with_sources(steps rowbell.plan_step[]) returns rowbell.plan_step[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tables constant rowbell.plan_step[] := array(
    select s from unnest(steps) s where s.relation is not null and s.action in ('add', 'change', 'remove'));
  types  rowbell.plan_step[];
begin
  steps := array(select case when (s.options -> 'source' <> 'null' and coalesce(s.action, 'none') = 'none') is not true
                               then s
                             when rowbell.plan_may_renew(s, tables)
                               then rowbell.plan_compute_renewed(rowbell.plan_type_following(s, tables), tables)
                             else rowbell.plan_type_following(s, tables) end from unnest(steps) s);
  steps := array(select case when s.options -> 'source' <> 'null' and s.action = 'change' then rowbell.plan_type_heir(s)
                             else s end from unnest(steps) s);
  types := array(select s from unnest(steps) s where s.object = 'type');
  steps := array(select case when s.options -> 'source' ? 'of' then rowbell.plan_follower(s, types) else s end
                   from unnest(steps) s);
  steps := array(select case when s.options ? 'source' and s.action = 'change' then rowbell.plan_type_deletes(s, types)
                             else s end from unnest(steps) s);
  types := array(select s from unnest(steps) s
                  where s.options ? 'source'
                    and (s.action in ('change', 'remove') or (rowbell.plan_leader(s, types)).action = 'change'));
  return array(select case when types <> '{}' and s.relation is not null and s.action in ('change', 'remove')
                           then rowbell.plan_table_followed(s, types) else s end from unnest(steps) s);
end $$;
