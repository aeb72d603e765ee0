-- Stores the changes of a builder's batch, with the parts of objects/object_store.sql.

-- Follows the collection events among some jobs. They name no row, so they make no object event. Pages must read the
-- root again, and operators get one alert for each transaction, unless a migration has only converted columns.
create or replace function rowbell.object_follow_collections(declared rowbell.object_types, seqs bigint[]) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  root  constant rowbell.published := rowbell.published_named(declared.source ->> 'from');
  scope constant text := case when root.scope is not null or declared.settings ? 'scope_node' then '*' end;
  event record;
begin
  for event in
      select e.seq, p.name, w.columns, w.cause, w.quiet_writer
        from rowbell.object_followed_tables(declared) as table_name
        join rowbell.published p on p.name = table_name and p.tenant is null
       cross join rowbell.object_causes(declared, p.id, seqs) e
        left join rowbell.rewrites w on w.event_seq = e.seq
       where e.key is null order by e.seq loop
    if event.name <> root.name or declared.settings ? 'scope_node' then
      perform rowbell.object_stream(
        declared, array[rowbell.object_change_of(null, event.seq, scope => scope, of_child => true)]);
    end if;
    continue when event.columns is not null or event.quiet_writer is not null
               or event.name <> root.name and not rowbell.object_follows_children(declared);
    if rowbell.object_note(declared.subscription_id, 0, event.seq, 'alert') then
      perform rowbell.alert_record('rowbell.objects.skipped', root.name, jsonb_build_object(
        'root', root.name, 'table', event.name, 'seq', event.seq,
        'reason', coalesce(event.cause, 'a write was not captured by row')));
    end if;
  end loop;
end $$;

-- INTERNAL for dispatcher.
-- Stores the changes of some jobs, which are in their order. A wanted change becomes an event, unless its root is gone.
-- Returns the rows of build_batch. If a job must come again, so must all after it. The tables must still be locked.
--   seen      a snapshot from before they were read
--   fans_out  see objects_record
create or replace function rowbell.builder_store(
  plans rowbell.object_plan[], seqs bigint[], changes rowbell.object_change[], seen pg_snapshot, fans_out boolean)
returns table (job bigint, state text, problem text)
language plpgsql security definer set search_path = pg_catalog, pg_temp set lock_timeout = '1s'
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  builder   int;
  most      int;
  postponed bigint;
  plan      rowbell.object_plan;
  sources   jsonb[];   -- for each plan
  change    rowbell.object_change;
  failed    rowbell.object_change[];
  streamed  rowbell.object_change[];
  object    rowbell.built_object;
  objects   rowbell.built_object[];
  ignored   text;
begin
  if (cardinality(changes) > 0) is not true or pg_current_xact_id() is null then   -- it needs its id before any seq
    return;
  end if;
  builder := rowbell.plans_builder(plans, reads => false);
  most := rowbell.object_most_bytes();
  foreach change in array changes loop
    -- A stall has left rows unknown, unless the same job is slow again.
    if change.problem = 'later' or change.is_rewound and postponed is null and rowbell.timeout_is_used(0.5)
       and rowbell.has_unknown_mark(change.object)
       and not rowbell.overrun_counts(concat('children ', builder, '/', change.seq)) then
      postponed := least(postponed, change.seq);
    end if;
  end loop;
  foreach change in array changes loop
    if change.plan is distinct from plan.place then
      plan := plans[change.plan];
    end if;
    if change.slow_member is not null then
      perform rowbell.object_note(builder, (plan.declared).type_id, change.seq,
                                  rowbell.compute_slow_name(change, change.slow_member));
    elsif change.seq >= postponed or change.is_wanted and change.object is null and change.problem is null then
      continue;
    elsif not change.is_wanted and change.key is null then
      perform rowbell.object_follow_collections(plan.declared, array[change.seq]);
    elsif not change.is_wanted and change.problem is not null then   -- its tenant is in doubt
      perform rowbell.strand(builder, array[change.seq], needs_reset => true);
    elsif not change.is_wanted then
      streamed := array_append(streamed, change);
    elsif coalesce(change.problem, plan.privacy_problem) is not null then
      perform rowbell.object_note(builder, (plan.declared).type_id, change.seq,
                                  'poison ' || rowbell.object_change_name(change), nextval('rowbell.events_seq_seq'))
        where not (fans_out and change.of_child);   -- the claim that follows may poison another job of these children
      perform rowbell.compute_forget_slow(plan.declared, change) where not fans_out;   -- only a claimed job is poisoned
      change.problem := format('type %s: %s', plan.name,
                               rowbell.worded_for_type(coalesce(change.problem, plan.privacy_problem)));
      failed := array_append(failed, change);
    -- A root's own change is noted with its event. If another dispatcher has just built it, that fails.
    elsif not change.of_child or rowbell.object_note(builder, (plan.declared).type_id, change.seq,
                                                     rowbell.object_change_name(change), seen => seen) then
      sources[plan.place] := coalesce(sources[plan.place], rowbell.sources_note(plan.sources));
      change.object := rowbell.object_known(plan.declared, change.object);
      change.object := rowbell.object_zoned(plan.declared, change.object);   -- a call as its argument prevents inlining
      object := rowbell.object_built(plan.declared, change, plan.members, sources[plan.place], most);
      object.context_seq := change.seq;
      if change.of_child then
        object.context_seq := rowbell.object_context(plan.declared, change.scope, change.seq, null, not exists (
          select from rowbell.events e cross join rowbell.departures(plan.root, change.key, e) d
           where e.seq = change.seq and (d.fanned_out_at < e.occurred_at and d.seq < e.seq) is not true));
      end if;
      object.note := case when not change.of_child then rowbell.object_change_name(change) end;
      objects := array_append(objects, object);
      if change.is_rewound then
        perform rowbell.children_uncover(plan.declared, change.key, change.seq);
      end if;
    end if;
  end loop;
  ignored := rowbell.object_stream((plans[1]).declared, streamed);
  ignored := rowbell.objects_record(builder, objects, fans_out);
  if failed is not null or postponed is not null then
    return query select f.seq, '55000', string_agg(distinct f.problem, '; ') from unnest(failed) f group by f.seq
                 union all
                 select later, 'later', null from unnest(seqs) as later where later >= postponed;
  end if;
end $$;

-- INTERNAL for dispatcher, operator.
-- The same for a caller that need not be a dispatcher.
create or replace function rowbell.objects_store(
  plans rowbell.object_plan[], seqs bigint[], changes rowbell.object_change[], seen pg_snapshot, fans_out boolean,
  ticket text default rowbell.caller_ticket())
returns table (job bigint, state text, problem text)
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.plans_check(rowbell.caller_of(ticket), plans);
  return query select * from rowbell.builder_store(plans, seqs, changes, seen, fans_out);
end $$;
