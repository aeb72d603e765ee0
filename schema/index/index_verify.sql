-- The steps of `rowbell index verify` (cli/subscription/index_verify.c). Each is one short transaction that changes
-- nothing. Rows are read as a dispatcher reads them (index_read.sql), but with the rights of the operator who calls.

-- INTERNAL for operator.
-- Returns the columns of an index subscription that its reads need, as far as operators may see them. Raises an error
-- for an unknown index, and on a standby.
create or replace function rowbell.verify_subscription(subscription text) returns rowbell.subscriptions
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  target rowbell.subscriptions;
begin
  select o.id, o.name, o.scope, o.owner, o.seal_id, o.types, rowbell.subscription_settings(o.name)
    into target.id, target.name, target.scope, target.owner, target.seal_id, target.types, target.settings
    from rowbell.subscriptions o where o.name = subscription and o.kind = 'index';
  if not found then
    raise exception 'rowbell: there is no index named %', quote_literal(subscription)
      using errcode = 'undefined_object', hint = 'See rowbell subscription list.';
  elsif pg_is_in_recovery() then
    raise exception 'rowbell: a standby can be behind the index'
      using errcode = 'object_not_in_prerequisite_state', hint = 'Connect to the primary.';
  end if;
  return target;
end $$;

-- INTERNAL for operator.
-- Opens a table for an index's owner, and checks that the caller may read it too. `trusted` lists the owners whose code
-- may run with the caller's rights. That a dispatcher accepts an owner is not enough here, because an operator has more
-- rights.
create or replace function rowbell.verify_lock(
  reader name, publication rowbell.published, columns text[], trusted text[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  risk record;
begin
  if publication.relation is not null and rowbell.table_denied(current_user, publication, columns) is not null then
    raise exception 'rowbell: role % may not read all indexed columns and rows of table %',
      quote_ident(current_user), publication.relation
      using errcode = 'insufficient_privilege',
            hint = 'Connect as an operator who has SELECT on it, and from whom row security hides nothing.';
  end if;
  perform rowbell.table_admit(reader, publication, columns);   -- table_open may run code, so it follows the next check
  select r.what, r.owner into risk from rowbell.table_risks(publication.relation) as r
   where (r.owner = any (trusted)) is not true limit 1;
  if found then
    raise exception 'rowbell: the owner of %, %, could run code with the rights of %',
      risk.what, quote_ident(risk.owner), quote_ident(current_user)
      using errcode = 'insufficient_privilege', hint = format('If you accept that, add --trust %s.', risk.owner);
  end if;
end $$;

-- INTERNAL for operator.
-- Opens the tables that are joined to an index's table, with verify_lock. Returns them, so that the reads accept no
-- others (see join_lock).
create or replace function rowbell.verify_joined(target rowbell.subscriptions, root rowbell.published, trusted text[])
returns oid[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  node    record;
  checked oid[];
begin
  for node in select * from rowbell.join_sources(root, target.settings) loop
    perform rowbell.verify_lock(target.owner, node.source, node.reads, trusted);
    checked := checked || (node.source).relation::oid;
  end loop;
  return checked;
end $$;

-- INTERNAL for operator.
-- Finds a table of an index, and locks and checks it.
create or replace function rowbell.verify_table(target rowbell.subscriptions, table_name text, trusted text[])
returns rowbell.published
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  publication constant rowbell.published := rowbell.published_named(table_name);
  problem       text;
begin
  if (cardinality(publication.key) > 0) is not true then
    raise exception 'rowbell: table % is not published with a key', table_name
      using errcode = 'object_not_in_prerequisite_state';
  end if;
  perform rowbell.verify_lock(target.owner, publication, rowbell.document_columns(target.settings, publication),
                              trusted);
  problem := rowbell.index_unusable(publication, target.settings, '{}');
  if problem is not null then
    raise exception 'rowbell: %', problem using errcode = 'object_not_in_prerequisite_state';
  end if;
  return publication;
end $$;

-- INTERNAL for operator.
-- Returns the next keys of one side in order, and whether to compare each. The side is `rows` for the table, or
-- `documents` for the index. The caller gives an engine's keys as `listed`; other keys are read after after_key.
--
-- A row is compared if it should have a document, and a document is compared if it should not exist. So each difference
-- is found once, and an engine is never asked for the rows of another scope.
create or replace function rowbell.verify_keys(
  subscription text, table_name text, trusted text[], side text, after_key text, listed text[], "limit" int)
returns table (key text, compare boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare
  target      constant rowbell.subscriptions := rowbell.verify_subscription(subscription);
  publication constant rowbell.published := rowbell.verify_table(target, table_name, trusted);
  checked     constant oid[] := rowbell.verify_joined(target, publication, trusted);
  keys        constant text[] := case
    when side = 'rows' then rowbell.documents_next_keys(
      rowbell.index_reading(target, publication), publication, after_key, "limit")
    else coalesce(listed, array(
      select d.key from rowbell.search d
       where d.subscription_id = target.id and d.name = publication.name
         and d.key >= coalesce(after_key, '') and d.key is distinct from after_key
       order by d.key limit "limit")) end;
begin
  if side = 'rows' and target.scope is null and publication.soft_delete is null then
    -- Every row should have a document, so no row needs to be read.
    return query select k, true from unnest(keys) as k;
    return;
  end if;
  return query
  with found as materialized (
    select r.key, r.document is not null or r.postponed as indexed, r.problem
      from rowbell.index_read_rows(target, publication, keys, checked) as r)
  select o.key, bool_or(case side when 'rows' then f.indexed or f.problem is not null else not f.indexed end)
    from unnest(keys) with ordinality as o(key, i) left join found f on f.key = o.key group by o.i, o.key order by o.i;
end $$;

-- INTERNAL for operator.
-- Returns the SHA-256 digest of a document and its scope.
create or replace function rowbell.verify_digest(scope text, document jsonb) returns bytea
language sql stable
return sha256(convert_to(jsonb_build_array(scope, document)::text, 'UTF8'));

-- INTERNAL for operator.
-- Returns the digests of some documents in rowbell.search, which operators may not read. A digest would confirm a
-- guess, so the caller must be able to read the rows. `ticket` comes from rowbell.caller_ticket().
create or replace function rowbell.verify_digests_of(ticket text, subscription int, table_name text, keys text[])
returns table (key text, digest bytea)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket);
begin
  if not exists (
       select from rowbell.subscriptions s cross join rowbell.published_tables() p
        where s.id = subscription and p.name = table_name
          and rowbell.stored_documents_denied(caller, s, p) is null) then
    raise exception 'permission denied for function rowbell.verify_digests_of' using errcode = 'insufficient_privilege',
      hint = 'Until a rebuild is done, you also need SELECT on what the earlier documents were read from.';
  end if;
  -- `offset 0` keeps this one lookup for each key, whatever the statistics say
  -- (docs/internals/decisions/0006-plans.md).
  return query
  select d.key, d.digest from unnest(keys) as k cross join lateral (
    select o.key, rowbell.verify_digest(o.scope, o.document) as digest from rowbell.search o
     where o.subscription_id = subscription and o.name = table_name and o.key = k offset 0) as d;
end $$;

-- INTERNAL for operator.
-- Returns true if two JSON values differ only by Meilisearch's rounding. Meilisearch keeps integers of 64 bits, and
-- makes doubles of other numbers.
create or replace function rowbell.verify_rounded(written jsonb, stored jsonb) returns boolean
language sql immutable
begin atomic
  with recursive pairs (a, b) as (
    select written, stored
    union all
    select c.a, c.b from pairs p cross join lateral (
      select p.a -> k, p.b -> k from jsonb_object_keys(case when jsonb_typeof(p.a) = 'object' then p.a || p.b end) as k
      union all
      select p.a -> i, p.b -> i
        from generate_series(0, case when jsonb_typeof(p.a) = 'array'
                                     then greatest(jsonb_array_length(p.a), jsonb_array_length(p.b)) - 1 end) as i
      ) as c (a, b)
     where p.a <> p.b and jsonb_typeof(p.a) = jsonb_typeof(p.b))
  select bool_and(case when p.a = p.b then true
                       when jsonb_typeof(p.a) is distinct from jsonb_typeof(p.b) then false
                       when jsonb_typeof(p.a) <> 'number' then jsonb_typeof(p.a) in ('object', 'array')
                       when scale(p.a::numeric) = 0
                            and p.a::numeric between -9223372036854775808 and 18446744073709551615 then false
                       else abs(p.a::numeric - p.b::numeric) <= abs(p.a::numeric) * 1e-15 + 1e-320 end)
    from pairs p;
end;

-- INTERNAL for operator.
-- Returns the keys among `keys` whose documents are about to change, or have changed since the event `mark`. It reads
-- all queues with one snapshot, so it misses no work that moves between them. It ignores poisoned and cancelled work,
-- which will change nothing.
--
-- It returns all keys in three cases:
--   - An event is about the whole table.
--   - A joined table has changed, because the parents of that change are not known yet.
--   - The backlog is above 10,000. No PostgreSQL index finds work by its subject, so all of it would have to be read.
create or replace function rowbell.verify_pending(subscription int, table_name text, keys text[], mark bigint)
returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most   constant int := 10000;
  joined constant text[] := array(
    select n.name from rowbell.subscriptions s cross join rowbell.join_nodes(rowbell.subscription_settings(s.name)) n
     where s.id = subscription);
begin
  return (
  with work as materialized (
    (select e.subject from rowbell.events e
      where e.fanned_out_at is null and e.poisoned_at is null and e.retry_at is null
      order by e.seq limit most + 1)
    union all
    select a.subject from rowbell.events_set_aside a where a.retry_at is not null
    union all
    select (select e.subject from rowbell.events e where e.seq = j.event_seq)
      from (select r.event_seq from rowbell.jobs r where r.subscription_id = subscription
            union all
            select w.event_seq from rowbell.jobs_waiting w
             where w.subscription_id = subscription and w.state in ('waiting', 'held')) as j
    union all
    select e.subject from rowbell.events e where e.seq > mark and e.fanned_out_at is not null
    limit most + 1)
  select case when count(*) > most or bool_or(w.subject = table_name)
                   or bool_or(exists (select from unnest(joined) as j where starts_with(w.subject || '/', j || '/')))
              then keys
              else array(select k from unnest(keys) as k
                          where table_name || '/' || k in (select o.subject from work o)) end
    from work w);
end $$;

-- INTERNAL for operator.
-- Compares the rows of some keys with their documents. `answer` has an engine's documents in the order of the keys, in
-- the form of an answer to _mget; it is NULL for rowbell.search. Returns a row for each key that differs on this side
-- (see verify_keys):
--   difference  missing, stale or extra
--   problem     why the row can have no document
--   pending     whether work is pending for the key (see verify_pending)
-- Raises 54000 if the rows are too large for one call.
create or replace function rowbell.verify_compare(
  subscription text, table_name text, trusted text[], side text, keys text[], answer text, mark bigint)
returns table (key text, difference text, problem text, pending boolean)
language plpgsql set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_column
declare
  target      constant rowbell.subscriptions := rowbell.verify_subscription(subscription);
  publication constant rowbell.published := rowbell.verify_table(target, table_name, trusted);
  checked     constant oid[] := rowbell.verify_joined(target, publication, trusted);
  rounds      constant boolean := target.settings ->> 'target' = 'meilisearch';
  -- This field of an engine's document does not come from the row, so it is not compared.
  added       constant text := case when rounds then 'rowbell_id' else 'rowbell_seq' end;
  differ      record;
  busy        text[];
begin
  with held as materialized (
    select d.key, d.digest, null::jsonb as source
      from rowbell.verify_digests_of(rowbell.caller_ticket(), target.id, publication.name, keys) as d
     where answer is null
    union all
    select keys[d.i], null, (d.entry -> '_source') - added
      from jsonb_array_elements(answer::jsonb -> 'docs') with ordinality as d(entry, i)
     where d.entry -> 'found' = 'true'),
  judged as materialized (
    select r.key, r.postponed, r.i,
           coalesce(r.problem, case when answer is null and octet_length(r.key) > 1024
                                    then 'the key has more than 1024 bytes' end) as problem,
           case when side = 'documents' then case when h.key is not null and r.document is null then 'extra' end
                when h.key is null then case when r.document is not null or r.problem is not null then 'missing' end
                when answer is null then
                  case when r.document is not null and h.digest <> rowbell.verify_digest(r.scope, r.document::jsonb)
                       then 'stale' end
                when w.source <> h.source then
                  case when not rounds or not rowbell.verify_rounded(w.source, h.source) then 'stale' end
           end as difference
      from rowbell.index_read_rows(target, publication, keys, checked)
           with ordinality as r(key, scope, document, problem, postponed, i)
     cross join lateral (select r.document::jsonb - added
                                || jsonb_build_object('rowbell_key', r.key, 'rowbell_scope', r.scope) as source) as w
      left join held h on h.key = r.key)
  select array_agg(j.key order by j.i) as keys, array_agg(j.difference order by j.i) as differences,
         array_agg(j.problem order by j.i) as problems, bool_or(j.postponed) as postponed
    into differ from judged j where j.difference is not null or j.postponed;
  if differ.postponed then
    raise exception 'rowbell: the rows are too large for one step' using errcode = 'program_limit_exceeded';
  elsif differ.keys is not null then
    -- The rows are read, and an operator gets the index's settings from a view, which table_open has forbidden.
    perform set_config('restrict_nonsystem_relation_kind', '', true)
      where current_setting('restrict_nonsystem_relation_kind', true) is not null;
    -- A later statement, so that it sees the event of every change that was read.
    busy := rowbell.verify_pending(target.id, publication.name, differ.keys, mark);
    return query select u.key, u.difference, u.problem, u.key = any (busy)
                   from unnest(differ.keys, differ.differences, differ.problems) as u(key, difference, problem);
  end if;
end $$;
