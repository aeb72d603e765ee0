-- Gives an index its joins, and rebuilds it when a joined table changes.

-- Returns a tree whose nodes name their tenant's column, or else the one that they had in the tree `was`. So a rename
-- cannot open a table to all tenants.
create or replace function rowbell.join_narrowed(tree jsonb, was jsonb) returns jsonb
language sql stable
return (select jsonb_agg(n.node - 'narrowed' || jsonb_strip_nulls(jsonb_build_object('narrowed', case
                 when n.id > 1 and p.scope is null and p.shared is not true
                 then coalesce(rowbell.narrowing_column(p, tree -> 0 ->> 'name'), jsonb_path_query_first(
                   was, '$[*] ? (@.name == $name).narrowed', n.node) #>> '{}') end)) order by n.id)
          from jsonb_array_elements(tree) with ordinality as n (node, id)
         cross join rowbell.published_named(n.node ->> 'name') p);

-- Does that for a stored index.
create or replace function rowbell.join_note_narrowed(subscription int) returns void
language sql
begin atomic
  update rowbell.subscriptions s set settings = jsonb_set(s.settings, '{joined}', tree)
    from rowbell.subscriptions k, rowbell.join_narrowed(k.settings -> 'joined', k.settings -> 'joined') as tree
   where k.id = subscription and s.id = subscription and tree <> k.settings -> 'joined';
end;

-- Completes a subscription that is about to be stored, and returns it. `was` is its row until now, or NULL. If `anew`
-- is true, the foreign keys are read again. It sets:
--   settings.joined     the tree
--   settings.unindexed  the tables whose events can have jobs, but whose rows are not documents: the joined tables,
--                       and the tables of earlier settings
-- An index with joins does not coalesce, because each event of a row can name another parent.
create or replace function rowbell.join_declare(
  called text, was rowbell.subscriptions, target rowbell.subscriptions, anew boolean)
returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  roots     rowbell.published[];
  tree      jsonb;
  unindexed text[];
begin
  if target.settings ? 'join' and not anew then
    target.settings := target.settings || jsonb_build_object('joined', was.settings -> 'joined');
  elsif target.settings ? 'join' then
    roots := array(select p from rowbell.published_tables() p
                    where p.tenant is null and cardinality(p.key) > 0 and rowbell.index_covers(target.types, p.name)
                    limit 2);
    if cardinality(roots) <> 1 then
      raise exception 'rowbell.%: with joins, the types must match exactly one published table', called
        using errcode = 'invalid_parameter_value',
              hint = 'Name only the table whose rows are the documents, as in films.*.';
    end if;
    tree := rowbell.join_tree(called, roots[1], rowbell.call_texts(target.settings, 'join'), '{}');
    tree := rowbell.join_narrowed(tree, was.settings -> 'joined');
    -- A tree of 0.4.0 lacks `child`, which no index reads. It is kept, because another tree would cause a rebuild.
    if was.settings -> 'joined' = (select jsonb_agg(n - 'child') from jsonb_array_elements(tree) as n) then
      tree := was.settings -> 'joined';
    end if;
    target.settings := target.settings || jsonb_build_object('joined', tree);
    perform rowbell.join_warn(called, roots[1], target.settings);
  end if;
  target."coalesce" := target."coalesce" and not target.settings ? 'join';
  unindexed := array(
    select t.name from (select n.name from rowbell.join_nodes(target.settings) n
                        union select unnest(rowbell.call_texts(was.settings, 'unindexed'))
                        union select p.name from rowbell.index_tables(was.id) p) t
     where not rowbell.index_covers(target.types, t.name) order by 1);
  if unindexed <> '{}' or target.settings ? 'join' then
    target.settings := target.settings || jsonb_build_object('unindexed', unindexed);
  end if;
  return target;
end $$;

-- Returns the indexes that join a table, except the indexes whose root is that table.
create or replace function rowbell.join_indexes(table_name text) returns setof rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query select s.* from rowbell.subscriptions s
                where s.kind = 'index'
                  and s.settings -> 'joined' @> jsonb_build_array(jsonb_build_object('name', table_name))
                  and rowbell.join_root(s.settings) <> table_name;
end $$;

-- Rebuilds the indexes that join a table whose publication has changed. If `columns` is given, it rebuilds only the
-- indexes that read one of these columns.
create or replace function rowbell.join_follow_table(publication rowbell.published, columns text[] default null)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  subscription rowbell.subscriptions;
begin
  for subscription in
      select i.* from rowbell.join_indexes(publication.name) i
       where join_follow_table.columns is null or exists (
               select from rowbell.join_nodes(i.settings) n
                where n.name = publication.name and (n.columns || n.theirs) && join_follow_table.columns
                   or i.settings -> 'joined' -> (n.parent - 1) ->> 'name' = publication.name
                      and n.ours && join_follow_table.columns) loop
    perform rowbell.join_note_narrowed(subscription.id), rowbell.join_routes(subscription);
    perform rowbell.queue_walk(subscription, t.name) from rowbell.index_tables(subscription.id) t
      where t.name = rowbell.join_root(subscription.settings);
  end loop;
end $$;
