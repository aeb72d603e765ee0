-- Which types have stored objects that were read from the table of an erased subject. The notes of their sources tell
-- that (rows/source_notes.sql), also for computed members, and for definitions that are gone.

-- True if an object with these sources has joined or computed something of this table. The first two of their
-- tables are the root (rowbell.document_tables).
create or replace function rowbell.sources_join(given jsonb, publication rowbell.published) returns boolean
language sql stable
return exists (
  select from rowbell.sources_of(given) as sources
   cross join jsonb_array_elements((sources -> 'tables') - 0 - 0) as source
   where (rowbell.source_find((sources -> 'catalog')::int, source)).relation = (publication).relation
      or (source ->> 'schema', source ->> 'name') = ((publication).relation_schema, (publication).relation_name));

-- Reads the notes of some events. If no type has ever joined the table, it reads no event.
create or replace function rowbell.erase_find_related(erasure rowbell.erasure) returns rowbell.erasure
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_read   constant int := 10000;
  publication constant rowbell.published := rowbell.published_named(rowbell.subject_table(erasure.subject));
  tenant      constant text := rowbell.erasure_tenant(erasure);
begin
  if erasure.before_seq is null
     and not exists (select from rowbell.source_notes n where rowbell.sources_join(n.sources, publication))
     and not exists (select from rowbell.built_types() o where publication.name = any ((rowbell.object_tables(o))[2:]))
  then
    return rowbell.erasure_next_phase(erasure);
  end if;
  with looked as materialized (
    select e.seq, e.type_id,
           (rowbell.scope_tenant(e.scope) <> tenant) is not true and e.subject <> erasure.row_subject
             and rowbell.may_have_document(e) as is_object
      from rowbell.events e where e.seq < coalesce(erasure.before_seq, 9223372036854775807)
     order by e.seq desc limit most_read),
  noted as materialized (
    select distinct l.type_id, s.sources from looked l cross join lateral rowbell.event_sources(l.seq) s
     where l.is_object)
  select array(select unnest(erasure.related)
               union
               select (select t.type from rowbell.event_types t where t.id = n.type_id) from noted n
                where rowbell.sources_join(n.sources, publication)),
         (select min(l.seq) from looked l having count(*) = most_read)
    into erasure.related, erasure.before_seq;
  return case when erasure.before_seq is null then rowbell.erasure_next_phase(erasure) else erasure end;
end $$;
