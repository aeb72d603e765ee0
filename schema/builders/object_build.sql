-- Runs a builder's statement for a batch of its jobs.

-- Does some jobs of a tracker, as a dispatcher or a test does. Returns the rows of build_batch.
create or replace function rowbell.track_jobs(plan rowbell.object_plan, seqs bigint[], fans_out boolean)
returns table (seq bigint, state text, problem text)
language plpgsql strict set search_path = pg_catalog, pg_temp set lock_timeout = '1s' as $$
declare
  postponed bigint[];
begin
  if rowbell.index_turn_length() is null then
    return query select * from rowbell.track_test_batch(plan, seqs);
    return;
  end if;
  postponed := rowbell.track_batch(plan, seqs, fans_out);
  if postponed <> '{}' then
    return query select unnest(postponed), 'later', null;
  end if;
end $$;

-- Builds the events of all types of a builder for some of its jobs. Returns a row for each job that is not done, with a
-- state as in index_read. fans_out: see objects_record.
--
-- A kept statement that is missing or out of date is compiled anew. After any other error, the statement reads each
-- root alone. If that fails too, it gets fewer and fewer jobs, until it succeeds or has found the culprit.
-- After the timeout nothing more may be read, so all jobs get 57014: see slow_jobs.sql.
create or replace function rowbell.build_batch(builder int, seqs bigint[], fans_out boolean)
returns table (seq bigint, state text, problem text)
language plpgsql set search_path = pg_catalog, pg_temp set jit = off set plan_cache_mode = force_generic_plan
set lock_timeout = '1ms' as $$
declare
  kept     constant text := rowbell.builder_kept(builder);
  ignored  constant text := rowbell.table_settings();
  way      text := case when kept is null then 'anew' else 'kept' end;
  due      bigint[] := seqs;
  begun    text[];
  query    text;
begin
  loop
    begin
      if way = 'kept' then
        return query execute format('execute %I (%L, %L)', kept, seqs, fans_out);
        if rowbell.index_turn_is_over() then   -- its plan may be for much smaller tables
          perform rowbell.keep_clear(kept);
        end if;
        return;
      elsif way = 'anew' and rowbell.keep_clear(kept) then
        begun := rowbell.keep_begin(kept, rowbell.builder_stamp(builder));
      end if;
      query := rowbell.builder_sql(builder, alone => way = 'alone');
      if way = 'anew' and begun is not null then
        perform rowbell.keep_query(kept, begun, rowbell.builder_stamp(builder), '{bigint[],boolean}', query);
      end if;
      return query execute query using due, fans_out;
      exit;
    exception when others or query_canceled then
      if rowbell.timeout_is_used(1)
         and not exists (select from rowbell.trackers t where t.subscription_id = builder) then
        return query select job, '57014', sqlerrm from unnest(seqs) as job;
        return;
      elsif way = 'kept' and rowbell.kept_may_be_outdated(sqlstate) then
        way := 'anew';
      elsif sqlstate in ('55006', '55P03') then
        return query select job, '55006', sqlerrm from unnest(seqs) as job;
        return;
      elsif rowbell.error_spares_no_table(sqlstate) or way = 'alone' and rowbell.index_turn_length() is null then
        raise;
      elsif way <> 'alone' then
        way := 'alone';
      elsif cardinality(due) > 1 then
        due := array(select unnest(due) order by 1 limit cardinality(due) / 2);
      else
        return query select due[1], sqlstate, sqlerrm;
        exit;
      end if;
    end;
  end loop;
  return query select job, 'later', null from unnest(seqs) as job where job <> all (due);
end $$;

-- INTERNAL for dispatcher, operator.
-- The same for jobs that the caller has claimed, and ends itself.
create or replace function rowbell.build_objects(builder int, seqs bigint[])
returns table (seq bigint, state text, problem text)
language sql set search_path = pg_catalog, pg_temp
begin atomic
  select * from rowbell.build_batch(builder, seqs, fans_out => false);
end;
