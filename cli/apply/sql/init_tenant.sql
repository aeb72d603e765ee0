-- A part of init.sql: the tenant. All scopes must be of one kind, so it is one for the whole database.
-- A kind is the table that columns refer to, or else their stem. A wrong scope shows changes to the wrong people, so
-- a kind is proposed only if its name and its links agree.
words (sure, likely, people) as (values (
  '(^|_)(tenant|organi[sz]ation|org|organi[sz]er|workspace)s?$',
  '(^|_)(account|company|companie|team|shop|store|site|merchant|seller|partner|owner)s?$',
  '(^|_)(user|member|membership|staff)s?$')),
-- A column tenant_id without a foreign key, as in a key of several columns, means what its namesakes refer to.
usual as materialized (
  select l.stem, mode() within group (order by l.parent) as parent from links l, words w
   where l.stem ~ w.sure or l.stem ~ w.likely and l.stem <> 'owner' or l.attname = @scope group by l.stem),
owners as materialized (
  select l.child, l.attname, l.stem, p.oid as parent, coalesce(p.entry, l.stem || '_') as kind,
         coalesce(lower(p.relname), l.stem) as word
    from links l left join usual u using (stem) left join tables p on p.oid = coalesce(l.parent, u.parent)
  union
  select p.oid, p.key, null, p.oid, p.entry, lower(p.relname)
    from tables p where cardinality(p.conkey) = 1 and p.oid in (select parent from links)),
kinds as materialized (
  select o.kind, o.parent, count(distinct o.child) as tables, count(*) filter (where o.attname = @scope) as chosen,
         o.word ~ w.sure as is_sure, o.word ~ w.likely as is_likely,
         bool_or(lower(t.relname) ~ w.people) as has_people
    from owners o join tables t on t.oid = o.child, words w
   group by o.kind, o.parent, o.word, w.sure, w.likely),
reach (kind, child) as (
  select o.kind, o.child from owners o join kinds k using (kind) where k.is_sure or k.is_likely and k.has_people
  union
  select r.kind, f.child from reach r join foreign_keys f on f.parent = r.child and f.is_required),
tenant as materialized (
  select k.kind, k.parent
    from kinds k left join (select kind, count(*) as tables from reach group by kind) r using (kind)
   where case when @scope is not null then k.chosen > 0
              else r.tables >= (select count(*) from tables) * case when k.is_sure then 0.33 else 0.5 end end
   order by k.chosen desc, r.tables desc, k.is_sure desc, k.kind limit 1),
-- Of two columns that lead to the tenant, as in a transfer, only the user knows the right one.
scopes as materialized (
  select o.child as oid, coalesce(min(o.attname) filter (where o.attname = @scope), min(o.attname)) as scope
    from owners o join tenant using (kind)
   group by o.child having count(distinct o.attname) = 1 or bool_or(o.attname = @scope)),
-- The columns to ask about: those with a tenant's name, and those that many tables have.
choices as materialized (
  select o.child as oid, (array_agg(o.attname order by k.is_sure desc, k.tables desc, o.attname))[1:4] as columns
    from owners o join kinds k using (kind)
   where case when exists (select from tenant) then o.kind = (select kind from tenant)
              else (k.is_sure or k.is_likely or k.tables > greatest(3, (select count(*) from tables) / 10))
                   and coalesce(o.stem, '') !~ '(^|_)(by|author|creator|parent|type|status|language|category)$' end
   group by o.child),
