-- Reads *whole rows*: the nodes of a tree that have `whole` (join_read.sql). All their values become one digest within
-- the query, so none leaves it, and no limit of size applies.

-- True if a tree has whole rows.
create or replace function rowbell.has_whole_rows(settings jsonb) returns boolean
language sql immutable
return coalesce(settings @? '$.joined[*].whole', false);

-- Returns the names of the tables whose whole rows a tree has.
create or replace function rowbell.whole_tables(settings jsonb) returns text[]
language sql immutable
return array(select distinct jsonb_path_query(settings, '$.joined[*] ? (@.whole == true).name') #>> '{}');

-- Returns the nodes that match a filter such as `@.whole == true`, with all the nodes above them.
create or replace function rowbell.join_nodes_toward(settings jsonb, filter text) returns int[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    with recursive above (id) as (
      select jsonb_path_query(settings, format('$.joined[*] ? (%s).id', filter)::jsonpath)::int
      union
      select n.parent from above a join rowbell.join_nodes(settings) n on n.id = a.id)
    select a.id from above a);
end $$;

-- Writes the SHA-256 of the whole rows at and below a node, whose row has the alias "rowbell$r". The tables must be
-- open. As in join_object_sql, rows of other tenants do not count.
--
-- The text of a row has no names, and loses the NULLs at its end. So a renamed column changes no digest, and neither
-- does a new one that is NULL.
create or replace function rowbell.whole_digest_sql(reading rowbell.reading, sources rowbell.published[], node int)
returns text
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  wanted constant int[] := rowbell.join_nodes_toward(reading.tree, '@.whole == true');
  bytes  text := $sql$''$sql$;
  child  record;
  source rowbell.published := sources[node];
begin
  if reading.tree -> 'joined' -> (node - 1) ? 'whole' then
    perform rowbell.table_admit_columns(reading.owner, source, null);
    bytes := format($sql$convert_to(rtrim(concat(row(%s)), ',)'), %L)$sql$, rowbell.join_list_sql(
      '"rowbell$r".{name}', array_remove(rowbell.table_columns(source.relation), null)::text[]), getdatabaseencoding());
  end if;
  for child in select * from rowbell.join_nodes(reading.tree) n where n.parent = node and n.id = any (wanted) loop
    source := sources[child.id];
    bytes := bytes || rowbell.fill($sql$ || (select sha256(coalesce(string_agg(o.digest, '' order by o.digest), ''))
        from (select {links}) as "rowbell$p" cross join lateral (
          select {digest} from {table} as "rowbell$r" where {matches} and {alive}{tenant} offset 0) as o (digest))$sql$,
      'links', rowbell.join_links_given_sql(sources[node], child.ours, false),
      'digest', rowbell.whole_digest_sql(reading, sources, child.id),
      'table', source.relation::text,
      'matches', rowbell.join_match_sql(rowbell.columns_to_read(source, child.theirs), '"rowbell$p"', child.ours,
                                        child.type),
      'alive', rowbell.row_alive_sql(source, rowbell.columns_to_read(source, child.theirs)),
      'tenant', case when source.scope is not null then format(
        $sql$ and (%s <> coalesce(split_part("rowbell$d".scope, chr(31), 1), '')) is not true$sql$,
        rowbell.row_scope_sql(source)) end);
  end loop;
  return format('sha256(%s)', bytes);
end $$;
