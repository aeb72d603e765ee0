-- Lists what dropping the schema would remove. Rows: action, object. Locks: ACCESS SHARE on some of our tables.
-- The action is "blocked by" for an object of the application that CASCADE would also drop, such as a view or a column.
-- It is "may break" for a function whose text names something of ours. PostgreSQL records no dependency for a text, and
-- the name may stand in a comment, so this blocks nothing. The first row is "blocked by" if any is.
with recursive ours (classid, objid) as (
  select d.classid, d.objid from pg_depend d
   where d.refclassid = 'pg_namespace'::regclass and d.refobjid = 'rowbell'::regnamespace
  union
  select d.classid, d.objid
    from ours o join pg_depend d on (d.refclassid, d.refobjid) = (o.classid, o.objid)
   where d.deptype in ('a', 'i')),
outside as (
  select d.classid, d.objid, d.objsubid
    from ours o join pg_depend d on (d.refclassid, d.refobjid) = (o.classid, o.objid)
   where (d.classid, d.objid) not in (select * from ours)),
names (name) as (
  select f.proname from pg_proc f where f.pronamespace = 'rowbell'::regnamespace
  union
  select c.relname from pg_class c where c.relnamespace = 'rowbell'::regnamespace),
-- The functions of computed members, which CASCADE drops with the type of their argument.
computing (oid) as (
  select f.oid from pg_proc f
   where f.proname ^@ 'rowbell_compute_' and f.proargtypes[0] = to_regtype('rowbell.compute_input')),
-- The settings that put our schema on the search_path of a function, or of sessions (function 0).
paths (function) as (
  select c.function
    from (select f.oid, f.proconfig from pg_proc f
          union all
          select 0, s.setconfig from pg_db_role_setting s left join pg_database d on d.oid = s.setdatabase
           where s.setdatabase = 0 or d.datname = current_database()) as c (function, settings),
         unnest(c.settings) setting
   where setting ~ '^search_path=.*\mrowbell\M'),
bodies as materialized (
  select f.oid, lower(translate(f.prosrc, '"', '') collate "C") as body
    from pg_proc f join pg_language l on l.oid = f.prolang
   where l.lanname not in ('c', 'internal') and f.pronamespace <> all ('{rowbell,pg_catalog}'::regnamespace[])
     and f.oid not in (table computing)),
mentions (function, name) as (
  select b.oid, m[1] from bodies b, regexp_matches(b.body, '\mrowbell\s*\.\s*(\w+)', 'g') m
  union all
  select b.oid, m[1] from bodies b, regexp_matches(b.body, '(?<!\.)\m(\w+)\s*\(', 'g') m
   where b.oid in (table paths) or 0 in (table paths) or b.body ~ 'search_path[^;]*\mrowbell\M')
select case when coalesce(g.oid, e.oid, c.oid) is not null then 'drop' else 'blocked by' end as action,
       coalesce('capture triggers on ' || g.tgrelid::regclass,
                pg_describe_object(o.classid, o.objid, o.objsubid)) as object
  from outside o
  left join pg_trigger g
    on o.classid = 'pg_trigger'::regclass and g.oid = o.objid and g.tgfoid::regproc::text like 'rowbell.capture\_%'
  left join pg_event_trigger e on o.classid = 'pg_event_trigger'::regclass and e.oid = o.objid
  left join computing c on o.classid = 'pg_proc'::regclass and c.oid = o.objid
union
select 'drop', format('schema rowbell (waiting events: %s, undelivered jobs: %s)',
                      (select count(*) from rowbell.events where fanned_out_at is null),
                      (select count(*) from rowbell.job_states))
union
select 'drop', 'subscription ' || s.name from rowbell.subscriptions s
union
-- An old schema has no table rowbell.timers.
select 'drop', 'all timers and schedules' where pg_relation_size(to_regclass('rowbell.timers')) > 0
union
select 'may break', pg_describe_object('pg_proc'::regclass, m.function, 0)
  from mentions m where m.name in (table names)
order by action, object;
