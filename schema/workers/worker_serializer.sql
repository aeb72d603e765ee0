-- What the serializers of the worker libraries share (docs/delivery/serializer.md). A job's transaction, at READ
-- COMMITTED, calls serializer_begin. If that returns a key, it loads the row, serializes it, loads it again, and calls
-- serializer_end, which may ask for all that again. The jobs of a row run one after the other, so each row of
-- rowbell.serialized has one writer.

-- Describes the job of a token. Raises an error unless it is a serializer's.
--   op           create, update or delete; a read counts as an update, and so does a delete that is sent again by
--                hand after its row has returned
--   type         of the event to record; NULL in the backfill of a receiver that does not want it
--   receiver_id  the only receiver, in its backfill
create or replace function rowbell.serializer_job(
  caller name, token uuid, out worker_id int, out job_seq bigint, out stamp bit, out ordered boolean,
  out tracker_id int, out type_id int, out root text, out subject text, out key text, out tenant text, out op text,
  out type text, out receiver_id int)
language plpgsql as $$
declare
  bits    constant varbit := rowbell.worker_token_bits(token);
  tracked text;
  is_fit  boolean;
  by_hand boolean;
begin
  worker_id := bits::bit(32)::int;
  job_seq := (bits << 32)::bit(64)::bigint;
  stamp := (bits << 96)::bit(32);
  select s.ordered, j.uncounted > j.lost, o.subscription_id, e.type_id, o.source ->> 'from', e.subject,
         e.data ->> 'key', rowbell.scope_tenant(e.scope), replace(e.data ->> 'op', 'read', 'update'),
         (e.data -> 'for')::int, (select t.type from rowbell.event_types t where t.id = e.type_id and not t.webhook),
         s.settings -> 'serializer' = 'true' and o.source ? 'track'
    into ordered, by_hand, tracker_id, type_id, root, subject, key, tenant, op, receiver_id, tracked, is_fit
    from rowbell.worker_managed(caller, worker_id) s, rowbell.jobs j
    left join lateral (select k.type_id, k.subject, k.scope, k.data from rowbell.events k
                        where k.seq = job_seq offset 0) e on true
    left join lateral (select k.subscription_id, k.source from rowbell.object_types k
                        where k.type_id = e.type_id offset 0) o on true
   where s.kind = 'worker' and j.subscription_id = worker_id and j.event_seq = job_seq
     and j.lease_token::bit(32) = stamp;
  if not found then
    perform rowbell.worker_refuse_stale(array[token]);
  elsif is_fit is not true or tracked is null then
    raise exception 'rowbell: a serializer needs a private tracked type, and a worker with the option serializer'
      using errcode = 'object_not_in_prerequisite_state';
  elsif receiver_id is not null then
    type := rowbell.backfill_serialized_type(receiver_id, tracked, tenant);
    return;
  elsif op = 'delete' and by_hand then
    op := coalesce((select 'update' from rowbell.tracked_copies c
                     where c.subscription_id = tracker_id and c.key = serializer_job.key and c.object is not null
                       and rowbell.scope_tenant(c.scope) is not distinct from tenant), op);
  end if;
  type := rowbell.serialized_type(tracked, op);
end $$;

-- True if a tenant has a receiver of a type, other than `but`. The stream wants every type. NULL if it is not declared.
create or replace function rowbell.serializer_is_wanted(type text, tenant text, but int default 0) returns boolean
language plpgsql stable as $$
begin
  return (select coalesce((select true from rowbell.routes_matching(t.id, tenant) r
                            where r.subscription_id <> but
                              and (select s.kind <> 'sse' from rowbell.subscriptions s where s.id = r.subscription_id)
                            limit 1), false)
            from rowbell.event_types t where t.type = serializer_is_wanted.type);
end $$;

-- Returns the values of a key's columns.
create or replace function rowbell.serializer_key_parts(key text) returns text[]
language plpgsql immutable as $$
begin
  if strpos(key, '%') = 0 then
    return string_to_array(key, '/');
  end if;
  return array(select rowbell.percent_decode(p) from string_to_table(key, '/') as p);
end $$;

-- PUBLIC for record.
-- Begins a serializer's job. Returns what to load, as the JSON of a key, a tenant and the argument `since` of
-- serializer_end, or NULL if the job needs no body. It records a delete itself. A key of several columns is a list.
create or replace function rowbell.serializer_begin(
  token uuid, ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns text
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  job     record := rowbell.serializer_job(rowbell.caller_of(ticket), token);
  parts   constant jsonb := to_jsonb(rowbell.serializer_key_parts(job.key));
  ignored boolean;
begin
  -- A type that is not declared goes on to rowbell.record, which says so.
  if job.receiver_id is null and not rowbell.serializer_is_wanted(job.type, job.tenant) then
    job.type := null;
  end if;
  if job.type is not null and job.op <> 'delete' then
    -- It tells the tracker that a serializer is at work on this root.
    ignored := pg_try_advisory_xact_lock_shared(:LOCK_SERIALIZING, rowbell.serializer_lock_key(job.worker_id, job.key));
    return jsonb_build_array(case jsonb_array_length(parts) when 1 then parts -> 0 else parts end, job.tenant,
                             pg_sequence_last_value('rowbell.events_seq_seq')::text);
  elsif job.receiver_id is null then   -- the last body no longer says what the tenant has
    delete from rowbell.serialized s
     where (s.tracker_id, s.key, s.worker_id, s.type_id) = (job.tracker_id, job.key, job.worker_id, job.type_id);
  end if;
  if job.type is not null then
    perform rowbell.record(job.type, job.subject, rowbell.serializer_tombstone(job.root, job.key), job.tenant, kept);
  end if;
  return null;
end $$;

-- Returns the body of a delete: the columns of the key, with integers as numbers.
create or replace function rowbell.serializer_tombstone(root text, key text) returns jsonb
language plpgsql stable as $$
declare
  publication constant rowbell.published := rowbell.published_named(root);
begin
  return (
    select jsonb_object_agg(k.name, case when k.part ~ '^-?[0-9]+$' and a.atttypid = any ('{int2,int4,int8}'::regtype[])
                                         then to_jsonb(k.part::numeric) else to_jsonb(k.part) end)
      from unnest(publication.key, rowbell.serializer_key_parts(key)) as k (name, part)
      left join pg_attribute a on a.attrelid = publication.relation and a.attname = k.name
     where k.name is not null);
end $$;

-- True if a transaction after this seq may have brought a job's row back to its tenant, or a parent that gives its
-- scope. A row that both loads have found may then have been another tenant's between them. Its return waits for the
-- commit that took it away, so its events are after the seq of the first load.
create or replace function rowbell.serializer_saw_move(type_id int, subject text, tenant text, since bigint)
returns boolean
language plpgsql stable as $$
declare
  declared rowbell.object_types;
  scoped   int[];
begin
  if not exists (select from rowbell.events e where e.seq > since and e.op is not null
                    and (e.key is null or e.op = 'create' and rowbell.scope_tenant(e.scope) = tenant)) then
    return false;
  end if;
  select * into declared from rowbell.object_types o where o.type_id = serializer_saw_move.type_id;
  scoped := rowbell.table_type_ids(rowbell.object_scope_table(declared));
  return exists (
    select from (
      select e.subject, min(e.seq) as seq, bool_or(e.key is null) as in_bulk from rowbell.events e
       where e.seq > since and e.type_id = any (scoped) and e.scope is not null
         and (e.key is null or e.subject = serializer_saw_move.subject or declared.settings ? 'scope_node')
         and (select w.suspects && rowbell.published_address(rowbell.object_parent(declared)) from rowbell.rewrites w
               where w.event_seq = e.seq) is not false
       group by e.xact, e.subject
      having bool_or(e.scope = '*') or bool_or(rowbell.scope_tenant(e.scope) <> tenant)
             and bool_or(rowbell.scope_tenant(e.scope) = tenant and (e.op = 'create' or e.key is null))) m
     where m.in_bulk or rowbell.subject_seqs(m.subject) is null or exists (
             select from rowbell.row_events(m.subject) d
              where d.op = 'delete' and d.seq < m.seq and rowbell.scope_tenant(d.scope) = tenant));
end $$;

-- PUBLIC for record.
-- Records a serializer's body, unless it equals the last one. `body` is NULL if the tenant does not have the row.
-- Returns false, and does nothing, if the row must be read again from serializer_begin on. Otherwise, with `completes`,
-- it also does what worker_complete does.
create or replace function rowbell.serializer_end(
  token uuid, since bigint, body jsonb, completes boolean default false,
  ticket text default rowbell.caller_ticket(), kept bigint default rowbell.lastval_kept())
returns boolean
language plpgsql security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set enable_bitmapscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  job     constant record := rowbell.serializer_job(rowbell.caller_of(ticket), token);
  present bytea;
  former  record;
  shared  bytea;   -- the digest of the body that all receivers of the tenant then have
  ignored text;
begin
  if job.type is null or body is null then
    body := null;
  elsif rowbell.serializer_saw_move(job.type_id, job.subject, job.tenant, since) then
    return false;
  elsif job.receiver_id is not null or not rowbell.value_is_small(body) then
    ignored := rowbell.record_check('rowbell.record', job.type, job.subject, body);   -- before the body becomes text
  end if;
  select c.scope, (select t.digest_key from rowbell.trackers t where t.subscription_id = job.tracker_id),
         (select s.digest from rowbell.serialized s
           where (s.tracker_id, s.key, s.worker_id, s.type_id) = (job.tracker_id, job.key, job.worker_id, job.type_id))
    into former from rowbell.tracked_copies c where c.subscription_id = job.tracker_id and c.key = job.key
     for key share;
  if found then   -- or else the row is gone, and the job of its delete follows
    if body is not null then
      present := sha256(uuid_send(former.digest_key) || convert_to(jsonb_build_array(job.tenant, body)::text, 'UTF8'));
    end if;
    if job.receiver_id is null then
      shared := coalesce(present, former.digest);
    elsif rowbell.scope_tenant(former.scope) is distinct from job.tenant or job.type is null then
      shared := former.digest;
      present := null;   -- nothing is sent, because no delete would follow
    -- After a backfill of another body, or of none because the row was briefly away, the receivers differ.
    elsif present = former.digest
          or former.digest is null and rowbell.serializer_is_wanted(
               rowbell.serialized_type(job.type, 'update'), job.tenant, job.receiver_id) is not true then
      shared := present;
    end if;
    insert into rowbell.serialized (tracker_id, key, worker_id, type_id, read_seq, digest)
      values (job.tracker_id, job.key, job.worker_id, job.type_id,
              pg_sequence_last_value('rowbell.events_seq_seq'), shared)
      on conflict on constraint serialized_pkey do update set read_seq = excluded.read_seq, digest = excluded.digest;
  end if;
  if present is not null and job.receiver_id is not null then
    perform rowbell.backfill_send_body(job.receiver_id, job.type, job.subject, job.key, job.tenant, body);
    perform rowbell.lastval_put(kept);
  elsif present is not null and present is distinct from former.digest then
    ignored := rowbell.record(job.type, job.subject, body, job.tenant, kept);
  end if;
  if completes and rowbell.worker_end_jobs(job.worker_id, job.ordered, job.stamp, array[job.job_seq], job.job_seq,
                                           job.job_seq) = '{}' then
    perform rowbell.worker_refuse_stale(array[token]);
  end if;
  return true;
end $$;
