-- Relates the stored values of an event to the columns of today. A value stays with the column that it came from: it is
-- found under that column's other names, and that column's rights apply to it.

-- True if a name has passed from one column to another since Rowbell last looked at the table. After a restore, only
-- the order of the columns can show that, or a dropped column, of which a restore leaves none.
create or replace function rowbell.names_reused(publication rowbell.published) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  columns constant name[] := rowbell.table_columns(publication.relation);
  earlier constant name[] := array(select c.key from jsonb_each(publication.shape -> 'columns') c
                                    order by c.value -> 'number');
begin
  return publication.renamed ?| columns::text[] or exists (
    select from unnest(columns) with ordinality as c (name, number)
     where (publication.attnums ->> c.name)::int <> c.number
        or publication.attnums = '{}'
           and (c.name is null or not columns[:c.number] <@ earlier[:array_position(earlier, c.name)]));
end $$;

-- Returns the names of an event's stored values.
create or replace function rowbell.values_names(stored rowbell.event_values) returns text[]
language sql immutable
return (stored).columns[:cardinality(coalesce((stored).new, (stored).old))];

-- Returns the origin of an event's stored values (rowbell.values_label). Those of schema 35 have none.
create or replace function rowbell.values_origin(stored rowbell.event_values) returns int[]
language sql stable
return (stored).columns[cardinality(coalesce((stored).new, (stored).old)) + 1]::int[];

-- Returns the place in `earlier` of the column that has this place in `later`, or NULL if that is not known.
create or replace function rowbell.values_same_column(
  earlier rowbell.event_values, later rowbell.event_values, place int)
returns int
language sql stable
return case when (earlier).published_id is distinct from (later).published_id then null
            when (rowbell.values_origin(earlier))[1] = (rowbell.values_origin(later))[1]
              then array_position((rowbell.values_origin(earlier))[2:], (rowbell.values_origin(later))[place + 1])
            when coalesce(rowbell.values_origin(earlier), rowbell.values_origin(later)) is null
              then array_position((earlier).columns, (later).columns[place]) end;

-- Finds an event's value for each of the wanted names that has one.
--   place   its place in the stored arrays
--   source  the column that it came from, by its present name; NULL if that is gone or not known
--   meant   the column that the name means now
create or replace function rowbell.values_find(stored rowbell.event_values, wanted text[])
returns table (name text, place int, source name, meant name)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  names       constant text[] := rowbell.values_names(stored);
  origin      constant int[] := rowbell.values_origin(stored);
  publication rowbell.published;
  columns     name[];
  sources     name[];
begin
  select * into publication from rowbell.published_tables() t where t.id = stored.published_id;
  if origin[1] = rowbell.table_numbering(publication.relation) then
    columns := rowbell.table_columns(publication.relation);
    sources := array(select columns[number] from unnest(origin[2:]) as number);
  elsif stored.event_seq > coalesce(publication.reused_seq, 0) and not rowbell.names_reused(publication) then
    sources := array(select rowbell.included_column(publication, n) from unnest(names) as n);
  end if;
  foreach name in array wanted loop
    meant := rowbell.included_column(publication, name);
    place := coalesce(array_position(names, name), case when meant is not null then array_position(sources, meant) end);
    source := sources[place];
    if place is not null then
      return next;
    end if;
  end loop;
end $$;

-- Finds the stored values that a role wants and may read. A value is only left out if its column is gone, or if its
-- name means another column now.
--   names   their wanted names
--   places  their places in the stored arrays; NULL if `names` has all stored names, in their order
--   needed  the columns on which a missing right is a problem; NULL if the event has no wanted value
create or replace function rowbell.values_share(
  reader name, relation oid, wanted text[], stored rowbell.event_values,
  out names text[], out places int[], out needed text[])
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  role      constant oid := to_regrole(quote_ident(reader));
  reads_all constant boolean := has_table_privilege(role, relation, 'select');
  value     record;
begin
  if reads_all and wanted <@ rowbell.values_names(stored) then
    names := rowbell.values_names(stored);
    needed := '{}';
    return;
  end if;
  names := '{}';
  for value in select * from rowbell.values_find(stored, wanted) loop
    needed := coalesce(needed, '{}') || case when value.source = value.meant then array[value.source::text] end;
    continue when reads_all is not true and not exists (
      select from pg_attribute a
       where a.attrelid = relation and a.attname = value.source
         and has_column_privilege(role, relation, a.attnum, 'select'));
    names := names || value.name;
    places := places || value.place;
  end loop;
end $$;

-- Returns why an event has no value for a name.
create or replace function rowbell.value_missing_cause(seq bigint, given text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  event       constant rowbell.events := (select e from rowbell.events e where e.seq = seq);
  stored      constant rowbell.event_values :=
    (select v from rowbell.event_values v where v.event_seq = seq order by v.subscription_id limit 1);
  publication constant rowbell.published :=
    (select t from rowbell.published_tables() t
      where t.id = coalesce(stored.published_id,
                            (select y.published_id from rowbell.event_types y where y.id = event.type_id)));
  value       record;
begin
  if rowbell.event_kind(event) = 'collection' then
    return 'it stands for many rows, because ' || coalesce(
      (select r.cause from rowbell.rewrites r where r.event_seq = seq),
      (select format('the column %I is gone', c.was) from rowbell.published_columns(publication) c
        where c.now is null and c.was = any (publication.key || publication.soft_delete) limit 1),
      'of a statement that was not captured by row');
  end if;
  select * into value from rowbell.values_find(stored, array[given]);
  return case when publication.relation is null then 'its table is no longer published'
              when rowbell.included_column(publication, given) is null then 'the column was dropped, or never existed'
              when value.place is null then 'the table did not include it then'
              when value.source is distinct from value.meant then 'another column has taken its name'
              when exists (select from rowbell.net_collections(event.xact, event.subject, event.key, event.scope))
                then 'its transaction also wrote the table without row events, so the committed value is not known'
              else 'it is too large, or no valid JSON' end;
end $$;
