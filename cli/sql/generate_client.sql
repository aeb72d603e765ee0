-- The input of `rowbell generate client`. Rows: one for each published table that still exists, by name: its name on
-- the wire, its key's columns (empty: no key), and the tables that its object types join, at any depth. The way to a
-- parent's scope is no join (schema/objects/object_types.sql). Locks: none. Index: none, the tables are small.
with published as (
  select distinct on (p.name collate "C") p.name, p.key
    from rowbell.published_tables() p
   where p.relation is not null
   order by p.name collate "C", p.id desc
), joined as (
  select o.source ->> 'from' as root, array_agg(distinct n.name collate "C" order by n.name collate "C") as tables
    from rowbell.object_types o, jsonb_to_recordset(o.settings -> 'joined') as n (id int, name text)
   where n.id > coalesce((o.settings ->> 'scope_node')::int, 1) and n.name in (select p.name from published p)
   group by 1
)
select p.name as "table", to_json(p.key) as key, to_json(coalesce(j.tables, '{}')) as joins
  from published p left join joined j on j.root = p.name
 order by p.name collate "C";
