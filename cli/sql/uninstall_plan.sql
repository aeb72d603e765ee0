-- Lists what dropping the schema would remove. Rows: action, object. Locks: ACCESS SHARE on some of our tables.
-- The action is "blocked by" for an object of the application that CASCADE would also drop, such as a view or a column.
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
   where (d.classid, d.objid) not in (select * from ours))
select case when g.oid is not null or e.oid is not null then 'drop' else 'blocked by' end as action,
       coalesce('capture triggers on ' || g.tgrelid::regclass,
                pg_describe_object(o.classid, o.objid, o.objsubid)) as object
  from outside o
  left join pg_trigger g
    on o.classid = 'pg_trigger'::regclass and g.oid = o.objid and g.tgfoid::regproc::text like 'rowbell.capture\_%'
  left join pg_event_trigger e on o.classid = 'pg_event_trigger'::regclass and e.oid = o.objid
union
select 'drop', format('schema rowbell (waiting events: %s, undelivered jobs: %s)',
                      (select count(*) from rowbell.events where fanned_out_at is null),
                      (select count(*) from rowbell.job_states))
union
select 'drop', 'subscription ' || s.name from rowbell.subscriptions s
union
-- An old schema has no table rowbell.timers.
select 'drop', 'all timers and schedules' where pg_relation_size(to_regclass('rowbell.timers')) > 0
order by action, object;
