-- The format `template`: a body of one's own, as JSON with placeholders (docs/delivery/templates.md). This is its only
-- parser and its only renderer. A path starts at the envelope, which rowbell.template_envelope makes, and
-- rowbell.template_extended completes.
--
--   {"total": "{{data.new.total}}", "text": "Paid by {{data.new.buyer|slack}}"}
--
--   literal                path              filter  is_whole
--   {"total":              {data,new,total}          true
--   , "text": "Paid by     {data,new,buyer}  slack   false
--   "}                                               false

-- ---- parsing

-- Returns the JSON type of what a filter makes of a value other than null, or NULL if there is no such filter.
create or replace function rowbell.template_filter_type(filter text) returns text
language sql immutable
return case when filter in ('slack', 'text') then 'string' when filter in ('unix', 'unix_ms') then 'integer'
            when filter collate "C" ~ '^((slack|text)[|])?truncate:[1-9][0-9]{0,6}([|](slack|text))?$'
            then 'string' end;

-- Returns the N of a filter such as slack|truncate:N, or NULL if it does not truncate.
create or replace function rowbell.template_filter_length(filter text) returns int
language sql immutable
return nullif(split_part(split_part(filter, ':', 2), '|', 1), '')::int;

-- Returns what follows the path within a placeholder's braces, without spaces, or NULL.
create or replace function rowbell.template_filter(inside text) returns text
language sql immutable
return replace(substr(inside, nullif(strpos(inside, '|'), 0) + 1), ' ', '');

-- Returns the parts of a template that rowbell.template_problem accepts. Each claim calls it, so the usual path needs
-- no regular expression. Valid JSON has {{ only within strings, and no backslash before a string's opening quote.
create or replace function rowbell.template_parts(template text) returns rowbell.template_part[]
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  pieces   constant text[] := string_to_array(template collate "C", '{{');
  parts    rowbell.template_part[];
  literal  text collate "C" := pieces[1];
  piece    text collate "C";
  inside   text collate "C";
  path     text[];
  is_whole boolean;
begin
  foreach piece in array pieces[2:] loop
    inside := split_part(piece, '}}', 1);
    piece := substr(piece, length(inside) + 3);
    if strpos(inside, '\') > 0 then
      inside := concat('"', inside, '"')::jsonb #>> '{}';
    end if;
    path := string_to_array(btrim(split_part(inside, '|', 1)), '.');
    if strpos(inside, '[') > 0 then
      path := array(select coalesce(m[1], m[2])
                      from regexp_matches(btrim(split_part(inside, '|', 1)), $re$'([^']*)'|([^].[]+)$re$, 'g') as m);
    end if;
    is_whole := right(literal, 1) = '"' and right(literal, 2) <> '\"' and starts_with(piece, '"');
    parts := array_append(parts, row(case when is_whole then left(literal, -1) else literal end, path,
                                     rowbell.template_filter(inside), is_whole)::rowbell.template_part);
    literal := case when is_whole then substr(piece, 2) else piece end;
  end loop;
  return array_append(parts, row(literal, null, null, false)::rowbell.template_part);
end $$;

-- Returns what is wrong with the form of a template, or NULL. contract/template_paths.sql checks its paths.
create or replace function rowbell.template_problem(template text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  most_bytes        constant int := 16384;
  most_placeholders constant int := 200;
  most_copies       constant int := 20;   -- a claim's budget counts a value once
  word              constant text := $re$[^].[|{}'"[:space:]]+$re$;
  form              constant text :=
    format($re$^ *\w+(\.%1$s( +%1$s)*|\[-?[0-9]+\]|\['[^'|]+'\])* *(\|.+)?\Z$re$, word);
  pieces            constant text[] := string_to_array(template collate "C", '{{');
  piece             text collate "C";
  inside            text collate "C";
  filter            text;
  cause             text;
  place             text;
begin
  if octet_length(template) > most_bytes then
    return format('it has more than %s bytes', most_bytes);
  elsif cardinality(pieces) > most_placeholders + 1 then
    return format('it has more than %s placeholders', most_placeholders);
  end if;
  begin
    perform template::jsonb;
  exception when data_exception or program_limit_exceeded or feature_not_supported then
    get stacked diagnostics cause = pg_exception_detail, place = pg_exception_context;
    place := split_part(place, chr(10), 1);
    return concat('it is not JSON: ', coalesce(nullif(cause, ''), sqlerrm),
                  case when place ~ '[0-9]: ' then format(' (%s)', regexp_replace(place, '^[^,]*, ', '')) end,
                  case when place like any (array['%{{', '%{{...'])
                       then '. A placeholder needs quotes, also for a number: "{{data}}"' end);
  end;
  foreach piece in array pieces[2:] loop
    -- It stops at the end of the JSON string.
    inside := (regexp_match(piece, $re$^((?:[^"\\}]|\\.)*)\}\}$re$))[1];
    if inside is null then
      return format('{{%s has no closing }}', left(split_part(piece, '"', 1), 60));
    elsif piece ~ $re$^([^"\\]|\\.)*"\s*:$re$ then
      return format('{{%s}} is in the name of a field, but only values can have placeholders', left(inside, 100));
    end if;
    inside := concat('"', inside, '"')::jsonb #>> '{}';
    filter := rowbell.template_filter(inside);
    if inside !~ form then
      return format('{{%s}} is not a placeholder such as {{data.items[0].name}} or {{timestamp|unix}}',
                    left(inside, 100));
    elsif filter is not null and rowbell.template_filter_type(filter) is null then
      return format('there is no filter %L: filters are slack, text, unix, unix_ms, truncate:N and slack|truncate:N, '
                    'where N is a length such as 2000', left(filter, 60));
    end if;
  end loop;
  return (with used as (select p.path from unnest(rowbell.template_parts(template)) p
                         where p.path[1] in ('data', 'subject', 'previous_object'))
          select format('it has more than %s copies of %s', most_copies, left(array_to_string(value.path, '.'), 100))
            from (select distinct u.path from used u) value
            join used on used.path = value.path[:cardinality(used.path)]
           where cardinality(pieces) > most_copies + 1
           group by value.path having count(*) > most_copies order by value.path limit 1);
end $$;

-- ---- rendering

-- Returns what the paths of a template start at. `event_time` is the timestamp, if that may not be occurred_at.
create or replace function rowbell.template_envelope(
  seq bigint, occurred_at timestamptz, type text, subject text, scope text, source text, is_test boolean, data jsonb,
  event_time timestamptz default null)
returns jsonb
language sql stable
return jsonb_build_object(
  'id', rowbell.event_id(occurred_at, seq)::text, 'type', type, 'subject', subject,
  'timestamp', to_char(coalesce(event_time, occurred_at) at time zone 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"'),
  'scope', rowbell.scope_tenant(scope), 'source', source, 'test', is_test, 'data', data);

-- True if a template has a placeholder that begins with one of these members of the envelope.
create or replace function rowbell.template_reads(parts rowbell.template_part[], variadic members text[])
returns boolean
language plpgsql immutable strict as $$
declare
  part rowbell.template_part;
begin
  foreach part in array parts loop
    if part.path[1] = any (members) then
      return true;
    end if;
  end loop;
  return false;
end $$;

-- Returns an envelope with the members that cost time, if the template reads them.
--   endpoint         as the portal shows it, so never with a secret URL or a login. A preview may have no endpoint
--   previous_object  of a tracked update. A member whose former value is unknown is named in data.omitted instead
create or replace function rowbell.template_extended(
  envelope jsonb, parts rowbell.template_part[], target rowbell.subscriptions, is_object boolean)
returns jsonb
language plpgsql stable as $$
declare
  data    jsonb;
  unknown text[];
begin
  if rowbell.template_reads(parts, 'endpoint') then
    envelope := envelope || jsonb_build_object('endpoint', jsonb_build_object(
      'id', coalesce(target.name, 'ep_example'),
      'url', case when target.kind = 'pull' then null
                  when target.settings ->> 'url' is null then 'https://example.com/hooks'
                  when strpos(split_part(split_part(target.settings ->> 'url', '/', 3), '?', 1), '@') = 0
                    then rowbell.url_visible(target.settings) end));
  end if;
  if is_object and envelope -> 'data' ? 'previous' and rowbell.template_reads(parts, 'previous_object') then
    data := envelope -> 'data';
    unknown := array(select m from jsonb_array_elements_text(data -> 'changed') m where not data -> 'previous' ? m);
    envelope := envelope || jsonb_build_object('previous_object', (data -> 'object') - unknown || (data -> 'previous'));
    if unknown <> '{}' then
      envelope := jsonb_set(envelope, '{data,omitted}',
                            coalesce((data -> 'omitted') - unknown, '[]') || to_jsonb(unknown));
    end if;
  end if;
  return envelope;
end $$;

-- Returns the seconds since 1970 of a date or time in ISO 8601, or NULL for another text. Without a zone it is UTC.
create or replace function rowbell.template_seconds(moment text) returns numeric
language plpgsql stable strict set timezone = 'UTC' set search_path = pg_catalog, pg_temp as $$
begin
  return case when moment like '____-__-__%' then case when isfinite(moment::timestamptz)
              then extract(epoch from moment::timestamptz) end end;
exception when data_exception then
  return null;
end $$;

-- Returns the text of a jsonb without the spaces between its tokens. json_strip_nulls prints it so in one pass, and
-- keeps each number's digits. To survive that, a null member travels as the number -0E0, which jsonb never prints.
-- Within a string, -0E travels as -0E1, so that it is not taken for a null.
create or replace function rowbell.json_compact(printed text) returns text
language plpgsql immutable strict as $$
declare
  masked constant text := replace(replace(printed collate "C", '-0E', '-0E1'), ': null', ': -0E0');
begin
  return replace(replace(json_strip_nulls(masked::json)::text collate "C", '-0E0', 'null'), '-0E1', '-0E');
end $$;

-- Returns a text with at most as many characters as the filter allows. A shortened one ends with three dots, if there
-- is room for them. The text has Slack's escapes already, because Slack counts them. JSON's are added later.
create or replace function rowbell.template_truncated(value text, filter text) returns text
language plpgsql stable strict as $$
declare
  most constant int := rowbell.template_filter_length(filter);
  dots constant text := case when most > 3 then '...' else '' end;
begin
  if length(value) <= most then
    return value;
  end if;
  value := left(value, most - length(dots));
  return case when strpos(filter, 'slack') > 0 then regexp_replace(value, '&[a-z]*$', '') else value end || dots;
end $$;

-- Returns the body for an envelope. A value that the envelope lacks is null, or an empty text. A value is never
-- searched for placeholders. If there is a `problem`, the body must not be delivered. It never quotes a value.
--   has_gap  true if the envelope lacks a value
create or replace function rowbell.template_filled(
  parts rowbell.template_part[], envelope jsonb, out body text, out problem text, out has_gap boolean)
language plpgsql stable as $$
declare
  most_bytes constant int := 4194304;
  part       rowbell.template_part;
  value      text collate "C";
  seconds    numeric;
begin
  body := '';
  foreach part in array parts loop
    value := (envelope #> part.path)::text;
    -- Each statement costs time in every claim, so a scalar without a filter passes only this one test.
    if part.filter is not null or ascii(value) in (ascii('{'), ascii('[')) or octet_length(body) > most_bytes
       or value is null and part.path is not null then
      exit when octet_length(body) > most_bytes;
      has_gap := has_gap or value is null and part.path is not null;
      value := case when ascii(value) in (ascii('{'), ascii('[')) then rowbell.json_compact(value)
                    else envelope #>> part.path end;
      if value is not null and rowbell.template_filter_type(part.filter) = 'integer' then
        seconds := case when part.path = '{timestamp}' then extract(epoch from value::timestamptz)   -- it cannot fail
                        else rowbell.template_seconds(value) end;
        value := floor(case part.filter when 'unix_ms' then seconds * 1000 else seconds end)::text;
        if value is null then
          problem := format('the template needs a time in ISO 8601 at %s', array_to_string(part.path, '.'));
        end if;
      elsif part.filter is not null or not part.is_whole then
        value := case when strpos(part.filter, 'slack') > 0
                      then replace(replace(replace(value, '&', '&amp;'), '<', '&lt;'), '>', '&gt;') else value end;
        value := to_json(case when strpos(part.filter, 'truncate') > 0
                              then rowbell.template_truncated(value, part.filter) else value end);
      end if;
    end if;
    -- The value is JSON here. Within a longer string, a string loses its quotes.
    body := body || part.literal || case when part.is_whole then coalesce(value, 'null')
                                         when starts_with(value, '"') then substr(value, 2, length(value) - 2)
                                         when value <> 'null' then value else '' end;
  end loop;
  if octet_length(body) > most_bytes then
    body := null;
    problem := format('the template makes a body of more than %s bytes', most_bytes);
  end if;
end $$;

-- True if a template sends the member `omitted`. Its receiver can then tell what an event lacks.
create or replace function rowbell.template_tells_omitted(parts rowbell.template_part[]) returns boolean
language plpgsql immutable strict as $$
declare
  part rowbell.template_part;
begin
  foreach part in array parts loop
    if part.path = '{data,omitted}' then
      return true;
    end if;
  end loop;
  return false;
end $$;

-- True if a template would make the body of a row from a collection event, which has neither a key nor values.
create or replace function rowbell.template_needs_row(parts rowbell.template_part[]) returns boolean
language plpgsql immutable strict as $$
declare
  part rowbell.template_part;
begin
  foreach part in array parts loop
    if part.path[1] = 'data' and part.path[2] in ('key', 'old', 'new', 'changed') then
      return not rowbell.template_tells_omitted(parts);
    end if;
  end loop;
  return false;
end $$;

-- Returns the problem if a template reads what a row's or an object's event lacks, or NULL. The receiver would take a
-- missing value for a NULL, and an empty key for that of a row. It expects that key if the table has no other.
create or replace function rowbell.template_omission(parts rowbell.template_part[], data jsonb) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.template_tells_omitted(parts) then
    return null;
  end if;
  return (
    select format('the template reads %s, which %s: send {{data.omitted}} too, or change the template',
                  string_agg(distinct lacked.name, ', ' order by lacked.name),
                  case data ->> 'key' when '' then 'an event about a whole table does not have'
                       else 'this event omits' end)
      from (select name from unnest(parts) p cross join jsonb_array_elements_text(data -> 'omitted') as name
             where p.path[1] = 'data' and p.path[2] in ('old', 'new', 'object') and coalesce(p.path[3], name) = name
                   and not (data -> p.path[2]) ? name
                or p.path[1] = 'previous_object' and coalesce(p.path[2], name) = name and not data -> 'previous' ? name
            union all
            select 'the key' from unnest(parts) p
             where p.path = '{data,key}' and data ->> 'key' = ''
               and (select t.capture = 'rows' and t.key <> '{}' from rowbell.published t
                     where t.name = data ->> 'table' limit 1)) lacked
    having count(*) > 0);
end $$;

-- ---- the options

-- Returns the settings without an empty `bodies`, and without the format template, which templates imply. Raises an
-- error for a wrong form.
create or replace function rowbell.template_settings(called text, was jsonb, settings jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  settings := case when settings -> 'bodies' = '{}' then settings - 'bodies' else settings end;
  if settings ->> 'format' = 'template' then
    perform rowbell.option_refuse(called, 'the format template needs a template: give body or bodies', 'format')
      where not rowbell.has_own_template(settings);
    settings := settings - 'format';
  end if;
  if not rowbell.has_own_template(settings) then
    return settings;
  end if;
  perform rowbell.option_refuse(called, format('a template cannot have the format %s: remove one of them',
                                               settings ->> 'format'), 'format', 'body', 'bodies')
    where settings ->> 'format' <> 'rowbell';
  perform rowbell.option_refuse(called, 'scope_in_body does not change a template: write "{{scope}}" in it instead',
                                'scope_in_body')
    where settings -> 'scope_in_body' = 'true';
  perform rowbell.option_refuse(called, 'body: ' || rowbell.template_problem(settings ->> 'body'), 'body')
    where settings -> 'body' is distinct from was -> 'body';
  perform rowbell.option_refuse(called, format('the body of %s: ', b.key) || rowbell.template_problem(b.value),
                                'bodies')
     from jsonb_each_text(settings -> 'bodies') b where b.value is distinct from was -> 'bodies' ->> b.key;
  perform rowbell.option_refuse(called, 'a template cannot send the URL, because secret_url makes it a secret: '
                                        'send {{endpoint.id}} instead', 'secret_url', 'body', 'bodies')
     from (select settings ->> 'body' union select b.value from jsonb_each_text(settings -> 'bodies') b) as t (template)
    cross join unnest(rowbell.template_parts(t.template)) p
    where settings @> '{"secret_url": true}' and p.path in ('{endpoint}', '{endpoint,url}');
  return settings;
end $$;
