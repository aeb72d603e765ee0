-- The work that follows an upgrade: one statement for each table that has the capture functions of an
-- earlier release, and then one that looks for tables that have changed. Each can be a transaction of its
-- own. No row if nothing is left.
-- Locks: none.
with outdated as materialized (
  select t.id from rowbell.published_tables() t
   where t.id = any (array(select p.id from rowbell.published p
                           except
                           select m.published_id from rowbell.capture_made m))
     and t.relation is not null)
select format('do $$ begin perform %s; end $$', w.call) as statement
  from (select o.id, format('rowbell.capture_renew(%s)', o.id) as call from outdated o
        union all
        select null, 'rowbell.published_follow()' where exists (select from outdated)) w
 order by w.id;
