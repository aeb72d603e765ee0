-- Turns what value_reading.sql reads into what the jobs of a subscription deliver.

-- Returns the JSON value with each number replaced by a string of its digits.
create or replace function rowbell.numbers_as_strings(value jsonb) returns jsonb
language sql immutable strict
return (select string_agg(case when t.token[1] collate "C" ~ '^[-0-9]' then '"' || t.token[1] || '"'
                               else t.token[1] end, '' order by t.i)::jsonb
          from regexp_matches(value::text, $re$"(?:[^"\\]|\\.)*"|[-0-9.]+|[^-0-9"]+$re$, 'g')
               with ordinality as t (token, i));

-- Returns what each job delivers as its event's data, after the options `shapes` and `numbers`. The arguments and
-- columns are those of rowbell.values_read.
create or replace function rowbell.values_converted(targets rowbell.subscriptions[], ids int[], seqs bigint[])
returns table (reader int, seq bigint, data jsonb, printed text, denied text, relation oid, traceparent text,
               row_version text, of_table boolean, fanned_out boolean)
language plpgsql stable as $$
declare
  settings jsonb;
  types    jsonb;
  typed    text;   -- the table and the columns that `types` is for
begin
  for reader, seq, data, printed, denied, relation, traceparent, row_version, of_table, fanned_out in
      select v.reader, v.seq, v.data, v.printed, v.denied, v.relation, v.traceparent, v.row_version, v.of_table,
             v.fanned_out
        from rowbell.values_read(targets, ids, seqs, false) v loop
    settings := (targets[reader]).settings;
    if relation is not null and settings ->> 'shapes' = 'postgres' then
      if typed is distinct from concat(relation, settings -> 'include') then
        typed := concat(relation, settings -> 'include');
        types := rowbell.shape_types(relation, rowbell.call_texts(settings, 'include'));
      end if;
      data := rowbell.values_shaped(coalesce(data, printed::jsonb), types);
      printed := null;
    end if;
    if relation is not null and settings ->> 'numbers' = 'strings' then
      data := coalesce(data, printed::jsonb);
      data := rowbell.numbers_as_strings(data - '{context}'::text[]) || (data - '{table,key,op,old,new}'::text[]);
      printed := null;
    end if;
    return next;
  end loop;
end $$;

-- The same for the jobs of one subscription, with all data as jsonb.
create or replace function rowbell.values_delivered(target rowbell.subscriptions, seqs bigint[])
returns table (seq bigint, data jsonb, denied text, relation oid, traceparent text, of_table boolean,
               fanned_out boolean)
language plpgsql stable as $$
begin
  return query
    select v.seq, coalesce(v.data, v.printed::jsonb), v.denied, v.relation, v.traceparent, v.of_table, v.fanned_out
      from rowbell.values_converted(array[target], rowbell.id_for_each(target.id, seqs), seqs) v;
end $$;

-- True if all these subscriptions are webhooks or brokers that send the data of rowbell.values_read unchanged.
create or replace function rowbell.values_go_as_read(targets rowbell.subscriptions[]) returns boolean
language plpgsql stable as $$
declare
  target rowbell.subscriptions;
begin
  foreach target in array targets loop
    if rowbell.kind_events(target.kind) <> 'exported' or rowbell.format_needs_values(target.settings)
       or target.settings ->> 'shapes' = 'postgres' or target.settings ->> 'numbers' = 'strings' then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- Returns what webhooks and brokers send for these jobs, in no particular order. The arrays have an element for each
-- job. is_body: `data` is the whole body (formats.sql).
create or replace function rowbell.claim_values(ids int[], seqs bigint[], attempts int[])
returns table (
  subscription_id int, seq bigint, data text, is_body boolean, traceparent text, denied text, row_version text)
language plpgsql stable strict security definer rows 10 set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  targets  constant rowbell.subscriptions[] := rowbell.values_targets(ids);
  not_sent constant text := 'the event was not fanned out to this webhook or broker';
begin
  if rowbell.values_go_as_read(targets) then   -- the usual case, in which no job passes a second loop
    return query
      select (targets[v.reader]).id, v.seq, case when v.fanned_out then coalesce(v.printed, v.data::text) end, false,
             case when v.fanned_out then v.traceparent end, case when v.fanned_out then v.denied else not_sent end,
             case when v.fanned_out then v.row_version end
        from (select r.reader, r.seq, r.printed, r.data, r.traceparent, r.denied, r.row_version,
                     r.fanned_out and r.reader is not null as fanned_out
                from rowbell.values_read(targets, ids, seqs, false) r) v;
    return;
  end if;
  return query
    select (v.target).id, v.seq,
           case when not v.is_sent or v.denied is not null then null
                when v.has_body then rowbell.format_body(
                  v.target, (select e from rowbell.events e where e.seq = v.seq), coalesce(v.data, v.printed::jsonb),
                  v.relation, (select attempts[nth] from unnest(array_positions(seqs, v.seq)) as nth
                                where ids[nth] = (v.target).id limit 1))::text
                else coalesce(v.printed, v.data::text) end,
           v.is_sent and v.has_body,
           case when v.is_sent then v.traceparent end,
           case when v.is_sent then v.denied else not_sent end,
           case when v.is_sent then v.row_version end
      from (select c.*, targets[c.reader] as target,
                   (c.fanned_out and rowbell.kind_events((targets[c.reader]).kind) = 'exported') is true as is_sent,
                   c.of_table and rowbell.format_needs_values((targets[c.reader]).settings) as has_body
              from rowbell.values_converted(targets, ids, seqs) c offset 0) v;   -- computes each column once
end $$;

-- The same for the jobs of one subscription.
create or replace function rowbell.values_of_jobs(subscription_id int, seqs bigint[], attempts int[])
returns table (seq bigint, data text, is_body boolean, traceparent text, denied text)
language plpgsql stable security definer rows 10 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select v.seq, v.data, v.is_body, v.traceparent, v.denied
      from rowbell.claim_values(rowbell.id_for_each(values_of_jobs.subscription_id, seqs), seqs,
                                   coalesce(attempts, '{}')) v;
end $$;

-- Returns the stored size of each event's values as {"seq": bytes}, for the budget of a claim.
create or replace function rowbell.values_sizes(seqs bigint[]) returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return (select jsonb_object_agg(seq::text, (
                   select coalesce(max(coalesce(pg_column_size(v.old), 0) + coalesce(pg_column_size(v.new), 0)
                                       * case when rowbell.values_have_repeats(v.unchanged) then 2 else 1 end), 0)
                     from rowbell.event_values v where v.event_seq = seq))
            from unnest(seqs) as seq);
end $$;
