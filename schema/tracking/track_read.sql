-- Reads the application's tables for a tracker, with the rights of the current user. One statement has a root's
-- columns, joins, computed members, filter and tenant.

-- INTERNAL for dispatcher, operator.
-- Computes the members of a row within the statement that reads it. It is STABLE, so it has that snapshot. Returns
-- the result of compute_call. `inputs` has the row's values. The timeout ends that statement too.
create or replace function rowbell.track_compute(computed jsonb, inputs jsonb, scope text) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  tenant constant text := coalesce(split_part(scope, chr(31), 1), '');
  result record;
begin
  if scope is null and computed -> 'needs_scope' = 'true' then
    return null;
  elsif rowbell.compute_scope_problem(computed, tenant) is not null then
    return jsonb_build_object('problem', rowbell.compute_scope_problem(computed, tenant));
  end if;
  result := rowbell.compute_call(computed, row((computed ->> 'wanted')::text[], inputs, null, tenant, null, false));
  if result.state = '57014' then
    raise query_canceled using column = result.member;
  elsif octet_length(result.object::text) > (computed -> 'most')::int then
    result.object := rowbell.object_cut(result.object, (computed -> 'most')::int);
  end if;
  return to_jsonb(result);
end $$;

-- Returns the reading of a tracked type. It leaves out the joins that are only followed, and has the computed members.
create or replace function rowbell.track_reading(reading rowbell.reading, settings jsonb) returns rowbell.reading
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  reading.joins := rowbell.object_members(settings);
  if settings ? 'computed' then
    reading.computes_by := 'rowbell.track_compute';
    reading.computed := settings -> 'computed' || jsonb_build_object(
      'needs_scope', settings ? 'scope_node',
      'wanted', array(select jsonb_path_query(settings, '$.computed.members.name') #>> '{}')::text);
  end if;
  return reading;
end $$;

-- Returns a reading of only those members of a root that fit into one document, together with the computed ones.
create or replace function rowbell.track_narrow_reading(plan rowbell.object_plan, key text) returns rowbell.reading
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  most    constant int := rowbell.index_document_max_bytes() * 0.49;
  reading rowbell.reading := rowbell.reading_narrowed(plan.reading, array(
    select jsonb_object_keys(rowbell.object_cut((rowbell.object_read_apart(plan, key)).object, most)) order by 1));
begin
  reading.computed := reading.computed || jsonb_build_object('most', most);
  return reading;
end $$;

-- Returns a root that has used up the timeout. Its scope is found by keys alone, which cannot be slow.
create or replace function rowbell.track_slow(plan rowbell.object_plan, key text, member text)
returns rowbell.object_change
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  scopes constant jsonb := (rowbell.object_scopes(plan, false, array[key])).scopes;
begin
  return rowbell.object_change_of(plan.place, 0, key, case when not scopes ? key then 'delete' end, scopes ->> key,
                                  of_child => true, problem => rowbell.object_slow_problem(plan, key, member));
end $$;

-- Returns the present objects of the first of these keys, and of at least one. A root that is gone, fails the filter
-- or has lost its parent has no object. If its row could not even be looked up, it has a problem and the op `delete`.
-- Errors that all roots would have are raised. is_preview: a problem may quote values.
create or replace function rowbell.track_read(plan rowbell.object_plan, keys text[], is_preview boolean default false)
returns rowbell.object_change[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  room     constant int := 4 * 1024 * 1024;   -- of the objects; the session holds several copies of them
  read     record;
  computed jsonb;
  present  rowbell.object_change;
  objects  rowbell.object_change[] := '{}'::rowbell.object_change[];
begin
  if plan.problem is not null then
    raise exception '%', plan.problem using errcode = 'object_not_in_prerequisite_state';
  end if;
  for read in select * from rowbell.documents_read(plan.reading, plan.root, keys, room => room) loop
    exit when read.postponed;
    if read.is_large then
      exit when objects <> '{}' and rowbell.index_turn_is_over();
      begin
        select * into read from rowbell.documents_read(rowbell.track_narrow_reading(plan, read.key), plan.root,
                                                       array[read.key], room => room);
      exception when query_canceled then
        if not rowbell.timeout_is_used(1) then
          raise;
        end if;
        read.slow_member := '';
      end;
    end if;
    if read.slow_member is not null then
      return array_append(objects, rowbell.track_slow(plan, read.key, read.slow_member));
    end if;
    present := rowbell.object_change_of(
      plan.place, 0, read.key, case when read.problem is not null and not read.is_large then 'delete' end,
      of_child => true, problem => read.problem);
    present.object := read.document::jsonb;
    computed := present.object -> 'rowbell_computed';
    if computed ->> 'state' is not null then
      present.problem := rowbell.compute_label(computed ->> 'member') || ': ' || case
        when is_preview then computed ->> 'message'
        else rowbell.compute_error_shown(computed ->> 'state', computed ->> 'message') end;
      if rowbell.compute_error_is_of_type(plan, computed ->> 'state') then
        raise exception '%', present.problem using errcode = 'object_not_in_prerequisite_state';
      end if;
    end if;
    present.problem := coalesce(present.problem, computed ->> 'problem');
    if present.problem is not null or computed #> '{object,rowbell_where}' = 'false'
       or read.scope is null and (plan.reading).scope_node is not null then
      present.object := null;
      present.scope := case when present.problem is not null then read.scope end;   -- for track_stream_failed
    elsif present.object is not null then
      if computed is not null then
        present.object := present.object - 'rowbell_computed' || (computed -> 'object') - 'rowbell_where';
      end if;
      if rowbell.has_whole_rows((plan.declared).settings) then
        present.digest := decode(present.object ->> 'rowbell_digest', 'hex');
        present.object := present.object - 'rowbell_digest';
      end if;
      present.scope := read.scope;
      present.is_cut := not present.object ?& plan.members;
    end if;
    objects := array_append(objects, present);
  end loop;
  return objects;
end $$;

-- Returns the roots that the `searches` of track_open lead to. If they are too many, or cannot be found, `walk_seq` has
-- the job that needs a walk.
create or replace function rowbell.track_search(
  plan rowbell.object_plan, searches jsonb, out roots rowbell.due_roots[], out walk_seq bigint)
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  search  record;
  parents record;
begin
  for search in
      select s.node, array_agg(s.link) as links, array_agg(s.first_seq) as firsts, array_agg(s.last_seq) as lasts,
             min(s.first_seq) as first_seq
        from jsonb_to_recordset(searches) as s (node int, link jsonb, first_seq bigint, last_seq bigint)
       group by s.node loop
    parents := rowbell.join_parents(plan.reading, plan.root, search.node, search.links, null, null);
    if parents.keys is null or parents.more or cardinality(roots) > rowbell.join_search_rows() then
      walk_seq := least(walk_seq, search.first_seq);
    else
      roots := roots || array(
        select rowbell.due_root(f.key, search.firsts[f.place], search.lasts[f.place])
          from unnest(parents.keys, parents.places) as f (key, place) where octet_length(f.key) <= 1024);
    end if;
  end loop;
exception when others or query_canceled then
  if sqlstate in ('55006', '55P03')
     or rowbell.error_spares_no_table(sqlstate) and not (sqlstate = '57014' and rowbell.timeout_is_used(1)) then
    raise;
  end if;
  walk_seq := (select min((s -> 'first_seq')::bigint) from jsonb_array_elements(searches) as s);
end $$;

-- Gives new roots the tenants of their parents, so that an import takes only its own tenant's turns.
create or replace function rowbell.track_guess_tenants(plan rowbell.object_plan, roots rowbell.due_roots[])
returns rowbell.due_roots[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  scopes jsonb;
begin
  scopes := (rowbell.object_scopes(
    plan, false, array(select r.key from unnest(roots) r where r.tenant is null))).scopes;
  return array(select rowbell.due_root(r.key, r.first_seq, r.last_seq,
                                       coalesce(r.tenant, split_part(scopes ->> r.key, chr(31), 1)), r.root_seq)
                 from unnest(roots) r);
exception when others then   -- the read of the objects reports it
  return roots;
end $$;
