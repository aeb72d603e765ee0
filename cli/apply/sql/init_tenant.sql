-- A part of init.sql: the tenant. All scopes must be of one kind, so it is one for the whole database.
-- A kind is the table that columns refer to, or else their name. A wrong scope shows changes to the wrong people, so
-- a kind is proposed only if its name and its links agree.
words (sure, likely, people) as (values (
  '(tenant|organi[sz]ation|org|organi[sz]er|workspace)s?$',
  '(account|company|companie|team|shop|store|site|merchant|seller|partner|owner)s?$',
  'user|member')),
-- A column tenant_id without a foreign key of its own, as in a key of several, means what its namesakes refer to.
usual as materialized (
  select l.attname, mode() within group (order by l.parent) as parent from links l, words w
   where l.stem ~ ('^' || w.sure) or l.stem ~ ('^' || w.likely) and l.stem <> 'owner' or l.attname = @scope
   group by l.attname),
-- `word` is what the kind is called. A table's name may have a prefix, unlike a column's: see azure_tenant_id.
owners as materialized (
  select l.child, l.attname, l.stem, l.is_required, p.oid as parent,
         coalesce(p.entry, l.attname || case when l.refers then ' refers' else ' alone' end) as kind,
         coalesce(substring(lower(p.relname), '[^_]*$'), l.stem) as word
    from links l left join usual u using (attname)
    left join tables p on p.oid = case when l.refers then l.parent else u.parent end
  union
  select p.oid, p.key, null, false, p.oid, p.entry, substring(lower(p.relname), '[^_]*$')
    from tables p where cardinality(p.conkey) = 1 and p.oid in (select parent from links)),
kinds as materialized (
  select o.kind, o.parent, count(distinct o.child) as tables, count(*) filter (where o.attname = @scope) as chosen,
         o.word, o.word ~ ('^' || w.sure) as is_sure, o.word ~ ('^' || w.likely) as is_likely,
         mode() within group (order by o.stem) filter (where o.is_required) as stem
    from owners o, words w group by o.kind, o.parent, o.word, w.sure, w.likely),
-- The columns that say whose a row is. Others, such as current_team_id or shared_with_org_id, only mention a tenant.
belongings as materialized (
  select o.kind, o.child, o.attname, o.is_required from owners o join kinds k using (kind)
   where o.attname = @scope or o.stem is null or k.word ^@ o.stem or o.stem = k.stem and o.stem !~ '_'),
reach (kind, child) as (
  select b.kind, b.child from belongings b join kinds k using (kind) where b.is_required and (k.is_sure or k.is_likely)
  union
  select r.kind, f.child from reach r join foreign_keys f on f.parent = r.child and f.is_required),
-- In one company's records of its customers, no user belongs to an organization.
peopled as materialized (
  select r.kind from (select kind, child from reach union select kind, child from belongings) r
    join tables t on t.oid = r.child, words w where t.relname ~* w.people),
tenant as materialized (
  select k.kind, k.parent
    from kinds k left join (select kind, count(*) as tables from reach group by kind) r using (kind)
   where case when @scope is not null then k.chosen > 0
              else r.tables >= greatest(2, (select count(*) - 1 from tables) / case when k.is_sure then 3.0 else 2 end)
                   and (k.kind in (select kind from peopled) or k.word ^@ 'tenant'
                        or k.is_sure and not exists (select from tables t, words w where t.relname ~* w.people)) end
   order by k.chosen desc, r.tables desc, k.is_sure desc, k.kind limit 1),
scopes as materialized (
  select b.child as oid, coalesce(min(b.attname) filter (where b.attname = @scope), min(b.attname)) as scope
    from belongings b join tenant using (kind)
   group by b.child having count(distinct b.attname) = 1 or bool_or(b.attname = @scope)),
-- The columns to ask about: those with a tenant's name, and without a tenant also those that many tables have.
choices as materialized (
  select o.child as oid, (array_agg(o.attname order by k.is_sure desc, k.tables desc, o.attname))[1:4] as columns
    from owners o join kinds k using (kind)
   where case when exists (select from tenant) then o.kind = (select kind from tenant) or k.is_sure
              else (k.is_sure or k.is_likely or k.tables > greatest(3, (select count(*) from tables) / 10))
                   and coalesce(o.stem, '') !~ '(^|_)(by|author|creator|parent|type|status|language|category)$' end
   group by o.child),
