-- Examines computed members and makes their function, with the rights of who sets the source. The examination only
-- refuses: the rights that readers need follow from the text (compute_text.sql).

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Returns the built-in type that a probe's result is written as, or why the probe is refused. It looks at the parse
-- tree of a view that it rolls back, because pg_depend leaves out all that is built in.
create or replace function rowbell.compute_examine(home text, probe text, out result text, out problem text)
language plpgsql set search_path = pg_catalog, pg_temp set standard_conforming_strings = on
set exit_on_error = off as $$
declare
  -- The built-in functions that are stable only because of a setting, the clock, or the types of their arguments.
  harmless constant text :=
    '^(jsonb?_|date|time|interval_|enum_|(plain|phrase|websearch_)?to_(char|date|number|time|json|ts)|'
    '(age|anytextcat|array_to_json|array_to_string|concat|concat_ws|convert|convert_from|convert_to|extract|format|'
    'generate_series|length|make_timestamptz|money|now|numeric|overlaps|quote_literal|quote_nullable|row_to_json|'
    'textanycat)$)';
  viewed   constant text := format('%I.%I', home, 'rowbell_probe_' || pg_backend_pid());
  extended constant text := (select string_agg(distinct o.oprnamespace::regnamespace::text, ', ') from pg_operator o
                              where o.oid >= 16384 and o.oprname = '=');
  tree     text;
  other    text;
  hint     text;
begin
  execute format('create view %s as %s', viewed, probe);
  select r.ev_action, case when t.oid < 16384 then t.typname when t.typtype = 'e' then 'text' else 'jsonb' end
    into tree, result
    from pg_rewrite r join pg_attribute a on a.attrelid = r.ev_class and a.attnum = 1
    join pg_type d on d.oid = a.atttypid join pg_type t on t.oid = coalesce(nullif(d.typbasetype, 0), d.oid)
   where r.ev_class = viewed::regclass;
  problem := coalesce(
    (select format('it cannot read %s in this way: name a table of the application after FROM or JOIN, without ONLY',
                   m[1]::oid::regclass)
       from regexp_matches(tree, ' :relid ([0-9]+)', 'g') as m where m[1]::oid not in (0, viewed::regclass) limit 1),
    (select format('function %s may read or change what Rowbell cannot see: use tables and immutable functions',
                   f.proname)
       from regexp_matches(tree, ' :(?:funcid|opfuncid|aggfnoid|winfnoid) ([0-9]+)', 'g') as m
       join pg_proc f on f.oid = m[1]::oid
      where f.provolatile = 'v' or f.provolatile = 's' and (f.oid >= 16384 or f.proname !~ harmless) limit 1));
  -- Without its schema, a type such as citext would be compared as text, and no error would say so.
  if problem is null and extended is not null then
    other := format('drop view %1$s; set local search_path = pg_catalog, %2$s, pg_temp; create view %1$s as %3$s; '
                    'set local search_path = pg_catalog, pg_temp', viewed, extended, probe);
    execute other;
    select format('the operator %1$s of type %2$s is not built in: write operator(%3$s.%1$s), or cast both sides',
                  o.oprname, o.oprleft::regtype, o.oprnamespace::regnamespace) into problem
      from (select regexp_matches(r.ev_action, ' :opno ([0-9]+)', 'g')
              from pg_rewrite r where r.ev_class = viewed::regclass
            except all
            select regexp_matches(tree, ' :opno ([0-9]+)', 'g')) as n (m)
      join pg_operator o on o.oid = n.m[1]::oid and o.oid >= 16384;
  end if;
  raise sqlstate 'RB000';
exception
  when sqlstate 'RB000' then
    null;
  when lock_not_available or transaction_rollback then
    raise;
  when others then
    get stacked diagnostics hint = pg_exception_hint;
    problem := concat_ws(': ', sqlerrm, case
      when sqlstate in ('42883', '42704') then 'check the types, and write what is not built in with its schema'
      when sqlstate = '42P16' then 'a field is one value: put several in jsonb_build_object'
      when sqlerrm like 'relation % does not exist'
        then 'write a table''s name in the database, not its published name, right after FROM or JOIN and without ONLY'
      when hint <> '' then hint
      when sqlstate in ('42702', '42703')
        then 'write a column of the root as new.NAME, and a text in single quotes, within double ones in YAML' end);
end $$;

-- INTERNAL for everybody. Public functions call it with their caller's rights.
-- Does the work that compute_work has described. The function's comment has the types of the members, for contracts.
create or replace function rowbell.compute_install(work jsonb) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  member  record;
  results jsonb := '{}'::jsonb;
begin
  if work ? 'unused' then
    execute format('drop function %s', array_to_string(rowbell.call_texts(work, 'unused'), ', '));
  end if;
  if not work ? 'create' then
    return;
  end if;
  for member in select p.key, e.* from jsonb_each_text(work -> 'probes') p
                 cross join rowbell.compute_examine(work ->> 'schema', p.value) e loop
    perform rowbell.refuse('rowbell.set_type_source', replace(
      format('compute %s: ', member.key), 'compute rowbell_where', 'track: where')
      || coalesce(member.problem, case member.result when 'timestamp' then work -> 'zoneless' ->> member.key end));
    results := results || jsonb_build_object(member.key, case
      when member.result = 'timestamp' and work ->> 'timestamps' = 'utc' then 'timestamptz' else member.result end);
  end loop;
  execute work ->> 'create';
  -- A dump may lose its grants, so the function checks its caller itself (compute_admit).
  execute format('grant execute on function %1$s to public; comment on function %1$s is %2$L; '
                 'alter function %1$s owner to %3$I', work ->> 'function', results, work ->> 'owner');
end $$;
