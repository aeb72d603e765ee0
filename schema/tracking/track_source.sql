-- The keys `track` and `of` of a source, and which tracker a type gets.
--
-- A source's *definition* is what makes its objects: all keys but those that choose among the differences. An owner's
-- types with one definition share a tracker. So `of` only copies the definition, and a renamed type finds its copies.

-- Returns the definition in a source.
create or replace function rowbell.source_definition(source jsonb) returns jsonb
language sql immutable
return source - '{of,operations,condition,becomes}'::text[];

-- Returns a stored source as it was written. One with `of` is stored with the definition that it stands for.
create or replace function rowbell.source_written(source jsonb) returns jsonb
language sql immutable
return case when source ? 'of' then source - array(select jsonb_object_keys(rowbell.source_definition(source)))
            else source end;

-- Returns how long a changed root must rest before it is read.
create or replace function rowbell.track_settle(source jsonb) returns interval
language sql stable
return coalesce(source #>> '{track,settle}', '0')::interval;

-- Returns what is wrong with the form of the key `track`, or NULL.
create or replace function rowbell.track_syntax_problem(track jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if jsonb_typeof(track) = 'boolean' then
    return null;
  elsif jsonb_typeof(track) <> 'object' then
    return 'track must be true, or have the keys where and settle, as in {where: not new.hidden, settle: 2s}';
  end if;
  return (select min(case
            when o.key not in ('where', 'settle')
              then format('track has no key %L: it has where and settle. In YAML, put a where with a comma in quotes',
                          left(o.key, 60))
            when o.key = 'where' and jsonb_typeof(track -> o.key) in ('object', 'array')
              then 'track: where must be an SQL condition, such as new.kind = ''order'''
            when o.key = 'where' then 'track: where: ' || rowbell.compute_text_problem(o.value)
            when o.value !~ '^(0|[0-9]{1,7}([.][0-9]{1,3})? ?(ms|s|m|h))$'
              then 'track: settle must be a time with its unit, such as 500ms, 2s or 1m'
            when o.value::interval > '1 hour' then 'track: settle is at most 1h' end)
            from jsonb_each_text(track) o where o.value is not null or o.key not in ('where', 'settle'));
end $$;

-- Returns why a type cannot be `of` a leader with this source, as the rest of a sentence about the leader, or NULL.
create or replace function rowbell.track_leader_problem(type text, leader text, source jsonb) returns text
language sql stable
return case
  when leader = type then 'is this type itself: name another one, which has `from` and `track`'
  when source ? 'of' then format('has `of` itself: name %s instead', source ->> 'of')
  when (source ? 'track') is not true then 'is not a tracked type: name one that has `from` and `track`' end;

-- Returns the definition that the key `of` of a type's source stands for, or raises an error.
create or replace function rowbell.track_leader(declared rowbell.event_types, source jsonb)
returns rowbell.object_types
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  leader constant rowbell.object_types := rowbell.object_type_named(source ->> 'of');
begin
  perform rowbell.option_refuse('rowbell.set_type_source', format('of: %s ', left(source ->> 'of', 200)) || case
    when (rowbell.object_head(leader)).owner <> declared.owner
      then 'has another owner: give this type a `from` and a `track` of its own'
    else rowbell.track_leader_problem(declared.type, source ->> 'of', leader.source) end, 'of');
  return leader;
end $$;

-- Gives a new tracker the copies of another, whose types go on with their definition. Its walk finds the rest.
create or replace function rowbell.tracker_fork(former int, tracker int) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.trackers t
     set (begun_at, digest_key) = (select f.begun_at, coalesce(f.digest_key, t.digest_key) from (select) as one
                                     left join (select * from rowbell.trackers k where k.subscription_id = former
                                                   for no key update) f on true)
   where t.subscription_id = tracker;
  insert into rowbell.tracked_shapes (subscription_id, shape, noted_by, outline, sources)
    select tracker, s.shape, s.noted_by, s.outline, s.sources from rowbell.tracked_shapes s
     where s.subscription_id = former;
  insert into rowbell.tracked_copies (subscription_id, key, scope, shape, object, digest)
    select tracker, c.key, c.scope, c.shape, c.object, c.digest from rowbell.tracked_copies c
     where c.subscription_id = former and c.object is not null and not rowbell.is_rehearsal();
end $$;
