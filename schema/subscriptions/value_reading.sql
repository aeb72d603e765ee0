-- Reads a subscription's share of rowbell.event_values for a batch of events. Conditions, dispatchers and workers all
-- get their values here. Rights are checked once for each table and list of stored columns, in the snapshot that reads
-- the values, and nothing is remembered between two calls. No message of this file quotes a value.

-- Returns the operation that subscribers see in an event about a table, or NULL for a domain event.
create or replace function rowbell.event_op(event rowbell.events) returns text
language sql immutable
return case rowbell.event_kind(event) when 'backfill' then 'read' else (event).op end;

-- Returns the row version of an event. A writer can change the setting that holds the mark, but cannot raise the mark
-- above its own event.
create or replace function rowbell.values_version(seq bigint, stored rowbell.event_values) returns text
language sql immutable
return rowbell.row_version(greatest(least((stored).mark, seq - 1), 0),
                           greatest(coalesce((stored).place, 1), 0),
                           coalesce((stored).turn, 0));

-- Parses JSON. Returns NULL if it is invalid, or if jsonb cannot hold it.
create or replace function rowbell.json_or_null(source text) returns jsonb
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
begin
  return source::jsonb;
exception when data_exception or program_limit_exceeded or feature_not_supported then
  return null;
end $$;

-- Returns an event's context and traceparent, as members of its data. The context is null unless it is a small JSON
-- object. Only an exponent can make its text long, so the digits are counted where there may be one.
create or replace function rowbell.values_context(stored rowbell.event_values) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return case when stored.context is null then '{}'
              else jsonb_build_object(
                'context', case when stored.context ~ '^[[:space:]]*[{]'
                                 and (stored.context !~ '[0-9][eE][-+]?[0-9]{3}'
                                      or rowbell.json_digits(rowbell.json_or_null(stored.context), 65536) <= 65536)
                                then rowbell.json_or_null(stored.context) end) end
      || case when stored.traceparent collate "C" ~ '^00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$'
              then jsonb_build_object('traceparent', stored.traceparent) else '{}' end;
end $$;

-- Returns the members of both objects, or NULL if they have more levels than the server's stack can hold.
create or replace function rowbell.json_joined_or_null(weaker jsonb, stronger jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return weaker || stronger;
exception when statement_too_complex then
  return null;
end $$;

-- Returns those of a subscription's columns that an event of this table is expected to have: all but the columns that
-- only its other tables include.
create or replace function rowbell.values_expected(
  target rowbell.subscriptions, table_name text, columns text[], stored text[])
returns text[]
language plpgsql stable as $$
begin
  if columns <@ stored then
    return columns;
  end if;
  return array(
    select c from unnest(columns) c
     where c = any (stored)
        or exists (select from rowbell.published p where p.name = table_name and c = any (rowbell.included_names(p)))
        or not exists (select from rowbell.values_tables(target) p where c = any (rowbell.included_names(p))));
end $$;

-- Returns why a subscription that operators have steered may not read the values of a table, or NULL if it may.
-- Operators see which events a condition matches, so they must be allowed to read the table themselves.
create or replace function rowbell.steering_denied(target rowbell.subscriptions, relation oid) returns text
language sql stable set search_path = pg_catalog, pg_temp
return (select format('the condition was chosen by role %I, who may not read table %s: '
                      'a member of role %I must set it again', chooser, relation::regclass, (target).owner)
          from unnest((target).steered_by) as chooser
         where not rowbell.acts_as(chooser, (target).owner)
           and rowbell.columns_denied(chooser, relation, null) is not null
         limit 1);

-- Decides what a subscription may have of some stored values, and of all that are stored alike (values_groups).
--   relation  the table whose rights were checked; NULL if none of the values is wanted, or nobody may read them
--   denied    why the subscription's owner may not have them
--   names     the expected columns, in order
--   places    the place of each in the stored arrays; NULL if it is not stored, or not readable
--   missing   the names without a place
create or replace function rowbell.values_access(
  target rowbell.subscriptions, table_name text, columns text[], stored rowbell.event_values,
  out relation oid, out denied text, out names text[], out places int[], out missing text[])
language plpgsql stable as $$
declare
  share record;
begin
  if stored.columns is not null then
    relation := rowbell.values_guardian(stored);
    share := rowbell.values_share(target.owner, relation, columns, stored);
    relation := case when share.needed is not null then relation end;
  end if;
  if relation is not null then
    denied := rowbell.columns_denied(target.owner, relation, share.needed);
    if denied is null and target.steered_by is not null then
      denied := rowbell.steering_denied(target, relation);
    end if;
    names := share.names;
    places := share.places;
  end if;
  columns := rowbell.values_expected(target, table_name, columns, coalesce(names, stored.columns));
  select array_agg(c.name), array_agg(coalesce(places[c.nth], c.nth)), array_agg(c.name) filter (where c.nth is null)
    into names, places, missing
    from (select name, array_position(names, name) as nth from unnest(columns) as name order by name collate "C") c;
end $$;

-- Groups the events whose data has the same form. Groups with the same `label` are adjacent, and have the same access:
-- it holds all that values_access reads of an event. The three arrays have an element for each event.
create or replace function rowbell.values_groups(subscription int, batch bigint[])
returns table (label text, type text, table_name text, op text, has_old boolean, has_new boolean,
               seqs bigint[], event_rows tid[], value_rows tid[], sample rowbell.event_values)
language sql stable
begin atomic
  select row(g.published_id, g.columns, g.width, g.after_reuse, t.table_name)::text, t.type, t.table_name,
         g.op, g.has_old, g.has_new, g.seqs, g.event_rows, g.value_rows,
         (select x from rowbell.event_values x where x.ctid = g.value_rows[1])
    from (select v.published_id, v.columns collate "C" as columns, v.width, v.after_reuse, e.type_id, e.named, e.op,
                 coalesce(v.has_old, e.op in ('update', 'delete')) as has_old,
                 coalesce(v.has_new, e.op <> 'delete') as has_new,
                 array_agg(b.seq) as seqs, array_agg(e.at) as event_rows, array_agg(v.at) as value_rows
            from unnest(batch) as b (seq)
            left join lateral (
              select x.ctid as at, x.type_id, rowbell.event_op(x) as op,
                     case when rowbell.event_kind(x) <> 'domain' then x.data ->> 'table' end as named
                from rowbell.events x where x.seq = b.seq limit 1) e on true
            left join lateral (
              select x.ctid as at, x.published_id, x.columns, cardinality(coalesce(x.new, x.old)) as width,
                     x.event_seq > (select p.reused_seq from rowbell.published p
                                     where p.id = x.published_id) as after_reuse,
                     -- Coalescing can leave other sides than the operation has.
                     case when x.subscription_id > 0 then x.old is not null end as has_old,
                     case when x.subscription_id > 0 then x.new is not null end as has_new
                from rowbell.event_values x
               where x.event_seq = b.seq and (x.subscription_id = subscription or x.subscription_id = 0) is true
               order by x.subscription_id desc limit 1) v on true
           group by 1, 2, 3, 4, 5, 6, 7, 8, 9 order by 1, 2, 3, 4) g
    left join lateral (select y.type, coalesce(g.named, rowbell.event_table(y.type, g.op)) as table_name
                         from rowbell.event_types y where y.id = g.type_id limit 1) t on true;
end;

-- Returns the events of a group with their stored values. `data` has the context if that is wanted, and is NULL if it
-- is too deep for that. `offset 0` keeps each subquery a lookup, and computes its columns once.
create or replace function rowbell.values_rows(
  seqs bigint[], event_rows tid[], value_rows tid[], type text, takes_context boolean)
returns table (seq bigint, data jsonb, scope text, fanout int[], traceparent text, version text,
               old jsonb[], new jsonb[], unchanged text[])
language sql stable
begin atomic
  select r.seq,
         case when v.context is null or jsonb_typeof(e.data) <> 'object' then e.data
              when not rowbell.value_is_small(e.data) then rowbell.json_joined_or_null(v.context, e.data)
              else v.context || e.data end,
         e.scope, e.fanout, v.context ->> 'traceparent', coalesce(v.version, rowbell.values_version(r.seq, null)),
         v.old, v.new, v.unchanged
    from (select unnest(seqs) as seq, unnest(event_rows) as event_row, unnest(value_rows) as value_row) r
   cross join lateral (
     select x.scope, x.fanout, coalesce(x.data, rowbell.event_address(type, x.key, x.op)) as data
       from (select) always left join rowbell.events x on x.ctid = r.event_row offset 0) e
    left join lateral (
      select x.old[:] as old, x.new[:] as new, x.unchanged,   -- a slice is decompressed once, not for each column
             rowbell.values_version(r.seq, x) as version,
             case when takes_context then rowbell.values_context(x) end as context
        from rowbell.event_values x where x.ctid = r.value_row offset 0) v on true
  offset 0;
end;

-- Returns the members that values add to an event's data: version, op, old, new, changed and omitted. `names` and
-- `places` come from values_access. It returns a table of one row, because PostgreSQL inlines only such a query.
create or replace function rowbell.values_members(
  names text[], places int[], stored_names text[], old_values jsonb[], new_values jsonb[], unchanged text[],
  op text, has_old boolean, has_new boolean, version text)
returns table (members jsonb)
language sql stable
begin atomic
  -- Of equal keys the last one counts, so a member that is not wanted is called `op`. Removing it would copy the rest.
  select jsonb_build_object(
           case when has_old then 'old' else 'op' end, coalesce(s.old, '{}'),
           case when has_new then 'new' else 'op' end, coalesce(s.new, '{}'),
           case when has_old and has_new and stored_names is not null then 'changed' else 'op' end,
           coalesce(s.changed, '[]'),
           case when s.omitted is not null then 'omitted' else 'op' end, s.omitted,
           'op', case when not has_new then 'delete' when op = 'delete' then 'create' else op end,
           'version', version)
    from (select jsonb_object_agg(c.name, c.old) filter (where c.old is not null) as old,
                 jsonb_object_agg(c.name, c.new) filter (where c.new is not null) as new,
                 jsonb_agg(c.name) filter (
                   where has_old and has_new and c.place is not null
                     and coalesce(c.old::text <> c.new::text,
                                  (stored_names[c.place] = any (unchanged)) is not true)) as changed,
                 jsonb_agg(c.name) filter (where has_old and c.old is null or has_new and c.new is null) as omitted
            from (select w.name, w.place, old_values[w.place] as old, new_values[w.place] as new
                    from (select unnest(names) as name, unnest(places) as place) w offset 0) c) s;
end;

-- Returns the data of each event for a subscription, with the values of `columns`, in no particular order. An expected
-- column that is not stored, or not readable, is named in the member `omitted`.
--   denied      why the subscription cannot have the data, which is NULL then
--   unknown     the columns that may or may not have changed
--   relation    the table whose rights were checked; NULL if the data has no values
--   of_table    it is no domain event
--   fanned_out  the subscription got a job for it
create or replace function rowbell.values_read(target rowbell.subscriptions, seqs bigint[], columns text[])
returns table (seq bigint, data jsonb, denied text, unknown text[], relation oid, traceparent text, of_table boolean,
               fanned_out boolean)
language plpgsql stable set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  takes_context constant boolean := target.settings -> 'context' = 'true';
  alike         record;
  access        record;
  checked       text;   -- the label that `access` is for
begin
  for alike in select * from rowbell.values_groups(target.id, seqs) loop
    if alike.op is null or columns = '{}' then
      return query
        select e.seq, e.data, case when e.data is null then 'the data has too many levels to add the context' end,
               null::text[], null::oid, e.traceparent, alike.op is not null, target.id = any (e.fanout)
          from rowbell.values_rows(alike.seqs, alike.event_rows, alike.value_rows, alike.type, takes_context) e;
      continue;
    end if;
    if alike.label is distinct from checked then
      access := rowbell.values_access(target, alike.table_name, columns, alike.sample);
      checked := alike.label;
    end if;
    return query
      select e.seq,
             case when d.denied is null then e.data || (
               select m.members
                 from rowbell.values_members(access.names, access.places, (alike.sample).columns, e.old, e.new,
                                             e.unchanged, alike.op, alike.has_old, alike.has_new, e.version) m) end,
             d.denied, case when alike.has_old and alike.has_new then access.missing end,
             access.relation, e.traceparent, true, target.id = any (e.fanout)
        from rowbell.values_rows(alike.seqs, alike.event_rows, alike.value_rows, alike.type, takes_context) e
       cross join lateral (
         select case when access.relation is not null and target.scope is not null
                          and target.scope is distinct from split_part(e.scope, chr(31), 1)
                     then 'the event is from before the subscription''s scope was changed'
                     else access.denied end as denied) d;
  end loop;
end $$;
