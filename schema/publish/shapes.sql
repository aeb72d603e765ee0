-- Reads from the catalog what has happened to a table since Rowbell last looked at it. catch_up.sql acts on that.

-- Returns a table's shape, which is what the catalog says about the values of its rows:
--   relation, function  OIDs. The numbers below are valid only while both stay the same.
--   columns             by name. `version` changes with each ALTER of the column. varchar counts as text, since the
--                       values are the same. `rules` covers NOT NULL, the grants and the default. A virtual column
--                       is left out.
--   storage             by table of the tree. It changes when ALTER TABLE rewrites the rows. VACUUM FULL, CLUSTER and
--                       TRUNCATE keep the OID of a TOAST table, so they change it only for a table that has none.
--   triggers            see rowbell.trigger_versions
--   owner               of the table, by name
create or replace function rowbell.published_shape(publication rowbell.published) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_build_object(
    'relation', publication.relation::oid,
    'triggers', rowbell.trigger_versions(publication.relation),
    'owner', (select pg_get_userbyid(c.relowner) from pg_class c where c.oid = publication.relation),
    'function', to_regprocedure(format('rowbell.capture_%s_insert()', publication.id))::oid,
    'columns', (select coalesce(jsonb_object_agg(a.attname, (
                         select jsonb_build_object(
                                  'number', a.attnum, 'version', concat(a.xmin, '.', a.cmin),
                                  'modifier', a.atttypmod,
                                  'rules', hashtext(concat(a.attnotnull, a.attacl, (
                                    select d.adbin from pg_attrdef d
                                     where d.adrelid = a.attrelid and d.adnum = a.attnum))),
                                  'type', case t.oid when 'varchar'::regtype then 'text' else t.typname end,
                                  'labels', array(select e.enumlabel from pg_enum e
                                                   where e.enumtypid in (t.oid, t.typelem, t.typbasetype)
                                                   order by e.enumsortorder))
                           from pg_type t where t.oid = a.atttypid)), '{}')
                  from pg_attribute a
                 where a.attrelid = publication.relation and a.attnum > 0 and not a.attisdropped
                   and a.attgenerated in ('', 's')),
    'storage', (select jsonb_object_agg(t.oid, (select coalesce(nullif(c.reltoastrelid, 0), c.relfilenode)
                                                  from pg_class c where c.oid = t.oid))
                  from rowbell.table_tree(publication.relation) as t (oid)));
end $$;

-- True if no subscriber can learn of a change of these columns: an UPDATE of them makes no event, and no event or
-- document has their values.
create or replace function rowbell.columns_are_private(publication rowbell.published, columns text[]) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  present constant rowbell.published :=
    rowbell.published_to_capture(publication, rowbell.table_columns(publication.relation));
begin
  return present.watch is not null and present.capture = 'rows'
     and not columns && rowbell.published_uses(present)::text[]
     and not exists (
           select from (select * from rowbell.published_indexes(publication)
                        union all select * from rowbell.join_indexes(publication.name)) s
            cross join rowbell.columns_followed(row(s.*)::rowbell.subscriptions, publication) as c
            where rowbell.column_to_read(publication, c) = any (columns));
end $$;

-- Returns the columns whose values may differ between the stored shape and this one, or none if all of them are
-- private. Returns NULL if anything may differ, or if tenants may have missed changes.
create or replace function rowbell.shape_rewrites(publication rowbell.published, shape jsonb) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  restored  constant boolean := publication.shape -> 'function' <> shape -> 'function'
                                or (publication.cluster <> rowbell.cluster_id()) is true;
  has_moved boolean;
  replaced  text[];   -- the names that mean another column now
  suspects  text[];
begin
  if publication.shape = shape or publication.shape is null then
    return '{}'::text[];
  elsif restored then
    -- A restore makes the triggers after the columns. Only the grants on columns come later.
    replaced := array(
      select a.attname from pg_attribute a
        join pg_trigger g on g.tgrelid = a.attrelid and g.tgname = '~rowbell_truncate'
       where a.attrelid = publication.relation and a.attnum > 0 and a.attacl is null and age(a.xmin) < age(g.xmin)
         and a.attgenerated in ('', 's'));
  elsif publication.shape -> 'relation' <> shape -> 'relation'
        or exists (select from jsonb_each(shape -> 'triggers') t
                    where t.value <> '"off"' and t.value <> publication.shape -> 'triggers' -> t.key) then
    return null;
  end if;
  replaced := replaced || array(
    select n.name from jsonb_each(shape -> 'columns') as n (name, facts)
     where case when publication.shape -> 'columns' ? n.name
                  then not restored and n.facts -> 'number' <> publication.shape -> 'columns' -> n.name -> 'number'
                -- The name was missing at the last look, and somebody may still use it.
                when n.name = any (rowbell.published_uses(publication))
                       and (publication.attnums || publication.renamed) ? n.name
                     or publication.renamed ->> n.name is not null
                     or n.name in (select r.value from jsonb_each_text(publication.renamed) r)
                  then n.facts -> 'number'
                       is distinct from publication.attnums -> rowbell.column_noted(publication, n.name) end);
  if replaced && rowbell.columns_to_read(publication, publication.scope || publication.subscope) then
    return null;
  end if;
  has_moved := exists (select from jsonb_each(shape -> 'storage') s
                        where publication.shape -> 'storage' -> s.key <> s.value);
  suspects := array(
    select unnest(replaced)
    union
    select n.name from jsonb_each(publication.shape -> 'columns') as o (name, facts)
      join jsonb_each(shape -> 'columns') as n (name, facts)
        on case when restored then n.name = o.name else n.facts -> 'number' = o.facts -> 'number' end
     where n.facts -> 'type' <> o.facts -> 'type'
        -- The WAL lacks cmin, so it falls to 0 in a failover or a crash. Only a higher one is a later command.
        or not restored and has_moved
           and (split_part(n.facts ->> 'version', '.', 1) <> split_part(o.facts ->> 'version', '.', 1)
                or string_to_array(n.facts ->> 'version', '.')::bigint[]
                   > string_to_array(o.facts ->> 'version', '.')::bigint[])
        -- An enum may gain labels, but a renamed label changes rows.
        or o.facts -> 'labels' <> jsonb_path_query_array(n.facts, '$.labels[*] ? (@ == $labels[*])', o.facts)
    order by 1);
  return case when suspects = '{}' or rowbell.columns_are_private(publication, suspects) then '{}' else suspects end;
end $$;

-- Narrows the result of rowbell.shape_rewrites to the columns that were probably rewritten. The catalog tells only that
-- the table was rewritten, and which columns have a new version. If another column explains the rewrite, a column that
-- has kept its type is acquitted in two cases:
--   * A new name or new rules explain its version.
--   * A column before it does. On some servers, such as 15.20, ALTER TYPE gives all later columns a new version.
create or replace function rowbell.shape_culprits(publication rowbell.published, shape jsonb, suspects text[])
returns text[]
language sql immutable strict
begin atomic
  with columns as (
    select n.name, n.facts -> 'number' as number, string_to_array(n.facts ->> 'version', '.')::bigint[] as version,
           o.name is null or n.name = any (suspects) as is_suspect,
           (n.facts - '{version,rules}'::text[] = o.facts - '{version,rules}'::text[] and (publication).attnums <> '{}'
            and (n.name = o.name or not ((publication).attnums || (publication).renamed) ? n.name)) is true as is_alike,
           n.name <> o.name or n.facts -> 'rules' <> o.facts -> 'rules' as is_edited
      from jsonb_each(shape -> 'columns') as n (name, facts)
      left join jsonb_each((publication).shape -> 'columns') as o (name, facts)
        on o.facts -> 'number' = n.facts -> 'number'),
  unexplained as (select c.* from columns c where c.is_suspect and not (c.is_alike and c.is_edited))
  select coalesce(array_agg(c.name order by c.name), suspects) from unexplained c
   where not c.is_alike or not exists (
           select from unexplained earlier
            where earlier.number < c.number and earlier.version >= c.version
              and not exists (select from columns later where later.number > earlier.number and not later.is_suspect));
end;

-- Returns the columns that were added, dropped or renamed between the stored shape and this one.
create or replace function rowbell.shape_changed_columns(publication rowbell.published, shape jsonb) returns text[]
language sql immutable
return array(select c from jsonb_object_keys(((publication).shape -> 'columns') || (shape -> 'columns')) c
              where ((publication).shape -> 'columns' ? c) <> (shape -> 'columns' ? c));

-- Returns those of rowbell.shape_changed_columns that are not the former name of a column, which indexes keep.
create or replace function rowbell.shape_other_columns(publication rowbell.published, shape jsonb) returns text[]
language sql immutable
return array(select c from unnest(rowbell.shape_changed_columns(publication, shape)) c
              where not (publication).attnums ? c
                 or not jsonb_path_query_array(shape, '$.columns.*.number') @> ((publication).attnums -> c));
