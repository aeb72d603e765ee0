-- Finds the published tables that need a look (catch_up.sql), without examining the others. A table's stamp is a hash
-- of the versions of its rows in the catalog. The housekeeper remembers the stamps of the tables that were in order.

-- Returns the stamp of each publication. It changes with all that published_shape, published_has_moved and
-- published_lapse read, except the memberships and attributes of roles. For those, it also changes every ten minutes,
-- at a time of its own.
create or replace function rowbell.published_stamps() returns table (id int, stamp bigint)
language plpgsql stable set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  second constant bigint := date_part('epoch', now());
  common constant bigint := hashtextextended(concat_ws(' ',
    rowbell.cluster_id(), (select d.xmin from pg_database d where d.datname = current_database()),
    (select sum(e.xmin::text::bigint) from pg_enum e),
    (select sum(r.srrelid::bigint) from pg_subscription_rel r)), 0);
begin
  return query
  select p.id, hash_record_extended(row(
           p.id, p.xmin, (second + p.id) / 600, c.xmin, c.relnamespace::regnamespace::text,
           (select f.xmin from pg_proc f where f.oid = p.function_oid),
           -- Types below 16384 are built in, and keep their names.
           array(select concat(a.xmin, case when a.atttypid >= 16384 then a.atttypid::regtype end)
                   from pg_attribute a where a.attrelid = c.oid and a.attnum > 0),
           (select sum(g.xmin::text::bigint) from pg_trigger g where g.tgrelid = c.oid),
           case when p.former_names <> '{}' then array(select rowbell.published_heirs(p))::oid[] end,
           case when c.relhassubclass then array(
             select (select concat(k.oid, ' ', k.xmin, ' ',
                                   (select sum(g.xmin::text::bigint) from pg_trigger g where g.tgrelid = part))
                       from pg_class k where k.oid = part)
               from rowbell.table_tree(c.oid) as part) end), common)
    from rowbell.published p
    left join lateral (select k.oid, k.xmin, k.relnamespace, k.relhassubclass from pg_class k
                        where k.oid = p.relation_oid limit 1) c on true;
end $$;

-- Follows the tables whose stamps are not among `settled`, and returns `settled` for the next call. A table is settled
-- only by a look that finds nothing to do, so work that was skipped or has failed is tried again.
create or replace function rowbell.published_follow_changed(settled bigint[]) returns bigint[]
language plpgsql set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  ids     int[];
  stamps  bigint[];
  looked  int[];
  changed int[];
begin
  select array_agg(s.id), array_agg(s.stamp), array_agg(s.id) filter (where s.stamp not in (select unnest(settled)))
    into ids, stamps, looked from rowbell.published_stamps() s;
  if looked is null then
    return settled;
  end if;
  -- The stamps are older than this look, so a change in between gives another stamp next time.
  changed := array(select t.id from rowbell.published_tables() t
                    where t.id = any (looked)
                      and case when t.relation is null or rowbell.published_has_moved(t)
                                    or exists (select from rowbell.published_parts_changed(t)) then true
                               else t.shape is distinct from rowbell.published_shape(t) end);
  perform rowbell.published_follow_some(changed);
  changed := changed || rowbell.published_mend_some(looked);
  return array(select s.stamp from unnest(ids, stamps) as s (id, stamp) where s.id not in (select unnest(changed)));
end $$;
