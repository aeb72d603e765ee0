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
    elsif not of_table and row_version is not null and settings ->> 'numbers' = 'strings' then
      data := rowbell.document_numbers_as_strings(data);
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

-- True if all these subscriptions are webhooks or brokers that send the data of rowbell.values_read unchanged,
-- unless its type has a body.
create or replace function rowbell.values_go_as_read(targets rowbell.subscriptions[]) returns boolean
language plpgsql stable as $$
declare
  target rowbell.subscriptions;
begin
  foreach target in array targets loop
    if rowbell.kind_events(target.kind) <> 'exported' or rowbell.format_needs_values(target.settings)
       or rowbell.has_own_template(target.settings)
       or target.settings ->> 'shapes' = 'postgres' or target.settings ->> 'numbers' = 'strings' then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- Does the work of rowbell.claim_values for any formats. It has the same columns, and the subscriptions need not be
-- stored as `targets` has them. A job takes over the parsed template of the job before it, if it has the same.
create or replace function rowbell.values_formatted(
  targets rowbell.subscriptions[], ids int[], seqs bigint[], attempts int[])
returns table (
  subscription_id int, seq bigint, data text, is_body boolean, traceparent text, denied text, row_version text)
language plpgsql stable as $$
declare
  source     constant text := rowbell.source();
  converts   boolean := false;   -- else no job passes the loop of values_converted
  job        record;
  reader     int;
  target     rowbell.subscriptions;
  type_id    int;
  type_name  text;
  of_type    jsonb;   -- its body
  template   text;
  parsed     text;   -- the template that `parts` is of
  parts      rowbell.template_part[];
  extends    boolean;
  envelope   jsonb;
  filled     record;
  former     record;
begin
  foreach target in array targets loop
    converts := converts or target.settings ?| '{shapes,numbers}';
  end loop;
  target := null::rowbell.subscriptions;
  for job in
      select c.*, e.*
        from (select r.reader, r.seq, r.data, r.printed, r.denied, r.relation, r.traceparent, r.row_version, r.of_table,
                     r.fanned_out
                from rowbell.values_read(targets, ids, seqs, false) r where not converts
              union all
              select * from rowbell.values_converted(targets, ids, seqs) where converts) c
        left join lateral (select x.type_id, x.occurred_at, x.subject, x.scope, x.op is null and c.of_table as is_read,
                                  rowbell.event_time(x)
                             from rowbell.events x where x.seq = c.seq limit 1) e on true loop
    if job.reader is distinct from reader or job.type_id is distinct from type_id or job.is_read then
      if job.type_id is distinct from type_id then
        select t.type, rowbell.type_body_owned(t.type) into type_name, of_type
          from rowbell.event_types t where t.id = job.type_id;
      end if;
      reader := job.reader;
      type_id := job.type_id;
      target := targets[reader];
      subscription_id := target.id;
      template := rowbell.template_of(
        target, type_name, case when job.is_read then coalesce(job.data, job.printed::jsonb) ->> 'table' end, of_type);
      if template is distinct from parsed then
        parts := rowbell.template_parts(template);
        parsed := template;
        extends := rowbell.template_reads(parts, 'endpoint', 'previous_object');
      end if;
    end if;
    seq := job.seq;
    traceparent := job.traceparent;
    row_version := job.row_version;
    denied := job.denied;
    is_body := template is not null or job.of_table and rowbell.format_needs_values(target.settings);
    if (job.fanned_out and rowbell.kind_events(target.kind) = 'exported') is not true then
      select null, false, null, null, 'the event was not fanned out to this webhook or broker'
        into data, is_body, traceparent, row_version, denied;
    elsif denied is not null then
      data := null;
    elsif template is not null then
      envelope := rowbell.template_envelope(
        job.seq, job.occurred_at, type_name, job.subject, job.scope, source, type_name = 'rowbell.test',
        coalesce(job.data, job.printed::jsonb), job.event_time);
      if extends then
        envelope := rowbell.template_extended(envelope, parts, target, not job.of_table and row_version is not null);
        job.data := envelope -> 'data';
      end if;
      filled := rowbell.template_filled(parts, envelope);
      denied := coalesce(case when (job.of_table or job.row_version is not null)
                                   and (job.data ? 'omitted' or job.data ->> 'key' = '')
                              then rowbell.template_omission(parts, job.data) end, filled.problem);
      data := case when denied is null then filled.body end;
      if filled.has_gap then
        former := rowbell.former_body(
          target, of_type, parts, envelope,
          case when job.of_table then 'row' when row_version is null then 'recorded' else 'object' end, job.event_time);
        if former.replaces then
          denied := former.problem;
          is_body := denied is not null or former.body is not null;
          data := case when denied is null then coalesce(former.body, job.printed, job.data::text) end;
        end if;
      end if;
    elsif is_body then
      data := rowbell.format_body(
        target, (select e from rowbell.events e where e.seq = job.seq), coalesce(job.data, job.printed::jsonb),
        job.relation, (select attempts[nth] from unnest(array_positions(seqs, job.seq)) as nth
                        where ids[nth] = target.id limit 1));
    else
      data := coalesce(job.printed, job.data::text);
    end if;
    return next;
  end loop;
end $$;

-- INTERNAL for dispatcher.
-- Returns what webhooks and brokers send for these jobs, in no particular order. The arrays have an element for each
-- job. is_body: `data` is the whole body (formats.sql, body_templates.sql). denied: why the job cannot be sent.
create or replace function rowbell.claim_values(ids int[], seqs bigint[], attempts int[])
returns table (
  subscription_id int, seq bigint, data text, is_body boolean, traceparent text, denied text, row_version text)
language plpgsql stable strict security definer rows 10 set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  targets  constant rowbell.subscriptions[] := rowbell.values_targets(ids);
  typed    constant int[] := rowbell.body_types(ids);
  not_sent constant text := 'the event was not fanned out to this webhook or broker';
begin
  -- The usual case, in which no job passes a second loop.
  if rowbell.values_go_as_read(targets) and (typed = '{}' or not exists (
       select from rowbell.events e where e.seq = any (seqs) and e.type_id = any (typed))) then
    return query
      select (targets[v.reader]).id, v.seq, case when v.fanned_out then coalesce(v.printed, v.data::text) end, false,
             case when v.fanned_out then v.traceparent end, case when v.fanned_out then v.denied else not_sent end,
             case when v.fanned_out then v.row_version end
        from (select r.reader, r.seq, r.printed, r.data, r.traceparent, r.denied, r.row_version,
                     r.fanned_out and r.reader is not null as fanned_out
                from rowbell.values_read(targets, ids, seqs, false) r) v;
  else
    return query select * from rowbell.values_formatted(targets, ids, seqs, attempts);
  end if;
end $$;

-- INTERNAL for dispatcher.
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

-- INTERNAL for dispatcher.
-- Returns the traceparent of an event's writer, or NULL. Its callers make sure that the plan uses the index.
create or replace function rowbell.writer_trace(seq bigint) returns text
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
begin
  return (select v.traceparent from rowbell.event_values v
           where v.event_seq = seq and v.subscription_id = 0 and rowbell.traceparent_is_valid(v.traceparent));
end $$;

-- Returns the stored size of an event's values, from these three columns of event_values. It does not read them.
create or replace function rowbell.values_size(old_values jsonb[], new_values jsonb[], unchanged text[]) returns int
language sql stable
return coalesce(pg_column_size(old_values), 0)
       + coalesce(pg_column_size(new_values), 0) * case when rowbell.values_have_repeats(unchanged) then 2 else 1 end;

-- INTERNAL for dispatcher.
-- Returns the stored size of each event's values as {"seq": bytes}, for the budget of a claim.
create or replace function rowbell.values_sizes(seqs bigint[]) returns jsonb
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
begin
  return (select jsonb_object_agg(seq::text, (
                   select coalesce(max(rowbell.values_size(v.old, v.new, v.unchanged)), 0)
                     from rowbell.event_values v where v.event_seq = seq))
            from unnest(seqs) as seq);
end $$;
