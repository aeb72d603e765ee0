-- A change of the configuration reads the problems of the entries that it can affect, stores, and reads them again:
--
--   known := rowbell.change_begin(caller, entries);
--   ...
--   perform rowbell.change_end(caller, entries, known, ...);
--
-- It is refused for a new problem. One that was there before is not refused, because an upgrade or a migration may have
-- made it, and must not stop a deploy. There are two calls, because only the caller's own rights can make the triggers
-- and functions between them.

-- Returns what tells a problem from others. It outlasts a rename. A type that cannot work has only one reason at a
-- time, so that is left out.
create or replace function rowbell.problem_key(kind text, id int, rule text, detail text) returns text
language sql stable
return concat_ws(' ', kind, id, rule, case when rule <> 'object type cannot work' then detail end);

-- True if a problem is not among those from before a change.
create or replace function rowbell.problem_is_new(key text, known text[]) returns boolean
language sql immutable
return (key = any (known)) is not true;

-- Returns the keys of the problems that some entries have before a change.
create or replace function rowbell.change_begin(caller name, entries rowbell.entries) returns text[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select rowbell.problem_key(p.kind, p.id, p.rule, p.detail)
                 from rowbell.problems(caller, entries, 'early') p);
end $$;

-- Returns their problems after the change, each as one `text`.
create or replace function rowbell.change_problems(
  caller name, entries rowbell.entries, known text[], mildest rowbell.severity)
returns table (kind text, name text, owner name, severity rowbell.severity, text text, is_new boolean)
language plpgsql stable rows 1 set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select p.kind, p.name, p.owner, p.severity, concat_ws('. ', p.detail, p.remedy),
           rowbell.problem_is_new(rowbell.problem_key(p.kind, p.id, p.rule, p.detail), known)
      from rowbell.problems(caller, entries, mildest) p;
end $$;

-- Raises the error for a problem that a change makes in other entries than its own.
create or replace function rowbell.change_refuse(named text, problem text) returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  raise exception 'rowbell: nothing was changed, because that would break %: %', named, rtrim(problem, '.')
    using errcode = 'invalid_parameter_value', hint = 'Change that first, or change both in one rowbell.yaml.';
end $$;

-- Ends a change. It raises an error for a new problem down to the severity `refused` (NULL: none), and warns of the
-- others down to `mildest`. Another role's entry must not block the owner of a table, so it only gets a warning.
--   changed  the entry of a command or a function, such as `table posts`; NULL for a document
create or replace function rowbell.change_end(
  caller name, entries rowbell.entries, known text[], changed text, refused rowbell.severity,
  mildest rowbell.severity default 'early')
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  told record;
begin
  for told in
      select p.text, is_own and p.severity <= refused as is_refused, is_changed,
             case when is_own then left(string_agg(p.kind || ' ' || p.name, ', ' order by p.name), 300)
                  else format('%ss of other owners (%s)', p.kind, count(*)) end as named
        from rowbell.change_problems(caller, entries, known, mildest) with ordinality p
       cross join rowbell.may_manage(caller, p.owner) as is_own
       cross join lateral (select coalesce(p.kind || ' ' || p.name = changed, true)) as c (is_changed)
       where p.is_new
       group by p.kind, p.text, p.severity, is_own, is_changed
       order by is_refused desc, is_changed desc, p.severity = 'early', min(p.ordinality) loop
    if told.is_refused is not true then
      raise warning 'rowbell: %: %', told.named, told.text;
    elsif told.is_changed then
      raise exception 'rowbell: %: %', told.named, told.text using errcode = 'invalid_parameter_value';
    else
      perform rowbell.change_refuse(told.named, told.text);
    end if;
  end loop;
end $$;
