-- The check of rowbell.doctor for the indexes that an upgrade leaves out, because building them would stop writes.
-- Everything works without them.

-- Reports the next step for each such index: build it, build it again after an interruption, or drop what is left over.
create or replace function rowbell.doctor_indexes() returns setof rowbell.finding
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  with wanted (name, relation, definition, least_size, replaces, effect) as (values
    -- 0019_rows.sql explains these two.
    ('stream_log_subject', 'stream_log', $$((name || '/' || coalesce(key, '')) collate "C", (position + 0))$$,
     '0', null, 'replays of single rows read more of the log'),
    ('stream_log_tenant', 'stream_log',
     '(split_part(scope, chr(31), 1), (position + 0)) where strpos(scope, chr(31)) > 0',
     '0', null, 'replays of scope prefixes read more of the log'),
    -- An event enters it when a relay marks it, so writers add no entry. `left` keeps a long subject within the limit
    -- of an entry. See rowbell.subject_seqs.
    ('events_subject', 'events',
     '(left(subject, 100) collate "C") where fanned_out_at is not null and subject is not null',
     '64 MB', null, 'a search by subject reads the events of all subjects'),
    -- New attempts fill the pages that pruning has freed. With one interval for a range of pages, that interval would
    -- then cover the whole retention.
    ('attempts_time', 'attempts_stored',
     'using brin (started_at timestamptz_minmax_multi_ops) with (autosummarize = on)',
     '64 MB', 'attempts_started', 'a search by time also reads all newer attempts')),
  present as (
    select w.*, w.relation = 'stream_log' as of_stream, i.indisvalid as is_valid
      from wanted w left join pg_index i on i.indexrelid = to_regclass('rowbell.' || w.name))
  select case when p.of_stream then 'stream index is missing' else 'table index is missing' end,
         null, p.name, concat(p.effect, case when not p.is_valid then '; its build is running, or has failed' end),
         rowbell.remedy_of(sql => case
           when p.is_valid is null
           then format('create index concurrently %I on rowbell.%I %s', p.name, p.relation, p.definition)
           else format('reindex index concurrently rowbell.%I', p.name) end)
    from present p
   where not p.is_valid
      or p.is_valid is null and pg_relation_size(to_regclass('rowbell.' || p.relation)) >= pg_size_bytes(p.least_size)
  union all
  -- An interrupted REINDEX leaves NAME_ccnew or NAME_ccold.
  select 'table index is unused', null, c.relname::text, format('%s has taken its place', p.name),
         rowbell.remedy_of(sql => format('drop index concurrently rowbell.%I', c.relname))
    from present p
    join pg_index i on i.indrelid = to_regclass('rowbell.' || p.relation)
    join pg_class c on c.oid = i.indexrelid
   where p.is_valid and (c.relname = p.replaces or not i.indisvalid and starts_with(c.relname, p.name || '_cc'));
end;
