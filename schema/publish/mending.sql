-- What a dispatcher does about a published table that lacks triggers. If the schema's owner also owns the table, it
-- makes them. Otherwise, or if the table's owner has switched them off, it raises an alert. It enables no trigger.

-- Raises the alert rowbell.capture.problem.
create or replace function rowbell.capture_alert(publication rowbell.published, problem text, reason text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.alert_record('rowbell.capture.problem', rowbell.published_subject(publication), jsonb_build_object(
    'table', rowbell.qualified_name(publication.relation_schema, publication.relation_name),
    'problem', problem, 'reason', reason));
end $$;

-- Raises an alert for each table that was written quietly, at most once a minute.
create or replace function rowbell.quiet_writes_alert() returns void
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  table_id int;
  writers  text;
begin
  for table_id in select distinct w.published_id from rowbell.rewrites w
                   where w.quiet_writer is not null and w.alerted_at is null loop
    continue when exists (select from rowbell.rewrites w
                           where w.published_id = table_id and w.alerted_at between now() - interval '1 min' and now());
    with told as (
      update rowbell.rewrites w set alerted_at = now()
       where w.published_id = table_id and w.quiet_writer is not null and w.alerted_at is null returning w.quiet_writer)
    select string_agg(distinct t.quiet_writer, ', ') into writers from told t;
    perform rowbell.capture_alert(p, 'quiet', format('%s wrote with rowbell.capture = off', writers))
       from rowbell.published p where p.id = table_id;
  end loop;
end $$;

-- Returns the table that has taken the place of a published one, and has none of its triggers.
create or replace function rowbell.published_heir(publication rowbell.published) returns regclass
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if publication.relation is not null and publication.former_names = '{}' then
    return null;
  end if;
  return (select min(h::oid) from rowbell.published_heirs(publication) h
           where h::oid <> (publication.shape ->> 'relation')::oid having count(*) = 1);
end $$;

-- Returns the partitions and children whose direct writes are not captured. The row trigger of late_partitions.sql
-- stands in for the statement triggers.
create or replace function rowbell.published_bare_parts(publication rowbell.published) returns oid[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(
    select v.key::oid from jsonb_each_text(rowbell.trigger_versions(publication.relation)) v
     where v.value = 'off' and v.key::oid <> publication.relation
       and not exists (select from pg_trigger g
                        where g.tgrelid = v.key::oid and g.tgname = concat('~rowbell_late_', publication.id)::name
                          and g.tgenabled in ('O', 'A') and position('0'::bytea in g.tgargs) <> 1));
end $$;

-- Returns why changes of a published table are missed. Both columns are NULL if none are, or if the table is gone.
create or replace function rowbell.published_lapse(publication rowbell.published, out problem text, out reason text)
language plpgsql stable set search_path = pg_catalog, pg_temp set plan_cache_mode = force_generic_plan as $$
declare
  tree constant oid[] := array(select rowbell.publish_relations(publication.relation));
begin
  if rowbell.published_heir(publication) is not null then
    select 'replaced', 'another table has taken its place, and is not captured' into problem, reason;
  elsif exists (select from pg_trigger g
                 where g.tgrelid = any (tree) and starts_with(g.tgname, '~rowbell') and g.tgenabled in ('D', 'R')) then
    select 'disabled', 'its triggers are disabled' into problem, reason;
  elsif (case when publication.relation is null then exists (select from rowbell.published_candidates(publication))
              else rowbell.trigger_versions(publication.relation) ->> publication.relation::oid::text = 'off' end) then
    select 'dropped', 'its triggers are missing' into problem, reason;
  elsif rowbell.is_replicated(tree) then
    select 'replicated', 'logical replication writes it, which makes no events' into problem, reason;
  elsif cardinality(tree) > 1 and rowbell.published_bare_parts(publication) <> '{}' then
    select 'child', 'a partition or child has no triggers' into problem, reason;
  end if;
end $$;

-- True if a table got its name after it was made, as the copy of an online migration does. A rename changes the table's
-- row type, but not its system columns.
create or replace function rowbell.table_was_renamed(relation oid) returns boolean
language sql stable
return (select concat(t.xmin, '.', t.cmin) <> concat(a.xmin, '.', a.cmin)
          from pg_class c join pg_type t on t.oid = c.reltype join pg_attribute a on a.attrelid = c.oid
         where c.oid = relation and a.attnum = -1);

-- Publishes a table again as follow_ddl would, or its heir in its place. The heir gets the options as they were given,
-- so a column that it still lacks counts as lost. Writers wait for the lock only if their changes are being missed.
create or replace function rowbell.published_mend(publication rowbell.published, heir regclass, is_urgent boolean)
returns void
language plpgsql set search_path = pg_catalog, pg_temp set lock_timeout = '1ms'
set client_min_messages = error as $$
declare
  former  constant regclass := publication.relation;
  bare    constant oid[] := rowbell.published_bare_parts(publication);
  options jsonb;
  ddl     text;
begin
  perform set_config('rowbell.following', 'on', true), set_config('synchronous_commit', 'local', true);
  perform set_config('lock_timeout', '50ms', true) where is_urgent;
  publication.relation := coalesce(former, heir);
  options := rowbell.followed_options(publication);
  if heir is not null then
    perform rowbell.lock_gently(array(select rowbell.publish_relations(former)), 'access exclusive');
    for ddl in select format('drop trigger %I on %s', g.tgname, g.tgrelid::regclass)
                 from rowbell.publish_relations(former) r join pg_trigger g on g.tgrelid = r
                where starts_with(g.tgname, '~rowbell') and g.tgparentid = 0 loop
      execute ddl;
    end loop;
    update rowbell.published p
       set (relation_schema, relation_name) = (
             select n.nspname, c.relname from pg_class c join pg_namespace n on n.oid = c.relnamespace
              where c.oid = heir),
           relation_oid = null, former_names = '{}'
     where p.id = publication.id;
  end if;
  perform rowbell.publish_exactly(coalesce(heir, former), options);
  perform rowbell.published_catch_up(t, missed => true) from rowbell.published_tables() t
    where t.id = publication.id and heir is null
      and exists (select from unnest(bare) b where rowbell.may_have_had_rows(b));
  perform set_config('rowbell.following', '', true);
end $$;

-- Mends those of these publications that need it and allow it, and raises an alert for each new lapse. Returns the ids
-- to look at again. Their tables stay locked until the commit, so it begins none after 50 ms.
create or replace function rowbell.published_mend_some(ids int[]) returns int[]
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  publication rowbell.published;
  found_lapse record;
  heir        regclass;
  until       timestamptz;
  again       int[] := '{}'::int[];
begin
  for publication in select * from rowbell.published_tables() t where t.id = any (ids) loop
    found_lapse := rowbell.published_lapse(publication);
    heir := case when found_lapse.problem = 'replaced' then rowbell.published_heir(publication) end;
    if (select bool_and(rowbell.owns(current_user, r))
          from rowbell.publish_relations(coalesce(heir, publication.relation)) r)
       and (case when heir is not null
                   then publication.shape ->> 'owner' = (select pg_get_userbyid(c.relowner) from pg_class c
                                                          where c.oid = heir)
                        -- Otherwise the renamed table may live on, beside an unrelated one.
                        and (publication.relation is null or rowbell.table_was_renamed(heir))
                 when found_lapse.problem <> 'child' then false
                 -- An upgrade has yet to renew it (capture_renew.sql).
                 when not exists (select from rowbell.capture_made m where m.published_id = publication.id) then false
                 else exists (select from rowbell.publish_triggers(
                                publication.id, publication.relation,
                                rowbell.capture_mode(publication.capture, publication.include), publication.lastval) t
                               where not t.is_there) end) then
      again := again || publication.id;
      -- A restore makes its triggers last, and would fail if they were there already.
      if (clock_timestamp() < until) is not false
         and (not rowbell.restore_may_run() or publication.relation is not null and heir is not null) then
        begin
          perform rowbell.published_mend(publication, heir, is_urgent => found_lapse.problem is not null);
          until := coalesce(until, clock_timestamp() + interval '50 ms');
          found_lapse.reason := case when heir is not null then 'another table took its place, and is now captured' end;
        exception when others then
          raise debug 'rowbell: table % is not mended: %', publication.name, sqlerrm;   -- doctor names it
        end;
      end if;
    end if;
    update rowbell.capture_made m set lapse = found_lapse.reason
     where m.ctid = (select k.ctid from rowbell.capture_made k
                      where k.published_id = publication.id and k.lapse is distinct from found_lapse.reason
                        for no key update skip locked);
    if found and found_lapse.reason is not null then
      perform rowbell.capture_alert(publication, found_lapse.problem, found_lapse.reason);
    end if;
  end loop;
  return again;
end $$;
