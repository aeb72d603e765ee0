-- Gives a subscription its share of rowbell.event_values (docs/row-values.md). No role is granted that table. Relays,
-- dispatchers and workers call the functions here, which check the owner's rights each time. No message of this file
-- quotes a value.

-- ---- what a subscription reads

-- Returns the values that a condition reads: the side (old, new or changed) and the column. The column is NULL where
-- the condition reads a side as a whole. The last two alternatives of the pattern skip string literals, and tests for
-- whether a side is present.
create or replace function rowbell.condition_reads(condition jsonpath) returns table (side text, name text)
language sql immutable strict
begin atomic
  select coalesce(m[1], m[3], m[5], 'any'), coalesce(m[2], m[4])::jsonb #>> '{}'
    from regexp_matches(condition::text,
           $re$\$\."(old|new)"\.("(?:[^"\\]|\\.)*")|\$\."(changed)"(?:\[\*\])? [=!]= ("(?:[^"\\]|\\.)*")$re$
           || $re$|\."(old|new|changed)"|(\$\.\*)$re$
           || $re$|exists \(\$\."(?:old|new|changed)"\)|"(?:[^"\\]|\\.)*"$re$, 'g') as m
   where coalesce(m[1], m[3], m[5], m[6]) is not null;
end;

-- Returns the columns that a subscription receives or filters by.
create or replace function rowbell.values_columns(target rowbell.subscriptions) returns text[]
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select jsonb_array_elements_text(target.settings -> 'include')
               union select r.name from rowbell.condition_reads(target.condition) r where r.name is not null);
end $$;

-- Returns the subscriptions that receive columns or filter by them.
create or replace function rowbell.values_readers() returns setof rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query select s.* from rowbell.subscriptions s
                where case when s.settings ? 'include' or s.condition is not null
                           then rowbell.values_columns(s) <> '{}' end;
end $$;

-- Returns the publications whose events a subscription gets.
create or replace function rowbell.values_tables(target rowbell.subscriptions) returns setof rowbell.published
language sql stable
begin atomic
  select p.* from rowbell.published p
   where (p.tenant is null or (target).scope is null or rowbell.scope_of(p.tenant::text) = (target).scope)
     and exists (select from rowbell.event_types t
                   join rowbell.routes r on r.type_id = t.id and r.subscription_id = (target).id
                  where t.type in (p.name || '.create', p.name || '.update', p.name || '.delete'));
end;

-- Returns the table of a publication, or NULL if it is gone. As in capture_covers, the stored OID is tried first.
create or replace function rowbell.values_relation(published_id int) returns oid
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  relation oid;
begin
  select g.tgrelid into relation
    from rowbell.published p
    join pg_trigger g on g.tgrelid = p.relation_oid and g.tgname = '~rowbell_truncate'
    join pg_proc f on f.oid = g.tgfoid
   where p.id = published_id and f.proname = 'capture_' || published_id || '_truncate'
     and f.pronamespace = 'rowbell'::regnamespace;
  if not found then
    select t.relation into relation from rowbell.published_tables() t where t.id = published_id;
  end if;
  return relation;
end $$;

-- ---- checks when a subscription is added or changed

-- Returns why the owner of a subscription may not have its columns, or NULL if it may.
create or replace function rowbell.values_problem(target rowbell.subscriptions) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp set jit = off as $$
declare
  columns constant text[] := rowbell.values_columns(target);
begin
  return (select d.problem
            from rowbell.published_tables() p
           cross join rowbell.columns_denied(
             target.owner, p.relation,
             array(select rowbell.included_column(p, c)::text from unnest(columns) c
                    where c = any (rowbell.included_names(p)))) as d (problem)
           where p.id = any (array(select t.id from rowbell.values_tables(target) t
                                    where rowbell.included_names(t) && columns))
             and (target.scope is null or p.scope is not null or p.tenant is not null)
             and p.relation is not null and d.problem is not null limit 1);
end $$;

-- Returns the columns of a subscription that none of its tables includes.
create or replace function rowbell.values_unknown(target rowbell.subscriptions) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select unnest(rowbell.values_columns(target))
               except select unnest(rowbell.included_names(p)) from rowbell.values_tables(target) p order by 1);
end $$;

-- Checks the columns that a subscription reads, just after it was stored. `was` is its previous row, or NULL.
create or replace function rowbell.values_check(caller name, was rowbell.subscriptions, subscription_id int)
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  tuning       constant text[] := rowbell.option_keys('tuning');
  subscription rowbell.subscriptions;
  problem      text;
  unknown      text[];
begin
  select * into subscription from rowbell.subscriptions x where x.id = subscription_id;
  if subscription.condition::text is distinct from was.condition::text and not subscription.settings ? 'include'
     and exists (select from rowbell.condition_reads(subscription.condition) r where r.name is null and r.side <> 'any')
     and exists (select from rowbell.values_tables(subscription) p where p.include is not null) then
    raise warning 'rowbell: the condition of % sees only the columns that it names as in $.new.COLUMN, '
                  'or that the subscription includes', subscription.name;
  end if;
  if rowbell.values_columns(subscription) = '{}'
     or not subscription.settings ? 'include' and not exists (select from rowbell.values_tables(subscription))
     or (subscription.owner, subscription.types, subscription.scope, subscription.condition::text,
         subscription.settings - tuning)
        is not distinct from (was.owner, was.types, was.scope, was.condition::text, was.settings - tuning) then
    return;
  end if;
  perform rowbell.acts_as_check('rowbell', caller, subscription.owner,
                                format('subscription %s reads row values', subscription.name));
  problem := rowbell.values_problem(subscription);
  if problem is not null then
    raise exception 'rowbell: %', problem using errcode = 'insufficient_privilege';
  end if;
  unknown := array(select c from unnest(rowbell.values_unknown(subscription)) c
                    where subscription.settings -> 'include' ? c and (was.settings -> 'include' ? c) is not true);
  if unknown <> '{}' and exists (select from rowbell.values_tables(subscription)) then
    raise exception 'rowbell: no table of subscription % includes the column %',
      subscription.name, array_to_string(unknown, ', ')
      using errcode = 'invalid_parameter_value',
            hint = 'Its owner adds it first: rowbell published set TABLE --include COLUMN,...';
  end if;
  if subscription.condition::text is distinct from was.condition::text
     and rowbell.values_unknown(subscription) <> '{}'
     and exists (select from rowbell.values_tables(subscription) p where p.include is not null) then
    raise warning 'rowbell: no table of % includes the column %, so a condition that needs it poisons its jobs',
      subscription.name, array_to_string(rowbell.values_unknown(subscription), ', ');
  end if;
  -- A relay of version 0.1 would skip the events that the condition wants, and a dispatcher of that version would send
  -- only their addresses.
  if exists (select from rowbell.processes h where h.program <> 'rowbell-gateway' and starts_with(h.version, '0.1.'))
     and (subscription.settings ? 'include'
          or rowbell.values_unknown(subscription) <> rowbell.values_columns(subscription)) then
    raise exception 'rowbell: a relay or dispatcher of version 0.1 is running, which cannot read row values'
      using errcode = 'object_not_in_prerequisite_state',
            hint = 'Upgrade it first. rowbell status lists the processes.';
  end if;
end $$;

-- ---- reading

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

-- Returns the members that values add to an event's data: op, old, new, changed and omitted. An expected column that is
-- not stored, or not readable, is named in `omitted`. unknown: the columns that may or may not have changed.
create or replace function rowbell.values_members(
  stored rowbell.event_values, op text, expected text[], readable text[], out members jsonb, out unknown text[])
language plpgsql stable as $$
declare
  -- Coalescing can leave other sides than the operation has.
  has_old constant boolean := case when stored.subscription_id > 0 then stored.old is not null
                                   else op in ('update', 'delete') end;
  has_new constant boolean := case when stored.subscription_id > 0 then stored.new is not null else op <> 'delete' end;
  sides   record;
begin
  select coalesce(jsonb_object_agg(w.name, c.old) filter (where c.old is not null), '{}') as old,
         coalesce(jsonb_object_agg(w.name, c.new) filter (where c.new is not null), '{}') as new,
         coalesce(jsonb_agg(w.name order by w.name collate "C") filter (
           where c.name is not null
             and coalesce(c.old::text <> c.new::text, (c.name = any (stored.unchanged)) is not true)), '[]') as changed,
         jsonb_agg(w.name order by w.name collate "C") filter (
           where has_old and c.old is null or has_new and c.new is null) as omitted,
         array_agg(w.name) filter (where c.name is null and has_old and has_new) as unknown
    into sides
    from unnest(expected) as w (name)
    left join unnest(stored.columns, stored.old, stored.new) as c (name, old, new)
      on c.name = w.name and c.name = any (readable);
  unknown := sides.unknown;
  members := jsonb_strip_nulls(jsonb_build_object(
    'op', case when not has_new then 'delete' when op = 'delete' then 'create' else op end,
    'changed', case when has_old and has_new and stored.columns is not null then sides.changed end,
    'omitted', sides.omitted));
  if has_old then
    members['old'] := sides.old;
  end if;
  if has_new then
    members['new'] := sides.new;
  end if;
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

-- Returns the data of an event for a subscription, with the values of `columns`.
--   unknown   see values_members
--   denied    why the subscription's owner may not have the values; data is NULL then
--   relation  the table whose rights were checked; NULL if the data has no values
create or replace function rowbell.values_read(target rowbell.subscriptions, seq bigint, columns text[],
                                               out data jsonb, out unknown text[], out denied text, out relation oid)
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
#variable_conflict use_variable
declare
  event    rowbell.events;
  stored   rowbell.event_values;
  share    record;
  readable text[] := '{}'::text[];
  added    record;
begin
  select * into event from rowbell.events x where x.seq = seq;
  select * into stored from rowbell.event_values x
   where x.event_seq = seq and x.subscription_id = any (array[0, target.id]) order by x.subscription_id desc limit 1;
  data := rowbell.condition_data(event);
  if target.settings -> 'context' = 'true' and jsonb_typeof(data) = 'object' then
    denied := case when rowbell.json_is_deep(data) then 'the data has more than 1000 levels' end;
    data := case when denied is null then rowbell.values_context(stored) || data end;
  end if;
  if rowbell.event_kind(event) = 'domain' or columns = '{}' then
    return;
  end if;

  if stored.columns is not null then
    relation := rowbell.values_guardian(stored);
    share := rowbell.values_share(target.owner, relation, columns, stored);
    relation := case when share.needed is not null then relation end;
  end if;
  if relation is not null then
    denied := case when target.scope is not null and target.scope is distinct from split_part(event.scope, chr(31), 1)
                   then 'the event is from before the subscription''s scope was changed'
                   else rowbell.columns_denied(target.owner, relation, share.needed) end;
    if denied is null and target.steered_by is not null then
      denied := rowbell.steering_denied(target, relation);
    end if;
    if denied is not null then
      data := null;
      return;
    end if;
    stored.columns := share.columns;
    stored.old := share.old;
    stored.new := share.new;
    stored.unchanged := share.unchanged;
    readable := share.columns;
  end if;

  added := rowbell.values_members(stored, rowbell.event_op(event),
                                  rowbell.values_expected(target, data ->> 'table', columns, stored.columns), readable);
  data := data || jsonb_build_object('version', rowbell.values_version(seq, stored)) || added.members;
  unknown := added.unknown;
end $$;

-- ---- conditions

-- False if a condition cannot depend on event_values. It is a quick test of the text.
create or replace function rowbell.condition_may_read_values(condition jsonpath) returns boolean
language sql immutable
return condition::text ~ '[.]"(old|new|changed|omitted|version|context|traceparent)"|[.][*]';

-- Returns what a subscription's condition sees of an event. If the condition cannot be evaluated, data is NULL and
-- problem says why. If neither the subscription nor the table includes columns, the condition sees only the row's
-- address, because it may be meant for domain events that have a member `new`. A column that the table
-- once had is meant, however.
create or replace function rowbell.condition_input(
  target rowbell.subscriptions, seq bigint, out data jsonb, out problem text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  columns constant text[] := rowbell.values_columns(target);
  got     record;
begin
  got := rowbell.values_read(target, seq, columns);
  data := got.data;
  problem := got.denied;
  if (data ? 'omitted' or got.unknown is not null)
     and exists (select from rowbell.events e where e.seq = seq and rowbell.event_kind(e) <> 'domain') then
    if not target.settings ? 'include'
       and not exists (select from rowbell.published p
                        where p.name = data ->> 'table' and (p.include is not null or p.renamed ?| columns))
       and not exists (select from rowbell.event_values v where v.event_seq = seq and v.columns is not null) then
      data := (rowbell.values_read(target, seq, '{}')).data;
      return;
    end if;
    select format('the event lacks the value of %s, which the condition needs: %s',
                  o.name, rowbell.value_missing_cause(seq, o.name))
      into problem
      from rowbell.condition_reads(target.condition) r
      join jsonb_array_elements_text(data -> 'omitted') as o (name) on o.name = coalesce(r.name, o.name)
     where case r.side when 'any' then true
                       when 'changed' then o.name = any (got.unknown)
                       else not data -> r.side ? o.name end
     limit 1;
  end if;
  if problem is not null then
    data := null;
  end if;
end $$;

-- True if an event only tells that columns were rewritten which a subscription's condition does not read.
create or replace function rowbell.condition_is_spared(target rowbell.subscriptions, seq bigint) returns boolean
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return exists (
    select from rowbell.rewrites w
     where w.event_seq = seq and w.columns is not null
       and not exists (select from rowbell.condition_reads(target.condition) r
                        where coalesce(r.name = any (w.columns), rowbell.values_columns(target) && w.columns)));
end $$;

-- Returns the result of a subscription's condition for an event, as rowbell.condition_alone gives it. The relay learns
-- nothing else about the values.
create or replace function rowbell.condition_on_values(subscription_id int, seq bigint) returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  subscription rowbell.subscriptions;
  verdict      jsonb;
begin
  select * into subscription from rowbell.subscriptions x where x.id = subscription_id;
  verdict := rowbell.condition_alone((rowbell.condition_input(subscription, seq)).data, subscription.condition);
  if verdict is null and rowbell.condition_is_spared(subscription, seq) then
    return 'false'::jsonb;
  end if;
  return case when verdict in ('true', 'false', 'null') then verdict end;   -- a path alone would return a value
end $$;

-- Returns why a subscription's condition has no result for an event, if row values are the cause. The reason names only
-- columns and roles.
create or replace function rowbell.condition_lacks(subscription_id int, seq bigint) returns text
language sql stable security definer set search_path = pg_catalog, pg_temp
return (select (rowbell.condition_input(s, seq)).problem from rowbell.subscriptions s
         where s.id = subscription_id and rowbell.condition_may_read_values(s.condition)
           and exists (select from rowbell.jobs_waiting w
                        where w.subscription_id = s.id and w.event_seq = seq and w.last_class = 'condition'));

-- ---- coalescing

-- Notes that the jobs `latest` stand for the events `covered`; the arrays are of equal length. For a subscription with
-- values, the job gets its own row in event_values, with the first old and the last new values by version. The values
-- are copied, because the covered events can be pruned first. Returns the number of new rows.
create or replace function rowbell.values_coalesce(subscription_ids int[], latest bigint[], covered bigint[])
returns bigint
language plpgsql security definer set search_path = pg_catalog, pg_temp set enable_seqscan = off set jit = off as $$
declare
  merged bigint;
begin
  with pairs as materialized (
    select u.* from unnest(subscription_ids, latest, covered) as u (subscription_id, latest, seq)
     where (select s.settings ? 'include' from rowbell.subscriptions s where s.id = u.subscription_id)),
  -- `offset 0` keeps each lateral subquery a lookup by key, so that the planner cannot join whole tables.
  members as materialized (
    select m.subscription_id, m.latest, e.op, v.stored, rowbell.values_version(m.seq, v.stored) as version
      from (select p.subscription_id, p.latest, p.seq from pairs p
            union select p.subscription_id, p.latest, p.latest from pairs p) m
     cross join lateral (select x.op, x.subject, x.scope from rowbell.events x where x.seq = m.seq offset 0) e
      left join lateral (select x as stored from rowbell.event_values x
                          where x.event_seq = m.seq and x.subscription_id = 0 offset 0) v on true
     where e.op is not null
       and (select (x.subject, x.scope) is not distinct from (e.subject, e.scope)
              from rowbell.events x where x.seq = m.latest)),
  ends as (
    select m.subscription_id, m.latest, (array_agg(m.op order by m.version collate "C"))[1] as first_op,
           (array_agg(m.stored order by m.version collate "C"))[1] as first,
           (array_agg(m.stored order by m.version collate "C" desc))[1] as last
      from members m group by m.subscription_id, m.latest)
  insert into rowbell.event_values (
    event_seq, subscription_id, published_id, mark, turn, place, columns, old, new, context, traceparent)
  select g.latest, g.subscription_id, (g.last).published_id, (g.last).mark, (g.last).turn, (g.last).place,
         (g.last).columns,
         case when g.first_op in ('update', 'delete') then   -- the table may have included other columns then
           array(select (g.first).old[rowbell.values_same_column(g.first, g.last, place)]
                   from generate_subscripts(rowbell.values_names(g.last), 1) as place order by place) end,
         (g.last).new, (g.last).context, (g.last).traceparent
    from ends g where (g.last).columns is not null
  on conflict do nothing;
  get diagnostics merged = row_count;
  return merged;
end $$;

-- ---- delivery

-- Returns the JSON value with each number replaced by a string of its digits.
create or replace function rowbell.numbers_as_strings(value jsonb) returns jsonb
language sql immutable strict
return (select string_agg(case when t.token[1] collate "C" ~ '^[-0-9]' then '"' || t.token[1] || '"'
                               else t.token[1] end, '' order by t.i)::jsonb
          from regexp_matches(value::text, $re$"(?:[^"\\]|\\.)*"|[-0-9.]+|[^-0-9"]+$re$, 'g')
               with ordinality as t (token, i));

-- Returns what a job delivers as the event's data. If it cannot be delivered, data is NULL and denied says why.
create or replace function rowbell.values_of_job(
  target rowbell.subscriptions, seq bigint, out data jsonb, out denied text, out relation oid)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  got record;
begin
  got := rowbell.values_read(target, seq, coalesce(rowbell.call_texts(target.settings, 'include'), '{}'));
  data := got.data;
  denied := got.denied;
  relation := got.relation;
  if relation is not null and target.settings ->> 'shapes' = 'postgres' then
    data := rowbell.values_shaped(data, relation);
  end if;
  if relation is not null and target.settings ->> 'numbers' = 'strings' then
    data := rowbell.numbers_as_strings(data - '{context}'::text[]) || (data - '{table,key,op,old,new}'::text[]);
  end if;
  if getdatabaseencoding() <> 'UTF8' then   -- else one value could fail the statement that claims everybody's jobs
    begin
      perform convert_to(data::text, 'UTF8');
    exception when untranslatable_character or character_not_in_repertoire then
      data := null;
      denied := 'a value of the event cannot be converted to UTF-8';
    end;
  end if;
end $$;

-- Returns what a webhook or a broker sends for a job. is_body: `data` is the whole body (formats.sql).
create or replace function rowbell.values_to_send(subscription_id int, seq bigint, attempt int)
returns table (data text, is_body boolean, traceparent text, denied text)
language plpgsql stable security definer rows 1 set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  subscription rowbell.subscriptions;
  event        rowbell.events;
  got          record;
begin
  select * into subscription from rowbell.subscriptions x
   where x.id = subscription_id and rowbell.kind_events(x.kind) = 'exported';
  select * into event from rowbell.events x where x.seq = seq and subscription.id = any (x.fanout);
  if not found then
    return query select null, false, null, 'the event was not fanned out to this webhook';
    return;
  end if;
  got := rowbell.values_of_job(subscription, seq);
  is_body := rowbell.event_kind(event) <> 'domain'
             and (subscription.settings ->> 'format' in ('supabase', 'hasura')) is true;
  data := case when is_body then rowbell.format_body(subscription, event, got.data, got.relation, attempt)
               else got.data end;
  denied := got.denied;
  if subscription.settings -> 'context' = 'true' then
    select rowbell.values_context(v) ->> 'traceparent' into traceparent
      from rowbell.event_values v
     where v.event_seq = seq and v.subscription_id = any (array[0, subscription.id])
     order by v.subscription_id desc limit 1;
  end if;
  return next;
end $$;

-- Returns the stored size of an event's values, for the budget of a claim.
create or replace function rowbell.values_bytes(seq bigint) returns int
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return coalesce((select max(coalesce(pg_column_size(v.old), 0) + coalesce(pg_column_size(v.new), 0))
                     from rowbell.event_values v
                    where v.event_seq = seq), 0);
end $$;
