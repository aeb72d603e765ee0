-- Moves aside the functions of earlier versions whose parameters or result have changed, or that are gone. PostgreSQL cannot replace
-- them in place, and an object of the application may depend on one. upgrade_after.sql finds them by their new names.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

do $$
declare
  earlier record;
begin
  for earlier in
      select f.oid::regprocedure as signature, f.proname
        from (values
               -- The second value is set where only the result differs: it is a column that today's function has.
               ('add_index(text, text[], text, jsonb)', null),
               ('add_webhook(text, text, text[], text, jsonb)', null),
               ('attempt_log(text, text, int)', null),
               ('capture_functions(oid)', null),
               ('capture_text_sql(oid, text)', null),
               ('column_is(oid, name, oid)', null),
               ('doctor()', 'severity'),
               ('hold_jobs(int)', null),
               ('index_column_sql(oid, name)', null),
               ('index_document_sql(text[])', null),
               ('index_options_check(jsonb)', null),
               ('index_plain_type(oid)', null),
               ('index_tables_check(name, text[], jsonb)', null),
               ('index_walk_save(int, text, bigint, text, text, bigint)', null),
               ('job_is_requeuable(rowbell.jobs_waiting, rowbell.subscriptions, text[])', null),
               ('publish(regclass, name, name, name[], name[], text, boolean)', null),
               ('publish(regclass, name, name, name[], name[], text, boolean, text, boolean)', null),
               ('publish_begin(oid, text, name[], name, name, name[], boolean, name)', null),
               ('publish_end(oid, name, boolean)', null),
               ('publish_proof()', null),
               ('publish_triggers(int, oid)', null),
               ('published_now(oid[])', 'subscope'),
               ('receipt_status(text)', 'first_seq'),
               ('record(text, text, jsonb, text)', null),
               ('replace_function(text, regprocedure)', null),
               ('replay(text, timestamptz, timestamptz, bigint, int, boolean)', null),
               ('requeue_events(bigint[], timestamptz, timestamptz, boolean)', null),
               ('requeue_jobs(text, bigint[], timestamptz, timestamptz, boolean)', null),
               ('truncate_is_covered(oid, text, text)', null),
               ('unblock_subjects(int)', null)) as v (signature, new_column)
        join pg_proc f on f.oid = to_regprocedure('rowbell.' || v.signature)
       where (v.new_column = any (f.proargnames)) is not true
      union
      select f.oid::regprocedure, f.proname from pg_proc f
       where f.pronamespace = 'rowbell'::regnamespace
         and (f.proname in ('lowest_open_seq', 'worker_lease', 'worker_lock_heads', 'worker_release_held', 'worker_unblock')
              -- Version 12 changed how indexes read and write.
              or to_regproc('rowbell.index_reading_max_bytes') is null
                 and f.proname in ('index_document_sql', 'index_next_keys', 'index_next_keys_sql', 'index_problem', 'index_read',
                                   'index_read_keys', 'index_read_rows', 'index_rows_sql', 'index_table_sql', 'index_walk_rows',
                                   'index_walk_step', 'index_write', 'index_write_keys')) loop
    execute format('alter function %s rename to %I', earlier.signature, earlier.proname || '_before_25');
  end loop;
end $$;
