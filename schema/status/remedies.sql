-- A check of doctor returns its remedy as data (the type rowbell.remedy in tables.sql). These functions make it, and at
-- last word it: for a shell, as SQL, or as a change of rowbell.yaml.

-- Makes a remedy from the fields that a check names.
create or replace function rowbell.remedy_of(
  sql text default null, shell text default null, command text[] default null, test text default null,
  subscription text default null, relation regclass default null, options jsonb default null, deletes int default null,
  shared text[] default null, mend text[] default null, variant text default '', quote text default null)
returns rowbell.remedy
language sql immutable
return row(sql, shell, command, test, subscription, relation, options, deletes, shared, mend, variant,
           quote)::rowbell.remedy;

-- Returns the class of the jobs that a remedy selects, or NULL if it selects any.
create or replace function rowbell.remedy_class(remedy rowbell.remedy) returns text
language sql immutable
return (remedy).command[array_position((remedy).command, '--class') + 1];

-- Returns the file that manages the table of a remedy, and what must change in it. `change` is NULL if the remedy
-- leaves the table's options as they are.
create or replace function rowbell.remedy_in_table_entry(remedy rowbell.remedy, out file text, out change text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  publication constant rowbell.published := (
    select rowbell.published_of(remedy.relation) from rowbell.managed where remedy.relation is not null limit 1);
begin
  select m.file into file from rowbell.managed m where m.published_id = coalesce(remedy.deletes, publication.id);
  change := case
    when file is null then null
    when remedy.deletes is not null then 'take the table out'
    when remedy.options is not null then format('give table %s %s', remedy.relation, remedy.options)
    when exists (select from rowbell.published_columns(publication) c where c.was is distinct from c.now) then
      format('give table %s its present columns, as in %s', remedy.relation,
             rowbell.published_options(rowbell.published_written(publication)))
  end;
end $$;

-- Words the remedies of a finding, and adds to its advice. `file` manages its subscriptions, or is NULL. The next apply
-- would undo a command that changes an option of a managed object, so the remedy is then a change of the file.
create or replace function rowbell.remedies_worded(
  remedies rowbell.remedy[], file text, advises_options boolean,
  inout advice text, out remedy text, out run_in text, out commands jsonb)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  first  constant rowbell.remedy := remedies[1];
  step   rowbell.remedy;
  change text;
begin
  commands := '[]';
  foreach step in array remedies loop
    if step.test is not null then
      commands := commands || jsonb_build_array(array['subscription', 'test', step.test]);
    elsif step.subscription is not null and file is null then
      commands := commands || jsonb_build_array(
        array['subscription', 'set', step.subscription, '--condition', step.options ->> 'condition']);
    elsif step.subscription is not null then
      change := concat_ws(', and ', change, format('give subscription %s the key for --condition %L',
                                                   step.subscription, step.options ->> 'condition'));
    end if;
    if step.command is not null then
      commands := commands || jsonb_build_array(step.command);
    end if;
  end loop;
  commands := nullif(commands, '[]');
  if first.relation is not null or first.deletes is not null then
    select * into file, change from rowbell.remedy_in_table_entry(first);
  end if;

  if change is not null then
    -- What follows the change, such as a requeue, must not run while the file is unchanged.
    advice := concat_ws(' ', format('First change rowbell.yaml (name: %L): %s.', file, change),
                        'After the apply, run `' || rowbell.shell_line(commands) || '`.', advice);
    commands := case when first.deletes is null then '[["apply"]]'::jsonb else '[["apply", "--prune"]]' end;
  elsif file is not null and advises_options then
    advice := format('%s rowbell.yaml (name: %L) manages it: change options there, and run `rowbell apply`.',
                     advice, file);
  end if;
  -- The advice for a private address names these settings itself.
  if first.test is not null and first.variant not in ('egress', 'customer egress')
     or '--test' = any (first.command) then
    advice := concat_ws(' ', advice, 'The test needs the dispatchers'' ROWBELL_SECRET_KEY and ROWBELL_ALLOW_EGRESS,',
                        'or ROWBELL_ALLOW_CUSTOMER_EGRESS for a customer''s endpoint.',
                        case when first.test is null then 'If this shell lacks them, leave out `--test`.'
                             else 'If this shell lacks them, run only the second command.' end);
  end if;
  remedy := coalesce(rowbell.shell_line(commands), first.shell, first.sql);
  run_in := case when commands is null and first.shell is null then 'sql' else 'shell' end;
end $$;
