-- The sources of an object (source_rights.sql) are often larger than the object, and the same for all objects of a
-- type. So rowbell.source_notes has them once, and objects and kept answers store a *reference*: the SHA-256 of the
-- sources, as a JSON string. Unlike a serial number, it cannot name other sources after a restore or a failover.
--
-- A note is never deleted, because an open transaction may be about to name it. A type gets a new note only when its
-- owner, tables or columns change, or in a restored database.

-- Returns the reference to these sources, and notes them if they are new. Transactions that cannot see each other's
-- note each add their own, so none of them waits.
create or replace function rowbell.sources_note(sources jsonb) returns jsonb
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
declare
  reference constant jsonb := to_jsonb(encode(sha256(convert_to(sources::text, getdatabaseencoding())), 'base64'));
begin
  if rowbell.sources_noted(reference) is null then
    insert into rowbell.source_notes (digest, sources) values (reference #>> '{}', sources);
  end if;
  return reference;
end $$;

-- Returns the sources that a reference names, or NULL if its note is missing.
create or replace function rowbell.sources_noted(reference jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off as $$
begin
  return (select n.sources from rowbell.source_notes n where n.digest = reference #>> '{}' limit 1);
end $$;

-- The same, but `given` may also be the sources themselves, as in a plan and in rows from before schema 66.
create or replace function rowbell.sources_of(given jsonb) returns jsonb
language sql stable
return case jsonb_typeof(given) when 'string' then rowbell.sources_noted(given) else given end;
