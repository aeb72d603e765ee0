-- The tables to publish.
-- $1 text[] patterns, $2 text[] exclusions, $3 the search_path to use, $4 jsonb the options, which are checked.
-- Rows: oid and full name. Locks: none.
with path as materialized (
  select set_config('search_path', $3, true), rowbell.publish_check_json('rowbell.publish', $4::jsonb))
select t.relation::oid, (pg_identify_object('pg_class'::regclass, t.relation, 0)).identity
  from path
 cross join unnest(rowbell.tables_chosen($1::text[], case when path.set_config is not null then $2::text[] end))
         with ordinality as t (relation, n)
 order by t.n;
