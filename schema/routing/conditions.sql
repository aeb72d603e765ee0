-- A condition is a subscription's jsonpath, which must be true for an event's data. The relay evaluates the conditions of all
-- subscriptions, so each must be fast on any data.
--
-- Conditions use a subset of jsonpath whose cost is linear in the data. Each step of a path goes from a value to values inside it and
-- visits each at most once. These forms break that rule and are refused: `.**` (visits a value and its contents), `[0,0]` (a value
-- twice), `[$.i]` and `$` inside a filter (all data again for each item), a comparison of two paths (each item with each), like_regex.

-- Returns what is wrong with a condition and where, or NULL if it is in the subset.
--
-- It checks the canonical text that PostgreSQL prints. The stored condition is parsed from the same text, so exactly the checked form
-- is evaluated. Each token becomes one letter, and the grammar reduces the letters until one is left. Unknown syntax is refused.
create or replace function rowbell.condition_problem(condition jsonpath) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  path_text constant text := condition::text;
  most_characters constant int := 1000;
  most_paths constant int := 16;
  most_subscripts constant int := 6;   -- in one path and its filters. Lax mode lets [0] stay on the same value, so each costs a pass over all items.
  subscripts int := 0;
  is_strict constant boolean := starts_with(path_text, 'strict ');
  rest text := case when is_strict then substr(path_text, 8) else path_text end;
  token text;
  letter text;
  letters text := '';   -- the tokens so far
  opened text := '';    -- the open brackets: (, or ? for a filter
  before text;
  paths int := 0;
  root text;
  done text;
begin
  if length(path_text) > most_characters then
    return format('it is longer than %s characters, as PostgreSQL writes it', most_characters);
  end if;
  if path_text::jsonpath::text <> path_text then
    return 'its canonical text parses as a different condition';
  end if;

  while rest <> '' loop
    select t.letter, substring(rest from t.pattern) into letter, token
      from (values (1, 'm', '^\."(?:[^"\\]|\\.)*"'),          -- ."name"
                   (2, 'm', '^\[(?:[0-9]+|last|\*)\]'),       -- [0] [last] [*]
                   (3, 'm', '^\.\*(?!\*)'),                   -- .*
                   (4, 't', '^\.(?:type|size)\(\)'),
                   (5, 's', '^"(?:[^"\\]|\\.)*"'),
                   (6, 'n', '^(?:-?[0-9]+(?:\.[0-9]+)?|true\M|false\M|null\M)'),
                   (7, '=', '^ (?:==|!=|<=|>=|<|>) '),
                   (8, '^', '^ starts with (?=")'),
                   (9, '&', '^ (?:&&|\|\|) '),
                   (10, 'u', '^ is unknown'),
                   (11, '!', '^!(?!=)'),
                   (12, 'e(', '^exists \('),
                   (13, '?(', '^\?\('),
                   (14, '(', '^\('),
                   (15, ')', '^\)'),
                   (16, '$', '^\$(?!")'),
                   (17, '@', '^@')) as t (place, letter, pattern)
     where rest ~ t.pattern order by t.place limit 1;
    if not found then
      return format('at %s: %s', left(ltrim(rest), 30), case
        when rest ~ '^\.\*\*' then '** looks at everything inside of a value, at every depth'
        when rest ~ '^ like_regex' then 'a regular expression may take any time'
        when rest ~ '^ [-+*/%] |^-' then 'there is no arithmetic'
        when rest ~ '^\$"' then 'there are no variables'
        when rest ~ '^\[' then 'an index is one number, last or *'
        when rest ~ '^\.' then 'the only methods are size() and type()'
        else 'this is not allowed' end);
    end if;
    if letter = '$' and strpos(opened, '?') > 0 then
      return format('at %s: $ inside of a filter looks at everything again, for each item; use @', left(rest, 30));
    elsif letter = '?(' and strpos(opened, '?') > 0 then
      return format('at %s: a filter inside of a filter', left(rest, 30));
    end if;
    subscripts := case when letter = '$' then 0 else subscripts + starts_with(token, '[')::int end;
    if subscripts > most_subscripts then
      return format('at %s: a path with its filters has at most %s subscripts such as [0] or [*]', left(rest, 30), most_subscripts);
    end if;
    paths := paths + case when letter in ('$', '@') then 1 else 0 end;
    opened := case when right(letter, 1) = '(' then opened || left(letter, 1)
                   when letter = ')' then left(opened, -1) else opened end;
    -- [*] and .* can yield several values, which matters when two paths are compared.
    letters := letters || case when letter = 'm' and token in ('[*]', '.*') then 'w' else letter end;
    rest := substr(rest, length(token) + 1);
  end loop;
  if paths > most_paths then
    return format('it has %s paths, more than %s', paths, most_paths);
  end if;

  -- First with @ inside of filters, which become f, then with $.
  foreach root in array array['@', '\$'] loop
    done := case root when '@' then 'F' else 'B' end;
    letters := regexp_replace(letters, 'e\(' || root || '[mwf]*\)', done, 'g');
    letters := regexp_replace(letters, root || '[mwf]*\^s', done, 'g');
    letters := regexp_replace(letters, root || '[mwf]*t?=[sn]|[sn]=' || root || '[mwf]*t?(?![mwft])', done, 'g');
    -- Strict mode does not unwrap arrays, so each side is one value.
    if is_strict then
      letters := regexp_replace(letters, root || 'm*t?=' || root || 'm*t?(?![mwft])', done, 'g');
    end if;
    loop
      before := letters;
      letters := regexp_replace(letters, '\?\(F\)', 'f', 'g');
      letters := regexp_replace(letters, '(^|[^?e])\(' || done || '\)', '\1' || done, 'g');
      letters := regexp_replace(letters, '!' || done || '|' || done || 'u|' || done || '&' || done, done, 'g');
      exit when letters = before;
    end loop;
  end loop;
  return case
    when letters = 'B' or letters ~ '^\$[mwf]*$' then null
    when letters ~ '[$@][mwft]*=[$@]' then
      'it compares two paths, each item of one with each of the other: compare with a value, or write strict and leave out * and filters'
    when letters ~ '[sn]=[sn]' then 'it compares two values, and neither comes from the event'
    else 'it is not made of comparisons, exists and starts with' end;
end $$;

-- Parses and validates a condition. Returns the form to store. Given the subscription's types, an error ends
-- with the corrected form if there is one.
create or replace function rowbell.condition_check(condition text, types text[] default null) returns jsonpath
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  most_characters constant int := 1000;
  path jsonpath;
  problem text;
  corrected text;
begin
  if length(condition) > most_characters then   -- before it is parsed
    raise exception 'rowbell: the condition has % characters, more than %', length(condition), most_characters
      using errcode = 'invalid_parameter_value', column = 'condition';
  end if;
  begin
    path := condition::jsonpath;
  exception when others then
    problem := sqlerrm;
  end;
  problem := coalesce(problem, rowbell.condition_problem(path));
  if problem is null then
    return path::text::jsonpath;   -- the form that was checked
  end if;
  corrected := rowbell.condition_corrected(condition, types);
  if corrected is not null then
    raise exception 'rowbell: the condition cannot be used as it is written. Did you mean: %', corrected
      using errcode = 'invalid_parameter_value', column = 'condition';
  elsif path is null then
    raise exception 'rowbell: the condition is not a jsonpath such as $.new.status == "paid" && $.new.total > 5 (%)',
      problem using errcode = 'invalid_parameter_value', column = 'condition';
  else
    raise exception 'rowbell: the condition cannot be used: %', problem using errcode = 'invalid_parameter_value', column = 'condition', hint =
      'Allowed: paths such as $.a.b, $.list[*], $.list[0]; == != < <= > >= with a text, number, true, false or null; starts with; '
      'exists($.list[*] ? (@.a == 1)); size(), type(); && || ! and brackets; is unknown.';
  end if;
end $$;

-- Returns a row if a condition looks for a member, or an op, that no event of its subscription has. Only the data of
-- row changes is known.
create or replace function rowbell.condition_unknowns(s rowbell.subscriptions)
returns table (unknown_member text, unknown_op text)
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  member  constant text := (select m[1] from regexp_matches(s.condition::text, '(\$\."(?:[^"\\]|\\.)*")|"(?:[^"\\]|\\.)*"', 'g') m
                             where m[1] not in ('$."table"', '$."key"', '$."op"')
                               and not (m[1] in ('$."old"', '$."new"', '$."changed"', '$."omitted"', '$."version"')
                                        and exists (select from rowbell.published p join rowbell.event_types t on t.type = any (array[
                                                      p.name || '.create', p.name || '.update', p.name || '.delete'])
                                                     where p.include is not null and rowbell.route_wanted(s, t)))
                               and not (m[1] in ('$."context"', '$."traceparent"') and s.settings -> 'context' is not distinct from 'true') limit 1);
  operation constant text := (select m[1] from regexp_matches(s.condition::text, '\$\."op" [=!]= ("\w*")', 'g') m
                               where m[1] not in ('"create"', '"update"', '"delete"', '"read"') limit 1);
begin
  if coalesce(member, operation) is null
     or (select bool_and(t.published_id is not null) from rowbell.event_types t where rowbell.route_wanted(s, t)) is not true then
    return;
  end if;
  return query select member, operation;
end $$;

-- Returns what is wrong with such a condition, and the correction, or NULL.
create or replace function rowbell.condition_name_problem(s rowbell.subscriptions) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  member    text;
  operation text;
  corrected text;
begin
  select * into member, operation from rowbell.condition_unknowns(s);
  -- A path that starts at a request's body is a problem also if the subscription gets domain events too.
  if member is not null or s.condition::text ~ '[$][.]"data"[.]"(old|new|changed)"' then
    corrected := rowbell.condition_corrected(s.condition::text, s.types);
    s.condition := corrected::jsonpath;
    if corrected is not null and not exists (select from rowbell.condition_unknowns(s)) then
      return format('its condition reads %s, which a row change does not have. Did you mean: %s',
                    coalesce(member, '$."data"'), corrected);
    end if;
  end if;
  return coalesce(
    'its condition reads ' || member || ', but the data of a row change has only table, key and op. A table adds '
      || 'old, new and changed with include. A subscription adds context with the option context',
    'in its condition, op is create, update or delete, and never ' || operation);
end $$;

-- Keeps invalid conditions from being stored or reactivated, also by direct writes to the table.
create or replace function rowbell.condition_of_subscription() returns trigger
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
begin
  if tg_op = 'INSERT' or new.condition::text is distinct from old.condition::text or (new.condition_aside and new.state = 'active') then
    if new.condition is not null then
      perform rowbell.condition_check(new.condition::text);
    end if;
    new.condition_aside := false;
  end if;
  return new;
end $$;
create or replace trigger condition_of_subscription before insert or update of condition, state on rowbell.subscriptions
  for each row execute function rowbell.condition_of_subscription();

-- INTERNAL for relay, operator.
-- The data of an event that conditions are evaluated on.
create or replace function rowbell.condition_data(e rowbell.events) returns jsonb
language sql stable set search_path = pg_catalog, pg_temp
return coalesce(e.data, rowbell.event_address((select t.type from rowbell.event_types t where t.id = e.type_id), e.key, e.op));

-- INTERNAL for relay, operator.
-- Evaluates one condition on one event and catches its errors. Used when an event is fanned out alone after its batch failed. Returns
-- NULL after a data error. Returns 'held' if the condition itself is broken (an unknown object, an unsupported feature); the job is
-- then held, not poisoned. System problems are raised.
create or replace function rowbell.condition_alone(data jsonb, condition jsonpath) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return jsonb_path_query_first_tz(data, condition, '{}', true);
exception
  when feature_not_supported or syntax_error_or_access_rule_violation then
    return '"held"';
  when data_exception or integrity_constraint_violation or raise_exception or cardinality_violation then
    return null;
end $$;

-- INTERNAL for relay.
-- Identifies one version of a subscription's condition.
create or replace function rowbell.condition_key(subscription int, condition jsonpath) returns text
language sql immutable set search_path = pg_catalog, pg_temp
return subscription || ':' || hashtext(condition::text);

-- Returns how long a fixed condition takes now. An idle server needs about 25 ms.
create or replace function rowbell.condition_control() returns interval
language plpgsql volatile set search_path = pg_catalog, pg_temp as $$
declare
  numbers constant jsonb := to_jsonb(array_fill(1, array[450]));
  began   constant timestamptz := clock_timestamp();
begin
  perform jsonb_path_query_first_tz(numbers, 'exists($[*] ? ($[*] == 0))');
  return clock_timestamp() - began;
end $$;

-- True if a condition that has just taken this long is slow. A busy server delays the control as much as the condition.
create or replace function rowbell.condition_is_slow(took interval) returns boolean
language sql volatile
return took > interval '100 ms' and took > 4 * rowbell.condition_control();

-- Returns the data on which a pass evaluates these subscriptions' conditions for one event, in the order of their ids.
create or replace function rowbell.condition_trials(ids int[], event rowbell.events)
returns table (id int, condition jsonpath, data jsonb)
language plpgsql stable as $$
declare
  targets constant rowbell.subscriptions[] := rowbell.values_targets(ids);
  address constant jsonb := rowbell.condition_data(event);
begin
  return query
    select t.id, t.condition, case when rowbell.condition_may_read_values(t.condition) then i.data else address end
      from rowbell.condition_inputs(targets, ids, array_fill(event.seq, array[cardinality(ids)])) i
     cross join lateral (select (targets[i.reader]).id, (targets[i.reader]).condition) t
     order by t.id;
end $$;

-- INTERNAL for relay.
-- Finds the first condition that is slow for one event, among the subscriptions after after_id. Returns its
-- subscription and key, or no row if none is slow. Only the jsonpath is timed: reading its input can wait for a lock or
-- the disk. slow = false means that the call ended before this condition was judged, so the next call should
-- begin with it. Skips the keys in known. The caller must set statement_timeout.
create or replace function rowbell.condition_examine(event_seq bigint, after_id int, known text[])
returns table (subscription int, condition_key text, slow boolean)
language plpgsql stable security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  event  constant rowbell.events :=
    (select e from rowbell.events e where e.seq = event_seq and e.fanned_out_at is null);
  most   constant int := 2000;   -- judged in one call
  ids    constant int[] := array(
    select w.id
      from (select r.subscription_id as id from rowbell.routes_matching(event.type_id, event.scope) r
             order by 1 offset 0) w   -- sorts first, so that the limit spares lookups
     where case when w.id > after_id then (select s.condition is not null and not s.condition_aside
                                                  and rowbell.condition_key(s.id, s.condition) <> all (known)
                                             from rowbell.subscriptions s where s.id = w.id) end
     order by w.id limit most + 1);
  judged int := 0;
  trial  record;
  data   jsonb;
  began  timestamptz;   -- NULL unless a condition is being evaluated
  took   interval;
begin
  begin
    <<examination>>
    while judged < least(cardinality(ids), most) loop
      -- The first steps are short, so that a call makes progress even if the values are long.
      for trial in select * from rowbell.condition_trials(ids[judged + 1:judged + least(judged + 1, 250)], event) loop
        data := trial.data #> '{}';   -- reads and decompresses it
        began := clock_timestamp();
        perform rowbell.condition_alone(data, trial.condition);
        took := clock_timestamp() - began;
        began := null;
        slow := rowbell.condition_is_slow(took);
        exit examination when slow;
        judged := judged + 1;
      end loop;
    end loop;
  exception when query_canceled then
    slow := began is not null and rowbell.condition_is_slow(clock_timestamp() - began);
  end;
  return query
    select s.id, rowbell.condition_key(s.id, s.condition), slow
      from rowbell.subscriptions s where s.id = ids[judged + 1];
end $$;

-- INTERNAL for relay.
-- Raises the alerts for the jobs that conditions poisoned in a pass; the arrays have an element for each job. One event
-- can poison a job of every subscription, so only 20 alerts are sent now, and the housekeeper sends the others. Returns
-- the number that were sent. As in jobs_alert_poisoned, the job of an alert raises none.
create or replace function rowbell.conditions_alert_poisoned(ids int[], seqs bigint[]) returns bigint
language plpgsql strict security definer set search_path = pg_catalog, pg_temp
set enable_seqscan = off set jit = off set plan_cache_mode = force_generic_plan as $$
declare
  pending int[];
begin
  with noted as (
    insert into rowbell.alerts_pending (subscription_id, data)
      select j.id, jsonb_build_object('jobs', count(*), 'class', 'condition',
                                      'seqs', (array_agg(j.seq order by j.seq))[1:20])
        from unnest(ids, seqs) as j (id, seq)
       where (select starts_with(t.type, 'rowbell.') and t.webhook from rowbell.event_types t
               where t.id = (select e.type_id from rowbell.events e where e.seq = j.seq)) is not true
       group by j.id
    returning subscription_id)
  select array_agg(n.subscription_id) into pending from noted n;
  return (select count(*) filter (where rowbell.alert_flush(id)) from unnest(pending[1:20]) as id);
end $$;
