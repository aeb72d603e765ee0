-- The triggers that a published table needs, and how its owner gets the right to create them.

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns every table whose statements must be captured: the published table, its partitions and its children.
-- The chunks of a hypertable are not among them.
create or replace function rowbell.publish_relations(root oid) returns setof oid
language sql stable
begin atomic
  with recursive tree as (
    select root as relation
    union select i.inhrelid from pg_inherits i join tree t on i.inhparent = t.relation where not i.inhdetachpending)
  select t.relation from tree t   -- a join would read all of pg_class
   where (select c.relkind in ('r', 'p') and c.relpersistence <> 't'
                 and (c.oid = root or c.relnamespace::regnamespace::text <> :CHUNK_SCHEMA)
            from pg_class c where c.oid = t.relation);
end;

-- Returns the tables whose rows Citus keeps in shards, and those shards. Statements on them pass our triggers by.
create or replace function rowbell.citus_tables(relations oid[]) returns setof regclass
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  catalog constant regclass := to_regclass('pg_catalog.pg_dist_partition');
begin
  if catalog is not null then
    return query execute format('select r::regclass from unnest($1) as r '
                                'where r in (select logicalrelid from %s) or relation_is_a_known_shard(r)', catalog)
      using relations;
  end if;
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the `chunk_schema` of a hypertable, whether it `is_compressed`, and the `version` of TimescaleDB. Returns
-- NULL for any other table.
create or replace function rowbell.hypertable_of(relation oid) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  version constant text := (select e.extversion from pg_extension e where e.extname = 'timescaledb');
  facts   jsonb;
begin
  if version is not null then   -- else anybody may own these schemas
    execute format($sql$
      select jsonb_build_object('chunk_schema', h.associated_schema_name, 'is_compressed', v.compression_enabled)
        from %s h join %s v on (v.hypertable_schema, v.hypertable_name) = (h.schema_name, h.table_name)
       where array[h.schema_name, h.table_name]::text[] = $1$sql$,
      to_regclass('_timescaledb_catalog.hypertable'), to_regclass('timescaledb_information.hypertables'))
      into facts using (pg_identify_object_as_address('pg_class'::regclass, relation, 0)).object_names;
  end if;
  return facts || jsonb_build_object('version', version);
end $$;

-- Returns a text for each table of a tree, which changes when its capture triggers are switched or made again. It is
-- `off` while one of them is missing or disabled.
create or replace function rowbell.trigger_versions(root oid) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
begin
  return (select jsonb_object_agg(r, (
                   select case count(*) when 4 then concat(sum(g.xmin::text::bigint), min(g.tgenabled::text),
                                                           max(g.tgenabled::text)) else 'off' end
                     from pg_trigger g
                    where g.tgrelid = r and g.tgenabled in ('O', 'A')
                      and g.tgname in ('~rowbell_insert', '~rowbell_update', '~rowbell_delete', '~rowbell_truncate')))
            from rowbell.publish_relations(root) as r);
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the argument `capture` of publish_triggers: collection, rows, or values for rows with included columns.
create or replace function rowbell.capture_mode(capture text, include name[]) returns text
language sql immutable
return case when capture = 'rows' and cardinality(include) > 0 then 'values' else capture end;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Lists the capture triggers that a table, its partitions and its children need, and whether each exists in the right
-- form. A disabled trigger counts as missing, except while DDL is followed: following must not undo DISABLE TRIGGER.
-- The last rows have no name. They make the triggers fire also with session_replication_role = replica, which CREATE
-- TRIGGER cannot ask for. TimescaleDB refuses that, and so does PostgreSQL for the partition of another owner.
--
-- If a trigger names a transition table, PostgreSQL stores every changed row, and fails for rows of foreign tables. So
-- tables that are captured as a collection or have a foreign descendant (`blind`) use no transition tables: the
-- TRUNCATE function reports each statement as a change of the whole collection.
create or replace function rowbell.publish_triggers(published_id int, root oid, capture text, lastval boolean)
returns table (target regclass, name name, is_there boolean, ddl text)
language plpgsql stable set search_path = pg_catalog, pg_temp
set plan_cache_mode = force_generic_plan set jit = off as $$
declare
  partitioned constant boolean := rowbell.is_partitioned(root);
  tag         constant bigint := rowbell.version_tag(published_id, 'update');
  owner       constant oid := (select c.relowner from pg_class c
                                where c.oid = root and rowbell.hypertable_of(root) is null);
begin
  return query
  with recursive over_foreign as (
    select i.inhparent as oid from pg_inherits i join pg_foreign_table f on f.ftrelid = i.inhrelid
    union select i.inhparent from over_foreign o join pg_inherits i on i.inhrelid = o.oid),
  targets as (
    select r as oid,
           exists (select from pg_inherits i
                    where i.inhparent = r and (select c.relnamespace::regnamespace::text <> :CHUNK_SCHEMA
                                                 from pg_class c where c.oid = i.inhrelid)) as has_children,
           capture = 'collection' or r in (select o.oid from over_foreign o) as blind
      from rowbell.publish_relations(root) as r),
  wanted (target, name, is_row, is_there, ddl) as (
  select t.oid::regclass, w.name, w.type & 1 = 1,
         exists (select from pg_trigger g
                  where g.tgrelid = t.oid and g.tgname = w.name
                    and (g.tgenabled in ('O', 'A') or rowbell.is_following())
                    and g.tgfoid = to_regprocedure(format('rowbell.%I()', w.function)) and g.tgtype = w.type
                    and (g.tgoldtable is not null) = w.has_old and (g.tgnewtable is not null) = w.has_new
                    and (g.tgqual is not null) = (w.condition is not null)
                    and g.tgargs = coalesce(convert_to(w.argument::text, 'UTF8') || decode('00', 'hex'), '')
                 offset 0),   -- or the planner may hash all of pg_trigger, once for each table
         format('create or replace trigger %I %s on %s %s for each %s%s execute function rowbell.%I(%s)',
                w.name, w.event, t.oid::regclass,
                nullif(concat(case when w.has_old or w.has_new then 'referencing' end,
                              case when w.has_old then ' old table as "rowbell$old"' end,
                              case when w.has_new then ' new table as "rowbell$new"' end), ''),
                case when w.type & 1 = 1 then 'row' else 'statement' end,
                ' when (' || w.condition || ')', w.function, w.argument)
    from targets t
   -- The names sort last, because an AFTER trigger of the application may change the row again. ~rowbell saves
   -- lastval() and the capture trigger restores it. The numbers are values of pg_trigger.tgtype.
   cross join lateral (
          select v.name::name, v.event,
                 format('capture_%s_%s', published_id,
                        case when t.blind and v.op <> 'lastval' then 'truncate' else v.op end) as function,
                 null::bigint as argument,
                 v.type, v.has_old and not t.blind as has_old, v.has_new and not t.blind as has_new,
                 case when capture = 'values' and not t.blind
                      then 'rowbell.version_mark(' || quote_literal(rowbell.version_tag(published_id, v.op)) || ')'
                 end as condition   -- an unquoted number would be cast in each statement
            from (values ('~rowbell', 'after insert or update or delete or truncate',
                          'lastval', 60, false, false, false),
                         ('~rowbell_insert', 'after insert', 'insert', 4, false, true, false),
                         ('~rowbell_delete', 'after delete', 'delete', 8, true, false, false),
                         ('~rowbell_update', 'after update', 'update', 16, true, true, false),
                         ('~rowbell_truncate', 'after truncate', 'truncate', 32, false, false, false),
                         ('~rowbell_truncate_tree', 'before truncate', 'truncate', 34, false, false, true))
              as v(name, event, op, type, has_old, has_new, only_parents)
           where (v.op <> 'lastval' or lastval is not false) and (t.has_children or not v.only_parents)
          union all
          -- The triggers of open_statements.sql, moved_rows.sql and late_partitions.sql. Dropping one would stop
          -- readers, so one that is no longer needed gets a false condition. PostgreSQL copies the row triggers to each
          -- partition. The id keeps their names apart from those of an attached table's own triggers.
          select v.name::name, v.event, v.function, v.argument, v.type, v.has_rows and n.needed,
                 v.has_rows and n.needed, coalesce(v.condition, case when not n.needed then 'false' end)
            from (values ('~rowbell_begin', 'before insert or update or delete',
                          format('capture_%s_begin', published_id), null, 30, false, null,
                          capture = 'values' or partitioned),
                         ('~rowbell_moves', 'after update', 'capture_moves', tag, 16, true, null,
                          partitioned and rowbell.is_partitioned(t.oid)),
                         (concat('~rowbell_moves_', published_id), 'after delete', 'capture_moves', tag, 9, false,
                          format('rowbell.row_may_move(%1$L) and rowbell.row_left(%1$L, old.tableoid)', tag),
                          partitioned and t.oid = root)
                  union all
                  select concat(l.name, published_id), l.event, 'capture_late', case when t.blind then 0 else tag end,
                         l.type, false,
                         case when not t.blind then format(
                           '(current_setting(''rowbell.marks'', true) ~ '';(%s|%s):'') is not true '
                           'and not rowbell.lastval_share(rowbell.lastval_kept())', tag, l.other) end,
                         partitioned and t.oid = root
                    from (values ('~rowbell_late_', 'after insert', 5, tag - 1),
                                 ('~rowbell_late_change_', 'after update or delete', 25, tag + 1))
                      as l (name, event, type, other))
              as v(name, event, function, argument, type, has_rows, condition, applies)
           cross join lateral (select v.applies and not t.blind as needed) n
           where n.needed or exists (select from pg_trigger g
                                      where g.tgrelid = t.oid and g.tgname = v.name::name and g.tgparentid = 0)) w)
  select w.target, w.name, w.is_there, w.ddl from wanted w
  union all
  select w.target, null, false,
         format('alter table %s%s %s', case when not w.is_row then 'only ' end, w.target,
                string_agg(format('enable always trigger %I', w.name), ', '))
    from wanted w
   where (not w.is_there
          or (select g.tgenabled = 'O' from pg_trigger g where g.tgrelid = w.target and g.tgname = w.name))
     and (select bool_and((select pg_has_role(owner, c.relowner, 'usage') from pg_class c where c.oid = r))
            from unnest(case when w.is_row then array(select t.oid from targets t) else array[w.target::oid] end) as r)
   group by w.target, w.is_row;
end $$;

-- True if the role owns the table, is a member of its owner, or is a superuser. The snapshot may predate a change of
-- owner. The second test reads the current catalog: only an owner has the grant option, or a role that got it from an
-- owner.
create or replace function rowbell.owns(caller name, relation oid) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  role constant oid := to_regrole(quote_ident(caller));
begin
  return coalesce((select pg_has_role(role, c.relowner, 'usage')
                          and has_table_privilege(role, c.oid, 'trigger with grant option')
                     from pg_class c where c.oid = relation), false);
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Grants EXECUTE on a table's capture functions to the caller, or revokes it if `lend` is false. Creating a trigger
-- needs this right; firing it does not. So the caller has it while publish makes the triggers. The owner of the
-- functions and the roles of capture_copiers always have it. The end of the loan also notes the new triggers, so that
-- nobody takes them for triggers that were switched off and on (publish/shapes.sql).
create or replace function rowbell.publish_lend_as(
  published_id int, lend boolean, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.publish');
begin
  if not rowbell.acts_as(caller, current_user)
     and exists (select from rowbell.published p cross join rowbell.published_candidates(p) c
                  where p.id = published_id and rowbell.owns(caller, c.relation))
     and (lend or not exists (select from rowbell.published_tables() p
                               where p.id = published_id and caller = any (rowbell.capture_copiers(p)))) then
    execute format(case when lend then 'grant execute on function %s to %I'
                        else 'revoke execute on function %s from %I' end,
                   rowbell.capture_functions(published_id), caller);
  end if;
  update rowbell.published o set shape = o.shape || jsonb_build_object('triggers', rowbell.trigger_versions(p.relation))
    from rowbell.published_tables() p
   where not lend and o.id = published_id and p.id = published_id and rowbell.owns(caller, p.relation);
end $$;
