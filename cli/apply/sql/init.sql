-- Proposes the tenant and the children of tables. It reads only the catalog, and needs no schema of ours.
-- Parameters:
--   @roots        NULL for all tables but those of frameworks
--   @scope        the tenant's column, or NULL
--   @search_path
-- Rows: one for each root, in their order. `proposal` is NULL in the list of all, and if the root is no such table.
-- There are none if no table has the column @scope. Locks: none.
with recursive
\ir init_links.sql
\ir init_tenant.sql
-- `by` is the column, or NULL if the foreign key has several. A column such as issue_id counts without a foreign key.
-- A table surely belongs to its parent if its name says so, or if it is a leaf without a scope of its own
-- that is deleted with that parent, or needs no other.
ties as materialized (
  select f.child, f.parent, l.attname as by, f.is_required,
         f.is_required and (lower(c.relname) ^@ rtrim(lower(p.relname), 's')
                            or f.child not in (select parent from foreign_keys)
                               and f.child not in (select oid from scopes)
                               and (f.cascades or count(*) filter (where f.is_required) over of_child = 1)) as is_sure,
         count(*) over (partition by least(f.child, f.parent), greatest(f.child, f.parent)) = 1 as is_only
    from foreign_keys f join tables c on c.oid = f.child join tables p on p.oid = f.parent
    left join links l on (l.child, l.attnum, l.parent) = (f.child, f.attnum, f.parent)
   where f.parent is distinct from (select parent from tenant)
  window of_child as (partition by f.child)
  union all
  select l.child, p.oid, l.attname, false, false, false
    from links l join tables p on rtrim(lower(p.relname), 's') = rtrim(l.stem, 's') and p.oid <> l.child
   where l.parent is null and l.atttypid = p.key_type and cardinality(p.conkey) = 1
     and p.oid is distinct from (select parent from tenant)),
joinable as materialized (
  select t.*, to_jsonb(c) as of_child, to_jsonb(p) || jsonb_build_object('scope', s.scope) as of_parent, s.scope,
         c.entry as child_entry, p.entry as parent_entry, p.relname ~* (select people from words) as is_person,
         c.key ~* 'token|secret|key|code|hash|^sid$' or c.relname ~* 'token|secret|session|password' as has_secret_key
    from ties t join tables c on c.oid = t.child join tables p on p.oid = t.parent left join scopes s on s.oid = p.oid
   where c.is_joinable and p.is_joinable and (t.by is not null or t.is_only)),
parents as materialized (
  select distinct on (j.child) j.child as oid, j.of_parent || jsonb_build_object('by', j.by) as parent,
         j.parent_entry || '.' || j.scope as scope, j.scope as scope_column
    from joinable j
   where j.is_required and j.scope is not null and j.child not in (select oid from scopes)
     and not (j.is_person and j.child in (select oid from choices))
   order by j.child, j.is_person, j.is_sure desc, j.by),
-- apply refuses a child that refers to the tenant only under other names than its parent does, until the file says
-- what these columns mean.
children as materialized (
  select j.parent as oid, string_agg(j.child_entry, ', ' order by j.child_entry) filter (where j.is_sure) as names,
         jsonb_agg(j.of_child || jsonb_build_object('by', j.by, 'is_sure', j.is_sure)
                   order by j.is_sure desc, j.child_entry) as list
    from (select distinct on (k.parent, k.child) k.parent, k.child, k.by, k.of_child, k.child_entry, k.has_secret_key,
                 k.is_sure and (o.names is null or coalesce(k.scope, p.scope_column) = any (o.names)) is not false
                   as is_sure
            from joinable k left join parents p on p.oid = k.parent
            left join (select child, array_agg(attname) as names from owners join tenant using (kind)
                        where owners.parent is not null group by child) o using (child)
           order by k.parent, k.child, k.is_sure desc, k.by) j
   where not j.has_secret_key and j.child <> all (coalesce(@roots::oid[], '{}')) group by j.parent)
select t.entry as table, coalesce(s.scope, p.scope, array_to_string(q.columns, '? ') || '?') as tenant,
       c.names as children,
       case when t.oid = any (@roots::oid[]) then to_jsonb(t) || jsonb_build_object(
         'scope', s.scope, 'parent', p.parent, 'choices', q.columns, 'children', c.list,
         'has_tenants', exists (select from tenant)) end as proposal
  from unnest(coalesce(@roots::oid[], array(select oid from tables order by entry collate "C")))
         with ordinality as r (oid, place)
  left join tables t using (oid) left join scopes s using (oid) left join parents p using (oid)
  left join choices q using (oid) left join children c using (oid)
 where @scope is null or exists (select from tenant)
 order by r.place;
