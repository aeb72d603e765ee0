-- Turns what value_reading.sql reads into what the jobs of a subscription deliver.

-- Returns the JSON value with each number replaced by a string of its digits.
create or replace function rowbell.numbers_as_strings(value jsonb) returns jsonb
language sql immutable strict
return (select string_agg(case when t.token[1] collate "C" ~ '^[-0-9]' then '"' || t.token[1] || '"'
                               else t.token[1] end, '' order by t.i)::jsonb
          from regexp_matches(value::text, $re$"(?:[^"\\]|\\.)*"|[-0-9.]+|[^-0-9"]+$re$, 'g')
               with ordinality as t (token, i));

-- Returns what each job delivers as its event's data. The columns are those of rowbell.values_read.
create or replace function rowbell.values_delivered(target rowbell.subscriptions, seqs bigint[])
returns table (seq bigint, data jsonb, denied text, relation oid, traceparent text, of_table boolean,
               fanned_out boolean)
language plpgsql stable as $$
declare
  columns    constant text[] := coalesce(rowbell.call_texts(target.settings, 'include'), '{}');
  is_shaped  constant boolean := target.settings ->> 'shapes' = 'postgres';
  is_quoted  constant boolean := target.settings ->> 'numbers' = 'strings';
  is_recoded constant boolean := getdatabaseencoding() <> 'UTF8';
  types      jsonb;
  typed      oid;   -- the table that `types` is for
begin
  for seq, data, denied, relation, traceparent, of_table, fanned_out in
      select v.seq, v.data, v.denied, v.relation, v.traceparent, v.of_table, v.fanned_out
        from rowbell.values_read(target, seqs, columns) v loop
    if is_shaped and relation is not null then
      types := case when relation = typed then types else rowbell.shape_types(relation, columns) end;
      typed := relation;
      data := rowbell.values_shaped(data, types);
    end if;
    if is_quoted and relation is not null then
      data := rowbell.numbers_as_strings(data - '{context}'::text[]) || (data - '{table,key,op,old,new}'::text[]);
    end if;
    if is_recoded then   -- else one value could fail the statement that claims everybody's jobs
      begin
        perform convert_to(data::text, 'UTF8');
      exception when untranslatable_character or character_not_in_repertoire then
        data := null;
        denied := 'a value of the event cannot be converted to UTF-8';
      end;
    end if;
    return next;
  end loop;
end $$;

-- Returns what a webhook or a broker sends for each of these jobs, in no particular order. `attempts` has an element
-- for each seq. is_body: `data` is the whole body (formats.sql).
create or replace function rowbell.values_of_jobs(subscription_id int, seqs bigint[], attempts int[])
returns table (seq bigint, data text, is_body boolean, traceparent text, denied text)
language plpgsql stable security definer rows 10 set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  target   constant rowbell.subscriptions :=
    (select s from rowbell.subscriptions s where s.id = subscription_id and rowbell.kind_events(s.kind) = 'exported');
  has_body constant boolean := target.settings ->> 'format' in ('supabase', 'hasura');
begin
  return query
    select v.seq,
           case when v.fanned_out is not true then null
                when has_body and v.of_table
                  then rowbell.format_body(target, (select e from rowbell.events e where e.seq = v.seq), v.data,
                                           v.relation, attempts[array_position(seqs, v.seq)])
                else v.data end::text,
           (v.fanned_out and has_body and v.of_table) is true,
           case when v.fanned_out then v.traceparent end,
           case when v.fanned_out then v.denied else 'the event was not fanned out to this webhook or broker' end
      from rowbell.values_delivered(target, seqs) v;
end $$;

-- Returns the stored size of each event's values as {"seq": bytes}, for the budget of a claim.
create or replace function rowbell.values_sizes(seqs bigint[]) returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return (select jsonb_object_agg(seq::text, (
                   select coalesce(max(coalesce(pg_column_size(v.old), 0) + coalesce(pg_column_size(v.new), 0)), 0)
                     from rowbell.event_values v where v.event_seq = seq))
            from unnest(seqs) as seq);
end $$;
