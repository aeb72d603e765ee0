-- Refuses scopes of two kinds. All scopes share one namespace. If orders have the scope organizer_id and their lines
-- have order_id, then organizer 1 gets the lines of order 1, whoever's that is.
--
-- The kind of a scope is the set of id columns to which foreign keys lead from its column. Two scopes are of different
-- kinds if their sets have nothing in common. A scope that leads to no id column is never reported.
--
-- Only a change that makes a mix is refused. A migration can make one too, by a foreign key, and doctor reports that.

-- True if a column numbers the rows of its table, and foreign keys refer to it. The tenant's column within a composite
-- key numbers nothing. UUIDs do not count, because those of two tables never collide.
create or replace function rowbell.column_is_id(attribute pg_attribute) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  -- pg_constraint has no index on the table that a key refers to, but pg_depend has one.
  return exists (
      select from pg_depend d
       cross join lateral (select * from pg_constraint k where k.oid = d.objid offset 0) c
       where (d.refclassid, d.refobjid, d.refobjsubid) = ('pg_class'::regclass, attribute.attrelid, attribute.attnum)
         and d.classid = 'pg_constraint'::regclass and c.confrelid = attribute.attrelid
         and attribute.attnum = any (c.confkey)
         and (cardinality(c.confkey) = 1 or exists (
                select from pg_depend s join pg_sequence q on q.seqrelid = s.objid
                 where (s.refclassid, s.refobjid, s.refobjsubid, s.classid)
                       = ('pg_class'::regclass, attribute.attrelid, attribute.attnum, 'pg_class'::regclass))))
     and rowbell.type_base(attribute.atttypid) <> 'uuid'::regtype;
end $$;

-- Returns the kind of each table's scope, if it has one. `scope` is written as orders.organizer_id, and each of the
-- `ids` as public.organizers.id. A partition stands for its partitioned table. Each `offset 0` keeps a step a lookup.
create or replace function rowbell.scope_kinds(tables rowbell.published[])
returns table (name text, scope text, ids text[])
language plpgsql stable rows 10 set search_path = pg_catalog, pg_temp
set jit = off set enable_seqscan = off set plan_cache_mode = force_generic_plan as $$
begin
  return query
  with recursive reached (name, scope, relation, attname) as (
    select p.name, p.name || '.' || p.scope, coalesce(p.relation::oid, rowbell.values_relation(p.id)),
           case when p.relation is null then rowbell.column_noted(p, p.scope)::name
                else rowbell.column_to_read(p, p.scope) end collate "C"
      from unnest(tables) p where p.scope is not null
    union
    select r.name, r.scope, parent.* from reached r
     cross join lateral (
       select coalesce(pg_partition_root(c.confrelid)::oid, c.confrelid),
              (select t.attname from pg_attribute t
                where t.attrelid = c.confrelid and t.attnum = c.confkey[array_position(c.conkey, a.attnum)])
         from pg_attribute a join pg_constraint c on c.conrelid = r.relation and a.attnum = any (c.conkey)
        where a.attrelid = r.relation and a.attname = r.attname and c.contype = 'f' and c.conparentid = 0
       offset 0) parent),
  id_columns as materialized (
    select r.relation, r.attname from reached r group by r.relation, r.attname
    having (select rowbell.column_is_id(a) from pg_attribute a where a.attrelid = r.relation and a.attname = r.attname))
  select r.name, r.scope, array_agg(id order by id)
    from reached r cross join format('%s.%I', r.relation::regclass, r.attname) as id
   where (r.relation, r.attname) in (select * from id_columns)
   group by r.name, r.scope;
end $$;

-- Describes two scopes of different kinds among these tables, unless both tables are `known`. NULL if there are none.
create or replace function rowbell.scope_mix(tables rowbell.published[], known text[] default '{}') returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  if (select count(p.scope) from unnest(tables) p) < 2 then
    return null;
  end if;
  return (with kinds as (select k.ids, k.name = any (known) as is_known, min(k.scope collate "C") as scope
                           from rowbell.scope_kinds(tables) k group by 1, 2)
          select format('the scope %s refers to %s, but %s to %s', one.scope, one.ids[1], other.scope, other.ids[1])
            from kinds one join kinds other on one.scope < other.scope and not one.ids && other.ids
           where not (one.is_known and other.is_known)
           order by one.scope, other.scope limit 1);
end $$;

-- Returns the tables by whose scope a stored subscription gets rows or objects. Those that an index only joins make no
-- documents.
create or replace function rowbell.scoped_tables(target rowbell.subscriptions) returns rowbell.published[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select p from rowbell.values_tables(target) p
                where target.scope is not null and p.scope is not null
                  and (target.kind <> 'index' or rowbell.index_covers(target.types, p.name)))
      || array(select p from rowbell.subscribed_objects(target) o
                 join rowbell.published p on p.name = rowbell.object_scope_table(o.declared)
                where target.scope is not null and p.scope is not null);
end $$;

-- Returns the tables whose scope the object events have that a link with these types offers.
create or replace function rowbell.link_object_tables(types text[]) returns setof text
language sql stable
begin atomic
  select rowbell.object_scope_table(o) from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
   where t.webhook and exists (select from unnest(types) as pattern where rowbell.type_matches(pattern, t.type));
end;

-- Returns the tables with a scope column that a link with these types offers, as rows or as objects.
create or replace function rowbell.link_scoped_tables(types text[]) returns rowbell.published[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select p from rowbell.published p
                where case when p.scope is not null and p.webhook
                           then rowbell.index_covers(types, p.name)
                                or p.name in (select * from rowbell.link_object_tables(types)) end);
end $$;

-- Raises a result of rowbell.scope_mix, unless it is NULL. `subject` names who would have the mix.
create or replace function rowbell.scope_mix_refuse(subject text, mix text) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  raise exception 'rowbell: %: scopes of two kinds, so a tenant could get the events of another: %. Use only the '
                  'tenant''s column as a scope, and object events for child tables. Or choose the types of one kind',
    subject, mix using errcode = 'invalid_parameter_value';
end $$;

-- Returns the subscriptions and links that cover a table, with all their tables. Those with equal types share a row,
-- because there may be thousands of them. `subscriptions` is NULL for links, and 0 stands for the stream.
create or replace function rowbell.scope_sharers(publication rowbell.published)
returns table (subscriptions int[], tables rowbell.published[])
language plpgsql stable rows 10 set search_path = pg_catalog, pg_temp set jit = off as $$
begin
  return query
  select g.ids, rowbell.scoped_tables((select s from rowbell.subscriptions s where s.id = g.ids[1]))
    from (select array_agg(s.id) as ids from rowbell.subscriptions s
           where s.scope is not null and s.id in (
                   select r.subscription_id from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                    where t.type in (publication.name || '.create', publication.name || '.update',
                                     publication.name || '.delete') and not r.joined
                   union all
                   select r.subscription_id from rowbell.object_types o join rowbell.routes r on r.type_id = o.type_id
                    where rowbell.object_scope_table(o) = publication.name)
           group by s.kind, s.types, s.chosen_by) g
  union all
  select '{0}', array(select p from rowbell.published p) from rowbell.streams t where t.state <> 'off'
  union all
  select null, rowbell.link_scoped_tables(l.types)
    from (select distinct k.types from rowbell.portal_links k where k.expires_at > now()) l
   where publication.webhook and (rowbell.index_covers(l.types, publication.name)
                                  or publication.name in (select * from rowbell.link_object_tables(l.types)));
end $$;

-- Names some subscriptions for the caller: the first five of its own, and how many more there are.
create or replace function rowbell.subscriptions_named(caller name, ids int[]) returns text
language sql stable
return (select case when n.names is null then format('subscriptions of other owners (%s)', cardinality(ids))
                    else concat(case cardinality(ids) when 1 then 'subscription ' else 'subscriptions ' end,
                                array_to_string(n.names, ', '),
                                ' and ' || nullif(cardinality(ids) - cardinality(n.names), 0) || ' more') end
          from (select (array_agg(s.name order by s.name))[:5] as names from rowbell.subscriptions s
                 where s.id = any (ids) and rowbell.may_manage(caller, s.owner)) n);

-- Returns who covers a table together with a `rival`: a table whose scope is of another kind. Each element has the
-- rival's name and the `id` of a subscription, or null for links. The table's writers may be waiting, so each step is
-- taken only if the one before has found something.
create or replace function rowbell.scope_clashes(publication rowbell.published) returns jsonb[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  kind   text[];
  rivals text[];
begin
  if publication.scope is null
     or not exists (select from rowbell.subscriptions s where s.scope is not null)
        and not exists (select from rowbell.portal_links)
        and not exists (select from rowbell.streams t where t.state <> 'off') then
    return '{}'::jsonb[];
  end if;
  kind := (select k.ids from rowbell.scope_kinds(array[publication]) k);
  rivals := array(select k.name from rowbell.scope_kinds(array(select p from rowbell.published p
                                                                where p.id <> publication.id and kind is not null)) k
                   where not k.ids && kind);
  return array(select jsonb_build_object('id', sharer, 'rival', p.name)
                 from rowbell.scope_sharers(publication) s cross join unnest(s.tables) p
                 left join unnest(s.subscriptions) as sharer on true
                where rivals <> '{}' and p.name = any (rivals));
end $$;

-- Raises an error if a table has more scope_clashes than the `known` ones, which it had before a change.
create or replace function rowbell.scope_clashes_check(caller name, publication rowbell.published, known jsonb[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.scope_mix_refuse(
            case when m.of_links then 'links to the portal'
                 when m.ids = '{0}' then 'the stream'
                 else rowbell.subscriptions_named(caller, array_remove(m.ids, 0)) end,
            rowbell.scope_mix(publication || array(select p from rowbell.published p where p.name = m.rival)))
     from (select c.clash ->> 'id' is null as of_links, c.clash ->> 'rival' as rival,
                  array_agg((c.clash ->> 'id')::int) as ids
             from (select unnest(rowbell.scope_clashes(publication)) except select unnest(known)) as c (clash)
            group by 1, 2 order by 1, 2 limit 1) m;
end $$;

-- Returns the scope_clashes of a table that is about to change, or NULL if the change can make no new one.
create or replace function rowbell.publish_known_clashes(was rowbell.published, wanted rowbell.published)
returns jsonb[]
language sql stable
return case when (wanted).scope is not null
                 and ((wanted).name, (wanted).scope, (wanted).webhook)
                     is distinct from ((was).name, (was).scope, (was).webhook)
            then rowbell.scope_clashes(was) end;
