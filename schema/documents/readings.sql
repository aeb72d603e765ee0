-- A *reading* says what the documents of a table have. Indexes, builders and trackers each make theirs from their own
-- settings. schema/tables.sql lists its options.

-- INTERNAL for dispatcher, operator.
create or replace function rowbell.index_columns(settings jsonb) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return case when settings -> 'columns' is null then null
              else array(select jsonb_array_elements_text(settings -> 'columns')) end;
end $$;

-- Returns the columns that the documents of a table have: the named ones, or else those that its index keeps.
create or replace function rowbell.document_columns(settings jsonb, publication rowbell.published) returns text[]
language sql stable
return coalesce(rowbell.index_columns(settings), rowbell.columns_kept(settings, publication));

-- INTERNAL for dispatcher, operator.
create or replace function rowbell.index_document_max_bytes() returns int language sql immutable return 1048576;

-- Returns the reading for the `columns` and the joins in the settings of an index or an object type.
create or replace function rowbell.reading_of(owner name, settings jsonb) returns rowbell.reading
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  reading rowbell.reading;
begin
  reading.owner := owner;
  reading.columns := rowbell.index_columns(settings);
  reading.tree := case when settings ? 'joined' then jsonb_build_object('joined', settings -> 'joined') end;
  return reading;
end $$;

-- Returns a reading with only these of its named columns and its joins.
create or replace function rowbell.reading_narrowed(reading rowbell.reading, members text[]) returns rowbell.reading
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  select coalesce(array_agg(c.source), '{}'), coalesce(array_agg(c.name), '{}') into reading.columns, reading.names
    from unnest(reading.columns, reading.names) as c (source, name) where c.name = any (members);
  reading.joins := members;
  return reading;
end $$;
