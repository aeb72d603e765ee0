-- Random rounds in which the short pass and the short claim must do what the statements for a batch do.
-- test_short_ways.c seeds random(), and prepares pass, fold_first, pass_simple, claim_simple and claim_few.
create table orders (id serial primary key, tenant text, status text, total numeric, "Naïve %s" jsonb, note text);
create table carts (like orders including all);
select rowbell.publish_table(name::regclass, jsonb_build_object(
         'scope', 'tenant', 'net', name = 'carts', 'include', '["status", "total", "Naïve %s", "note"]'::jsonb))
  from unnest('{orders,carts}'::text[]) as name;
select rowbell.declare_type('told', webhook => true);

create function pick(variadic choices text[]) returns text
  return choices[1 + floor(random() * cardinality(choices))::int];
create function rarely(choice text) returns text return case when random() < 0.1 then choice end;

-- Counts what the short ways have done, so that they cannot pass by leaving everything.
create table seen (what text);

create procedure subscribe() language plpgsql as $$
declare
  tenant text;
begin
  perform rowbell.remove_subscription(s.name) from rowbell.subscriptions s where s.kind <> 'sse';
  for nth in 1 .. 3 loop
    tenant := pick('a', 'a', 'b', null);
    perform rowbell.add_webhook(
      'hook' || nth, 'https://127.0.0.1:1/', '{orders.*,carts.*,told}', tenant,
      jsonb_strip_nulls(jsonb_build_object(
        'include', pick('["status"]', '["total", "Naïve %s", "status"]', '["note", "total"]', null)::jsonb,
        'condition', pick(null, null, null, null, '$.new.status == "paid"', '$.op != "delete"', '$.old.total > 1',
                          '$.changed[*] == "total"', '$.new.* == "paid"', '$.object.total > 1', '$.context.by == 1'),
        'context', random() < 0.5, 'ordered', random() < 0.3, 'numbers', rarely('strings'))),
      all_scopes => tenant is null);
    update rowbell.subscriptions s
       set owner = pick(s.owner, 'pg_monitor'), state = coalesce(rarely('paused'), s.state),
           steered_by = rarely('{pg_signal_backend}')::name[], changed_by = rarely('{pg_signal_backend}')::name[],
           settings = s.settings || coalesce(rarely('{"format": "supabase"}'), '{}')::jsonb
     where s.name = 'hook' || nth;
  end loop;
  if random() < 0.4 then
    perform rowbell.add_worker('worker', '{orders.*}', null, pick('{}', '{"coalesce": true}', '{"fair": true}')::jsonb);
  end if;
end $$;

create procedure change_rights() language plpgsql as $$
begin
  alter table orders disable row level security;
  revoke all on orders, carts from pg_monitor;
  execute format('grant select %s on orders, carts to pg_monitor', rarely(pick('(status)', '(id)')));
  execute coalesce(rarely('alter table orders enable row level security'), 'select');
end $$;

-- Stores an event as a builder does (schema/values/event_documents.sql).
create procedure record_object(tenant text) language sql as $$
  with event as (
    insert into rowbell.events (type_id, scope, subject, data)
      select t.id, tenant, 'orders/1', '{"key": "1", "op": "update"}' from rowbell.event_types t where t.type = 'told'
    returning seq)
  insert into rowbell.event_values (event_seq, new, context)
    select seq, array[
             jsonb_build_object('object', jsonb_build_object('total', pick('1', '2.50')::numeric),
                                'version', rowbell.row_version(seq, 1, 0)),
             jsonb_build_object('reader', current_user, 'catalog', rowbell.catalog_id(), 'tables',
                                rowbell.document_tables(rowbell.published_named('orders'), '{"columns": ["total"]}')),
             to_jsonb(now() - interval '1 min')], pick(null, '{"by": 1}')
      from event
$$;

create procedure write() language plpgsql as $$
declare
  written constant text := pick('orders', 'orders', 'carts');
  fields  constant text := '(tenant, status, total, "Naïve %%s", note)';
  newest  constant text := ' where id = (select max(id) from %1$I)';
begin
  perform set_config('rowbell.context', pick('', '{"by": 1}', 'no JSON'), true),
          set_config('rowbell.traceparent', pick('', '00-' || md5('') || '-00f067aa0ba902b7-01'), true);
  for nth in 1 .. pick('1', '1', '2', '4')::int loop
    execute format(coalesce(rarely(pick('truncate %I', null, null)), pick(
        'insert into %I ' || fields || ' values ($1, $2, $3, $4, $5)',
        'insert into %I (tenant, status, total) values ($1, $2, $3)',
        'update %I set ' || fields || ' = ($1, $2, $3, $4, $5)' || newest, 'update %I set total = $3' || newest,
        'delete from %I' || newest, 'call record_object($1)',
        'select rowbell.record(''told'', ''s'', jsonb_build_object(''op'', $2, ''key'', $3), scope => $1)')), written)
      using pick('a', 'a', 'a', 'b', null), pick('paid', 'paid', 'a "b" \ ü', null),
            pick('1.0', '1.00', '7', null)::numeric, pick('{"b": [1, null], "a": 1e3}', 'null', null)::jsonb,
            coalesce(rarely(repeat('large', 100000)), pick('short', repeat('long', 200)));
  end loop;
end $$;

-- Fans out all events. The fold comes first, so that both ways coalesce the same batch.
create procedure drain(whole_outbox json) language plpgsql as $$
begin
  perform rowbell.net_fold(array_agg(e.ctid)) from rowbell.events e where e.fanned_out_at is null;
  execute format('execute pass(%L, true, ''{}'', ''{}'')', whole_outbox);
end $$;

create function fan_out_of(seqs bigint[]) returns text return (
  select string_agg(concat_ws(' ', e.seq, e.type_id, e.fanned_out_at, e.fanout is null, e.fanout_via,
           array(select unnest(e.fanout) order by 1),
           array(select j::text from rowbell.jobs j where j.event_seq = e.seq order by 1),
           array(select w::text from rowbell.jobs_waiting w where w.event_seq = e.seq order by 1),
           (select count(*) from rowbell.turns t where t.event_seq = e.seq)), E'\n' order by e.seq)
    from rowbell.events e where e.seq = any (seqs));

create procedure compare_passes() language plpgsql as $$
declare
  whole_outbox constant json := '{"highest": 9223372036854775807, "floors": {"1": 0}}';
  seqs         constant bigint[] := array(select e.seq from rowbell.events e where e.fanned_out_at is null);
  expected     text;
  short        record;
begin
  begin
    call drain(whole_outbox);
    expected := fan_out_of(seqs);
    raise sqlstate 'UNDO0';
  exception when sqlstate 'UNDO0' then
    execute format('execute fold_first(%L)', whole_outbox);
    execute format('execute pass_simple(%L, true)', whole_outbox) into short;
  end;
  insert into seen select case when nth <= short.events then 'fanned' else 'deferred' end
                     from generate_series(1, short.claimed) as nth;
  call drain(whole_outbox);
  assert fan_out_of(seqs) is not distinct from expected, concat(fan_out_of(seqs), E'\ninstead of\n', expected);
end $$;

-- Returns the rows of a claim and the jobs after it, and undoes it. Of a job that is left, only the key counts.
create function claimed(statement text, arguments text, out lines text[]) language plpgsql as $$
declare
  job record;
begin
  for job in execute format('execute %s(%s)', statement, arguments) loop
    lines := lines || coalesce(substring(job::text from '^[(][0-9]+,[0-9]+,0,'), job::text);
  end loop;
  lines := array(select unnest(lines) union all select j::text from rowbell.jobs j order by 1);
  raise sqlstate 'UNDO0';
exception when sqlstate 'UNDO0' then
  return;
end $$;

create procedure compare_claims() language plpgsql as $$
declare
  arguments text;
  expected  text[];
  short     text[];
begin
  update rowbell.jobs set attempts = 1, lease_until = now() + pick('1 h', '-1 h', null)::interval where random() < 0.1;
  update rowbell.subscriptions set scope = pick('a', 'b') where kind = 'webhook' and random() < 0.05;
  update rowbell.subscriptions set state = pick('active', 'paused') where kind = 'webhook' and random() < 0.05;
  update rowbell.events set fanout = '{}' where fanned_out_at = now() and random() < 0.05;
  select format('%L, %L, %L, %L, %L, %L, 4, 100000000, %L, true', array_agg(s.id), array_agg(pick('2', '9')),
                array_agg(1000 * s.id), array_agg(0), array_agg(9223372036854775807), array_agg(s.version),
                coalesce(array_agg(s.id) filter (where s.takes_values), '{}'))
    into arguments
    from (select id, coalesce(rarely('1'), xmin::text) as version,
                 settings ? 'include' or settings -> 'context' = 'true' as takes_values
            from rowbell.subscriptions where kind <> 'sse' order by id) s;
  expected := claimed('claim_simple', arguments);
  short := claimed('claim_few', arguments);
  assert short = expected, concat(array(select left(l, 900) from unnest(short) l where l <> all (expected)),
                                  E'\ninstead of\n',
                                  array(select left(l, 900) from unnest(expected) l where l <> all (short)));
  insert into seen
    select 'plain ' || rowbell.event_kind(e)
      from rowbell.jobs j join rowbell.events e on e.seq = j.event_seq join rowbell.event_values v using (event_seq)
      join rowbell.subscriptions s on s.id = j.subscription_id
     where rowbell.plain_data(s, e, 'any', v, '{}', null) is not null;
  delete from rowbell.jobs;
end $$;
