-- What a condition sees of an event's row values, and its verdict. The values come from value_reading.sql, with the
-- rights of the subscription's owner. No message of this file quotes a value.

-- INTERNAL for everybody. Commands call it with the rights of their login.
-- False if a condition cannot depend on event_values. It is a quick test of the text.
create or replace function rowbell.condition_may_read_values(condition jsonpath) returns boolean
language sql immutable
return condition::text ~ '[.]"(old|new|changed|object|omitted|version|context|traceparent)"|[.][*]';

-- Returns a column that a condition needs and `data` omits, or NULL. `columns` and `sides` are what it reads.
create or replace function rowbell.condition_gap(columns text[], sides text[], unknown text[], data jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return (select o.name
            from unnest(columns, sides) with ordinality as r (name, side, place)
            join jsonb_array_elements_text(data -> 'omitted') with ordinality as o (name, place)
              on o.name = coalesce(r.name, o.name)
           where case r.side when 'any' then true
                             when 'changed' then o.name = any (unknown)
                             else not data -> r.side ? o.name end
           order by r.place, o.place limit 1);
end $$;

-- Decides what a condition sees of a table's event whose data omits values; `data` and `unknown` come from
-- rowbell.values_read. If the condition needs an omitted column, `missing` is its name and `data` is NULL.
-- If neither the subscription nor the table includes columns, the condition sees only the row's address, because it
-- may be meant for domain events that have a member `new`. A column that the table once had is meant, however.
create or replace function rowbell.condition_despite_gaps(
  target rowbell.subscriptions, seq bigint, unknown text[], inout data jsonb, out missing text)
language plpgsql stable as $$
#variable_conflict use_variable
begin
  if not target.settings ? 'include' then
    if not exists (select from rowbell.published p
                    where p.name = data ->> 'table'
                      and (p.include is not null or p.renamed ?| target.condition_columns))
       and not exists (select from rowbell.event_values v where v.event_seq = seq and v.columns is not null) then
      data := data - '{version,old,new,omitted}'::text[];
      return;
    end if;
  end if;
  missing := rowbell.condition_gap(target.condition_columns, target.condition_sides, unknown, data);
  data := case when missing is null then data end;
end $$;

-- Returns a field that an object omits and a condition may need, or NULL. A condition that reads `omitted` decides for
-- itself. The joins of a delete are not unknown: it has none.
create or replace function rowbell.condition_object_gap(condition jsonpath, data jsonb) returns text
language sql stable
return (select min(field) from jsonb_array_elements_text(data -> 'omitted') as field
         where data ->> 'op' <> 'delete' and strpos(condition::text, '."omitted"') = 0
           and (strpos(condition::text, '."object".' || to_jsonb(field)::text) > 0
                or condition::text ~ '[.]"object"(?![.]")' and strpos(condition::text, to_jsonb(field)::text) > 0
                or condition::text ~ '([$]|[.]"object")[.][*]'));

-- Returns what conditions see of events. The arguments, `reader` and `denied` are those of rowbell.values_read. `data`
-- is NULL if the condition cannot be evaluated: it is denied, or it needs the column `missing`.
create or replace function rowbell.condition_inputs(targets rowbell.subscriptions[], ids int[], seqs bigint[])
returns table (reader int, seq bigint, data jsonb, denied text, missing text)
language plpgsql stable as $$
declare
  unknown text[];
  has_gap boolean;
  is_row  boolean;
begin
  for reader, seq, data, denied, unknown, has_gap, is_row in
      select v.reader, v.seq, coalesce(v.data, v.printed::jsonb), v.denied, v.unknown,
             (v.of_table or v.row_version is not null) and v.data ? 'omitted', v.of_table
        from rowbell.values_read(targets, ids, seqs, true) v loop
    missing := null;
    if has_gap and is_row then
      select * into data, missing from rowbell.condition_despite_gaps(targets[reader], seq, unknown, data);
    elsif has_gap then
      missing := rowbell.condition_object_gap((targets[reader]).condition, data);
      data := case when missing is null then data end;
    end if;
    return next;
  end loop;
end $$;

-- Returns the verdict for a collection event whose missing values have left a condition without a result, or NULL.
-- In strict mode a missing member makes a comparison unknown, so `$.key == "" || $.old.total > 5` is still true.
-- A condition that needs a row skips a DDL event, but not the collection event of a write.
create or replace function rowbell.condition_without_row(condition jsonpath, seq bigint) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  address constant jsonb := (select rowbell.condition_data(e) from rowbell.events e
                              where e.seq = seq and rowbell.event_kind(e) = 'collection');
  result  jsonb;
begin
  if address is null then
    return null;
  end if;
  result := rowbell.condition_alone(address, regexp_replace(condition::text, '^(strict )?', 'strict ')::jsonpath);
  return case when result = 'true' then result
              -- A filter and `is unknown` can turn unknown into false.
              when result = 'false' and condition::text !~ '[?][(]| is unknown' then result
              when rowbell.ddl_cause(seq) is not null then 'false' end;
end $$;

-- INTERNAL for relay.
-- Returns the result of each subscription's condition for an event, as rowbell.condition_alone gives it. The arrays
-- have an element for each such pair. The relay learns nothing else about the values.
create or replace function rowbell.verdicts_of_pass(ids int[], seqs bigint[])
returns table (subscription_id int, seq bigint, verdict jsonb)
language plpgsql stable strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  step    constant int := 250;   -- values_read searches `targets` for each pair, and an event can have 100,000 pairs
  high    int;
  targets rowbell.subscriptions[];
begin
  for low in 1 .. cardinality(ids) by step loop
    high := low + step - 1;
    targets := rowbell.values_targets(ids[low:high]);
    return query
      select (targets[r.reader]).id, r.seq,
             case when r.result in ('true', 'false', 'null') then r.result   -- a path alone would return a value
                  when r.result is null then rowbell.condition_without_row((targets[r.reader]).condition, r.seq) end
        from (select i.reader, i.seq, rowbell.condition_alone(i.data, (targets[i.reader]).condition) as result
                from rowbell.condition_inputs(targets, ids[low:high], seqs[low:high]) i offset 0) r;
  end loop;
end $$;

-- INTERNAL for relay.
-- The same for one subscription.
create or replace function rowbell.condition_verdicts(subscription_id int, seqs bigint[])
returns table (seq bigint, verdict jsonb)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select v.seq, v.verdict
      from rowbell.verdicts_of_pass(rowbell.id_for_each(condition_verdicts.subscription_id, seqs), seqs) v;
end $$;

-- INTERNAL for relay.
-- The same for one event.
create or replace function rowbell.condition_on_values(subscription_id int, seq bigint) returns jsonb
language sql stable security definer set search_path = pg_catalog, pg_temp
return (select v.verdict from rowbell.condition_verdicts(subscription_id, array[seq]) v);

-- INTERNAL for operator.
-- Returns why a subscription's condition has no result for an event, if row values are the cause. The reason names only
-- columns and roles.
create or replace function rowbell.condition_lacks(subscription_id int, seq bigint) returns text
language sql stable security definer set search_path = pg_catalog, pg_temp
return (select (select case when i.missing is null then i.denied
                            when exists (select from rowbell.event_sources(i.seq))
                              then format('the object lacks the field %s, which the condition needs', i.missing)
                            else format('the event lacks the value of %s, which the condition needs: %s',
                                        i.missing, rowbell.value_missing_cause(i.seq, i.missing)) end
                  from rowbell.condition_inputs(array[s], array[s.id], array[condition_lacks.seq]) i)
          from rowbell.subscriptions s
         where s.id = subscription_id and rowbell.condition_may_read_values(s.condition)
           and exists (select from rowbell.jobs_waiting w
                        where w.subscription_id = s.id and w.event_seq = seq and w.last_class = 'condition'));
