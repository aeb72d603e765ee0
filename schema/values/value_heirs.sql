-- A table that is dropped and made again continues its publication, and its owner then decides who reads the stored
-- values. So it inherits only those that were written while that role owned the table (docs/setup/security.md).

-- True if the rights on this table may decide who reads these values.
create or replace function rowbell.values_pass_to(stored rowbell.event_values, heir oid) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  origin     constant int[] := rowbell.values_origin(stored);
  heir_owner constant name := (select pg_get_userbyid(c.relowner) from pg_class c where c.oid = heir);
begin
  if origin is null then   -- schema 35 noted only who owned the table when it was first published
    return exists (select from rowbell.published p join rowbell.event_types t on t.type = p.name || '.update'
                    where p.id = stored.published_id and rowbell.acts_as(heir_owner, t.owner));
  elsif origin[1] = rowbell.table_numbering(heir) or origin[cardinality(origin)] = rowbell.role_tag(heir_owner) then
    return true;
  end if;
  return exists (select from pg_roles r where rowbell.role_tag(r.rolname) = origin[cardinality(origin)]
                                          and rowbell.acts_as(heir_owner, r.rolname));
end $$;

-- True if this table has replaced the one that a publication last noted. Its owner can give it the triggers without
-- rowbell.publish. A restore of the database replaces no table, and is known by its new capture functions.
create or replace function rowbell.table_is_heir(published_id int, heir oid) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (select from rowbell.published p
                  where p.id = published_id and p.relation_oid <> heir
                    and (p.cluster <> rowbell.cluster_id()) is not true
                    and p.function_oid = to_regprocedure(format('rowbell.capture_%s_insert()', p.id)));
end $$;

-- Returns the table whose rights decide who reads these values, or NULL if nobody may.
create or replace function rowbell.values_guardian(stored rowbell.event_values) returns oid
language plpgsql stable as $$
declare
  relation constant oid := rowbell.values_relation(stored.published_id);
begin
  return case when (rowbell.values_origin(stored))[1] = rowbell.table_numbering(relation) then relation
              when not rowbell.table_is_heir(stored.published_id, relation) then relation
              when rowbell.values_pass_to(stored, relation) then relation end;
end $$;

-- Detaches the values that the table of a publication does not inherit, so that nobody gets them. It must precede
-- rowbell.published_note, after which the table no longer looks new.
create or replace function rowbell.values_disinherit(publication rowbell.published) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  if publication.id is not null and (rowbell.values_relation(publication.id) is null
                                     or rowbell.table_is_heir(publication.id, publication.relation)) then
    -- Values with the same label share their fate, so one of them is asked.
    with refused as materialized (
      select l.columns
        from (select v.columns, min(v.ctid) as sample from rowbell.event_values v
               where v.published_id = publication.id and v.columns is not null group by v.columns) l
       where (select not rowbell.values_pass_to(v, publication.relation) from rowbell.event_values v
               where v.ctid = l.sample))
    update rowbell.event_values v set published_id = null
     where exists (select from refused) and v.published_id = publication.id
       and v.columns in (select r.columns from refused r);
  end if;
end $$;
