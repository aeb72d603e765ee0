-- The work that follows a migration. Each statement can be a transaction of its own:
--   * one for each sequence of lastval() that is damaged, or does not suit this version of PostgreSQL;
--   * one for each table that has the capture functions of an earlier release;
--   * then one that looks for tables that have changed;
--   * last, one for each object type that needs more of its tables, or another function. It runs as the type's owner. A
--     function that would need more rights of the dispatchers is left to apply, which grants them.
-- Rows: the statement, and whether it is about tables. No row if nothing is left.
-- Locks: none.
with outdated as materialized (
  select t.id from rowbell.published_tables() t
   where t.id = any (array(select p.id from rowbell.published p
                           except
                           select m.published_id from rowbell.capture_made m))
     and t.relation is not null)
select 'do ' || quote_literal(format('begin perform %s; end', w.call)) as statement, w.of_tables
  from (select null::int as id, false as of_tables, format('rowbell.lastval_mend(%L, %L)', h.holder, h.damaged) as call
          from rowbell.lastval_holders() h where h.damaged or h.logged = rowbell.lastval_may_be_unlogged()
        union all
        select o.id, true, format('rowbell.capture_renew(%s)', o.id) from outdated o
        union all
        select null, true, 'rowbell.published_follow()' where exists (select from outdated)
        union all
        select null, true, format(
                 'set_config(''role'', %L, true); perform rowbell.set_type_source(%L, %L); exception when others then '
                 'raise warning ''rowbell: type %% needs rowbell apply: %%'', %2$L, sqlerrm', h.owner, h.name, o.source)
          from rowbell.object_types o cross join rowbell.object_head(o) h
         where case when o.source ? 'of' or not exists (select from outdated) then false
                    when o.settings ? 'computed' and rowbell.compute_is_outdated(o)
                      then rowbell.dispatchers_denied(array(select (rowbell.published_named(t)).relation
                                                              from unnest(rowbell.object_tables(o)) as t)) is null
                    else exists (select from rowbell.object_unmet_needs(o)) end) w
 order by w.of_tables, w.id, w.call ^@ 'set_config';
