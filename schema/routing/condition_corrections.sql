-- Finds the condition that somebody meant who typed SQL, curly quotes, or a path that starts at the wrong place. The
-- result is only shown in a message. It is never stored in place of the text, because it is a guess.

-- Splits a typed condition into tokens, in jsonpath's spelling. Their letters are:
--   p  a path or a word     v  a value     q  a text in double quotes, which can be a value or a column
--   =  a comparison's sign  i  in, not in  b  between    l  like    c  changed    e  exists    x  anything else
create or replace function rowbell.condition_tokens(typed text) returns table (letter text, token text)
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  quoted   constant text := $re$"(?:[^"\\]|\\.)*"$re$;
  step     constant text := format($re$\.(?:\w+(?:\(\))?|%s|\*)|\[[^]]*\]|\s*->>?\s*'\w+'$re$, quoted);
  curly    constant text := '\u201c\u201d\u201e\u00ab\u00bb';
  value    constant text := '(?=\s+(?:null\M|true\M|false\M|[^[:alpha:]\s]))';   -- `is empty` names no value
  rest     text := regexp_replace(typed, '^\s*(?:where|when|if)\s|;\s*$', '', 'gi');
  spelling text;
begin
  loop
    rest := regexp_replace(rest, '^[\s\u00a0]+', '');
    exit when rest = '';
    select t.letter, t.spelling, substring(rest from '(?i)^(?:' || t.pattern || ')') into letter, spelling, token
      from (values (1, '=', '!=', '!==?|<>|\u2260|is\s+distinct\s+from\M|is\s+not' || value),
                   (2, '=', '==', '={1,3}|is\s+not\s+distinct\s+from\M|is' || value),
                   (3, '=', '<=', '<=|\u2264'),
                   (4, '=', '>=', '>=|\u2265'),
                   (5, '=', null, '[<>]|starts with\M'),
                   (6, '&', '&&', '&&?|and\M'),
                   (7, '|', '||', '\|\|?|or\M'),
                   (8, 'i', '!=', 'not\s+in\M'),
                   (9, 'i', '==', 'in\M'),
                   (10, '!', '!', '!|not\M'),
                   (11, 'b', null, 'between\M'),
                   (12, 'l', null, 'like\M'),
                   (13, 'c', null, '(?:has\s+)?change[ds](?=\s*(?:$|[)&|]|and\M|or\M))'),
                   (14, 'e', null, 'exists\M'),
                   (15, 'x', null, '(?:strict|lax|is unknown)\M'),
                   (16, 'v', null, '(?:true|false|null)\M|[-+]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)(?:e-?[0-9]{1,2})?(?!\w)'),
                   (17, 'p', null, format('(?:[$@]|\.?[[:alpha:]_]\w*)(?:%1$s)*|%2$s(?:%1$s)+', step, quoted)),
                   (18, 'q', null, quoted),
                   (19, 'q', 'text', format('[%1$s"][^%1$s"]*[%1$s"]', curly)),
                   (20, 'v', 'text', $re$'(?:[^']|'')*'|`[^`]*`$re$),
                   (21, 'v', 'text', $re$[\u2018-\u201a'].*?[\u2018\u2019'](?!\w)$re$),
                   (22, null, null, '.')) as t (place, letter, spelling, pattern)
     where rest ~ ('(?i)^(?:' || t.pattern || ')') order by t.place limit 1;
    rest := substr(rest, length(token) + 1);
    letter := coalesce(letter, substring(token, '[(),?]'), 'x');
    token := case when spelling = 'text' then to_json(replace(substr(left(token, -1), 2), $q$''$q$, $q$'$q$))::text
                  when spelling is not null then spelling
                  when letter in ('p', 'q') then token
                  when letter = 'v' and token ~ '[0-9]' then token::numeric::text
                  else lower(token collate "C") end;
    return next;
  end loop;
end $$;

-- Returns the path that a name or a path means: status, NEW.status and $.data.new.status are $.new.status.
--   tables     the names of the tables whose changes the subscription gets
--   only_rows  it gets nothing else, so $.status is a column too
--   of_object  it gets only object events, so a column is $.object.status
create or replace function rowbell.condition_path_meant(typed text, tables text[], only_rows boolean, of_object boolean)
returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  is_rooted constant boolean := typed ^@ '$';
  path      text := regexp_replace(typed, $re$\s*->>?\s*'(\w+)'$re$, '."\1"', 'g');
begin
  if typed !~ '^(?:\$?\.|[\w"])' then
    return typed;
  end if;
  -- SQL reads a name without quotes in lower case. One such as createdAt is meant as it is.
  path := regexp_replace(path, '^[A-Z][A-Z0-9_]*\M|^[A-Z][a-z0-9_]*\M', lower(substring(path, '^\w*') collate "C"));
  path := regexp_replace(regexp_replace(path, '^\$?\.?', '.'), '\."([A-Za-z_][A-Za-z0-9_]*)"', '.\1', 'g');
  if of_object then
    path := regexp_replace(path, '^\.data(?=\.)', '');
    return case when path ~ '^\.(?:object|op|key|version|omitted|context|traceparent|old|changed|table)\M'
                     or path ^@ '.previous.'
                then '$' || path else '$.object' || regexp_replace(path, '^\.new(?=\.)', '') end;
  elsif tables = '{}' then
    return '$' || path;
  end if;
  path := regexp_replace(path, '^\.data(?=\.(?:old|new|changed|op|key|table)\M)', '');
  return case
    when path ~ '^\.(?:old|new|changed|op|key|table)\M' or path ^@ '.object.' and not only_rows then '$' || path
    when is_rooted and (not only_rows or path ~ '^\.(?:omitted|version|context|traceparent)\M') then '$' || path
    when is_rooted and path ^@ '.data.' or substring(path, '^\.(\w+)\.') = any (tables)
      then regexp_replace(path, '^\.\w+', '$.new')
    else '$.new' || path end;
end $$;

-- Returns one comparison in jsonpath, from the letters of its tokens and their texts. `left_path` and `right_path` are
-- its first and third token, read as paths. Returns NULL if jsonpath has no such comparison.
create or replace function rowbell.comparison_meant(letters text, tokens text[], left_path text, right_path text)
returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  -- A plain word is a text without its quotes in `status = paid`, and a column in `total > cost`.
  texts constant text[] := array(
    select case when t.token ~ '^[[:alpha:]_]\w*$' and substr(letters, t.i::int, 1) = 'p'
                then to_json(t.token)::text else t.token end
      from unnest(tokens) with ordinality as t (token, i) order by t.i);
  sign  constant text := tokens[2];
  name  constant text := substring(left_path, '^\$\.(?:old\.|new\.)?(\w+|"(?:[^"\\]|\\.)*")$');
begin
  return case
    when letters = 'p' then left_path || ' == true'
    when letters ~ '^.c' or sign = '!=' and array[left_path, right_path] @> array['$.old.' || name, '$.new.' || name]
      then '$.changed[*] == ' || case when name ^@ '"' then name else to_json(name)::text end
    when letters ~ '^.i' then (
      select '(' || string_agg(concat_ws(' ', left_path, sign, texts[i]),
                               case sign when '==' then ' || ' else ' && ' end order by i) || ')'
        from generate_series(4, cardinality(tokens), 2) as i)
    when letters ~ '^.b' then format('(%1$s >= %s && %1$s <= %3$s)', left_path, tokens[3], tokens[5])
    when letters ~ '^.l' then left_path || ' starts with ' || substring(tokens[3], '^("[^%_\\]+)%"$') || '"'
    when letters = 'v=p' or letters = 'q=p' and texts[3] = tokens[3] then concat_ws(' ', tokens[1], sign, right_path)
    when letters ~ '=p' and (texts[3] = tokens[3] or sign ~ '[<>]') then concat_ws(' ', left_path, sign, right_path)
    else concat_ws(' ', left_path, sign, texts[3]) end;
end $$;

-- Returns the condition that a text probably means for a subscription to these types. Returns NULL if it finds none
-- that rowbell.condition_check accepts, or if that is the text itself.
--   status = 'paid' and total > 5    $.new.status == "paid" && $.new.total > 5
create or replace function rowbell.condition_corrected(typed text, types text[]) returns text
language plpgsql stable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  most_bytes constant int := 400;   -- the CLI would cut a longer one off
  comparison constant text := '[pq]=[pqv]|v=p|[pq]i\([pqv](?:,[pqv])*\)|[pq]b[qv]&[qv]|[pq]l[qv]|[pq]c';
  tables     text[];
  only_rows  boolean;
  of_object  boolean;
  letters    text;
  tokens     text[];
  here       int := 1;
  part       text;   -- the letters of the next comparison, or of one token
  path       text;
  meant      text := '';
begin
  -- A plan can name types that do not exist yet. Their names tell what they will be.
  select coalesce(array_agg(substring(t.type, '^(.*)\.')) filter (where t.is_row), '{}'), bool_and(t.is_row),
         bool_and(exists (select from rowbell.object_types o where o.type_id = e.id))
    into tables, only_rows, of_object
    from unnest(types) as pattern
    left join rowbell.event_types e on rowbell.type_matches(pattern, e.type) and not e.type ^@ 'rowbell.'
   cross join lateral (
     select coalesce(e.type, pattern),
            e.published_id is not null or e.id is null and pattern ~ '(\*|\.create|\.update|\.delete)$'
              and not pattern ^@ 'rowbell.') as t (type, is_row);
  select string_agg(t.letter, '' order by t.i), array_agg(t.token order by t.i) into letters, tokens
    from rowbell.condition_tokens(typed) with ordinality as t (letter, token, i) where length(typed) <= most_bytes;

  while here <= length(letters) loop
    part := substring(substr(letters, here), format('^(?:%s|.)', comparison));
    path := rowbell.condition_path_meant(tokens[here], tables, only_rows, of_object);
    meant := case part when ')' then rtrim(meant) else meant end || case
      when length(part) > 1
        or part = 'p' and length(letters) > (tokens[here] ^@ '$')::int   -- a lone path is no problem of spelling
           and substr(letters, here + 1, 1) <> '?' and left(letters, here - 1) !~ 'e\($'
        -- No jsonpath has a #, so a comparison that cannot be written spoils the whole.
        then format(case when substr(letters, here - 1, 1) = '!' then '(%s) ' else '%s ' end, coalesce(
          rowbell.comparison_meant(part, tokens[here:here + length(part) - 1], path,
                                   rowbell.condition_path_meant(tokens[here + 2], tables, only_rows, of_object)), '#'))
      when part = 'p' then path || ' '
      when part in ('(', '!', 'e') then tokens[here]
      else tokens[here] || ' ' end;
    here := here + length(part);
  end loop;
  meant := regexp_replace(rtrim(meant), '^\(([^()]*)\)$', '\1');

  foreach meant in array array[meant, 'strict ' || meant] loop   -- only strict mode compares two paths
    begin
      if octet_length(meant) <= most_bytes and rowbell.condition_problem(meant::jsonpath) is null then
        return case when meant <> typed and meant::jsonpath::text <> typed then meant end;
      end if;
    exception when syntax_error or data_exception or feature_not_supported then
      return null;
    end;
  end loop;
  return null;
end $$;
