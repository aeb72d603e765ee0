-- Remedies for objects that a file manages (docs/apply.md). The next apply would undo a command that changes their
-- options, so the remedy is a change of the file.

-- Returns a message with the keys of the file in place of a command that changes a table of a file. A command that
-- names no table gets the keys as an alternative.
create or replace function rowbell.remedy_as_entry(message text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  command constant text[] := regexp_match(message, '((?:run )?rowbell table set (.+) --([a-z]+) ([^ ]+))');
  file    text;
begin
  if command[2] <> 'TABLE' then
    select m.file into file from rowbell.managed m join rowbell.published_tables() p on p.id = m.published_id
     where p.relation::text = command[2];
    return case when file is null then message
                else replace(message, command[1], format('in rowbell.yaml (name: %L), give table %s `%s: [%s]`',
                                                         file, command[2], command[3], command[4])) end;
  end if;
  return message || case when message ~ 'rowbell table set|rowbell[.]set_published'
                         then ' If a file declares it, change its entry there instead.' else '' end;
end $$;

-- Returns the file that manages the object of a finding, and what must change in it. `change` is NULL if the remedy
-- leaves the options as they are. `rest` has the remedy's other commands.
create or replace function rowbell.finding_file(
  problem text, subject text, remedy text, out file text, out change text, out rest text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  names       constant text[] := string_to_array(substring(subject from '^(?:subscriptions?|jobs of) (.*)'), ', ');
  publication rowbell.published;
begin
  if names is not null then
    with declared as (
      select m.file, s.name from rowbell.managed m join rowbell.subscriptions s on s.id = m.subscription_id
       where s.name = any (names))
    select (select min(d.file) from declared d),
           string_agg('give subscription ' || d.name || ' the key for ' || words[2], ', and ' order by c.place),
           string_agg(btrim(c.command[1]), ' && ' order by c.place) filter (where d.name is null)
      into file, change, rest
      from regexp_matches(remedy, '(?:''[^'']*''|[^''&])+', 'g') with ordinality as c (command, place)
     cross join regexp_match(btrim(c.command[1]), '^rowbell subscription set ([^ ]+) (.*)') as words
      left join declared d on d.name = words[1];
    return;
  elsif problem = 'table is gone' then
    select m.file, 'take the table out' into file, change from rowbell.managed m
     where m.published_id = substring(remedy from '[0-9]+$')::int;
    return;
  elsif remedy !~ 'rowbell.(set_)?publish|rowbell table set' then
    return;
  end if;
  publication := rowbell.published_of(
    (select c.oid from pg_class c
      where c.relname = replace(coalesce(substring(subject from '[.]"((?:[^"]|"")+)"$'),
                                         substring(subject from '[^.]+$')), '""', '"')::name
        and c.oid::regclass::text = subject));
  select m.file into file from rowbell.managed m where m.published_id = publication.id;
  change := case
    when remedy ~ 'set_published.*[{]"' then format('give table %s %s', subject, substring(remedy from '[{]".*[}]'))
    when exists (select from rowbell.published_columns(publication) c where c.was is distinct from c.now) then
      format('give table %s its present columns, as in %s', subject, rowbell.published_options(publication)) end;
end $$;

-- Returns the detail, remedy and advice of a finding as they apply if a file manages its object.
create or replace function rowbell.doctor_in_file(
  problem text, subject text, inout detail text, inout remedy text, inout advice text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  file   text;
  change text;
  rest   text;
begin
  if not exists (select from rowbell.managed) then
    return;
  end if;
  detail := rowbell.remedy_as_entry(detail);
  select * into file, change, rest from rowbell.finding_file(problem, subject, remedy);
  if file is not null and change is not null then
    -- What follows the change, such as a requeue, must not run while the file is unchanged.
    advice := concat_ws(' ', format('First change rowbell.yaml (name: %L): %s.', file, change),
                        'After the apply, run `' || rest || '`.', advice);
    remedy := case problem when 'table is gone' then 'rowbell apply --prune' else 'rowbell apply' end;
  elsif file is not null
        and advice ~* '(table|subscription) set|change the subscription|another condition|correct the URL|'
                      'add it again|max_in_flight' then
    advice := advice
              || format(' rowbell.yaml (name: %L) manages it: change options there, and run `rowbell apply`.', file);
  end if;
end $$;
