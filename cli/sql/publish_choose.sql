-- The tables to publish.
-- Parameters:
--   @patterns
--   @exclusions
--   @search_path
--   @options      they are checked
-- Rows: oid and full name. Locks: none.
with path as materialized (
  select set_config('search_path', @search_path, true), rowbell.publish_check_json('rowbell.publish', @options::jsonb))
select t.relation::oid, (pg_identify_object('pg_class'::regclass, t.relation, 0)).identity
  from path
 cross join unnest(rowbell.tables_chosen(@patterns::text[],
                                         case when path.set_config is not null then @exclusions::text[] end))
         with ordinality as t (relation, n)
 order by t.n;
