-- `rowbell index verify --repair` queues ordinary jobs, so that dispatchers stay the only writers of an index.

-- Queues a job for each of these keys. The event of a repair looks like an update of the row, but it goes only to this index. Its data tells
-- it from a change, so that replay leaves it out. `noted` is added to the data.
create or replace function rowbell.queue_repairs(s rowbell.subscriptions, p rowbell.published, keys text[], noted jsonb) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  update_type constant int := rowbell.capture_type_id(p, 'update');
  lowest      bigint;
begin
  perform pg_current_xact_id();
  with repairs as (
    insert into rowbell.events (type_id, key, op, subject, data, fanned_out_at, fanout)
      select update_type, k, 'update', p.name || '/' || k, noted || jsonb_build_object('repair', s.name), now(), array[s.id] from unnest(keys) as k
      returning seq),
  queued as (insert into rowbell.jobs (subscription_id, event_seq) select s.id, r.seq from repairs r)
  select min(r.seq) into lowest from repairs r;
  perform rowbell.jobs_announce(s, lowest);
end $$;

-- The worker of repair_index.
create or replace function rowbell.repair_index_as(caller name, arguments jsonb) returns jsonb
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  s          constant rowbell.subscriptions := rowbell.subscription_require(caller, arguments ->> 'subscription');
  table_name constant text := arguments ->> 'table';
  keys       constant text[] := rowbell.call_texts(arguments, 'keys');
  p          rowbell.published;
begin
  select * into p from rowbell.index_tables(s.id) o where o.name = table_name;
  if s.kind <> 'index' or not found then
    raise exception 'rowbell.repair_index: % is not an index of table %', quote_literal(s.name), quote_nullable(table_name) using errcode = 'undefined_object';
  end if;
  perform rowbell.raise_versions(s);
  if keys is null then
    perform rowbell.queue_walk(s, table_name);
    return null;
  end if;
  perform rowbell.queue_repairs(s, p, keys, '{}');
  return null;
end $$;

-- Queues a job for each of these keys of one table of an index. keys NULL: one walk of the table.
create or replace function rowbell.repair_index(subscription text, table_name text, keys text[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.calls (name, arguments) values ('repair_index', jsonb_build_object('subscription', subscription, 'table', table_name, 'keys', keys));
end $$;
