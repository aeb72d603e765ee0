-- Reads and checks the value of one option by its rule (option_table.sql). The dispatcher checks stored values in the
-- same way (common/rules/settings.c). A function named *_problem returns what is wrong, or NULL.

-- Like rowbell.refuse. The error's column lists the options that may be wrong, the likeliest first, for the portal.
create or replace function rowbell.option_refuse(called text, problem text, variadic keys text[]) returns void
language plpgsql strict set search_path = pg_catalog, pg_temp as $$
begin
  raise exception '%: %', called, problem
    using errcode = 'invalid_parameter_value', column = array_to_string(keys, ',');
end $$;

-- Returns the limits that hold for all options of a type.
create or replace function rowbell.option_limits() returns jsonb
language sql immutable
return
  -- generated from common/rules/options.h and common/webhook
  '{"delays": 50, "names": 100, "list": 200, "headers": 32, "statuses": 50,
    "header_bytes": 2048, "pem_bytes": 65536,
    "reserved_headers": [
      "accept-encoding", "connection", "content-encoding", "content-length", "content-type", "expect", "host",
      "keep-alive", "te", "trailer", "transfer-encoding", "upgrade", "x-hub-signature-256"],
    "property_patterns": {
      "allow.auto.create.topics": "true|false",
      "batch.size": "[1-9][0-9]{0,7}",
      "broker.address.family": "any|v4|v6",
      "client.id": "[A-Za-z0-9._-]{1,100}",
      "compression.type": "none|gzip|snappy|lz4|zstd",
      "connections.max.idle.ms": "0|[1-9][0-9]{3,8}",
      "enable.idempotence": "true|false",
      "linger.ms": "[0-9]{1,3}",
      "metadata.max.age.ms": "[1-9][0-9]{3,6}",
      "socket.keepalive.enable": "true|false",
      "topic.metadata.refresh.interval.ms": "[1-9][0-9]{3,5}"}}'::jsonb;
  -- end

-- The stored form of a secret as it was pasted: without blanks around it, and with plain: before a bare whsec_ or
-- whsk_.
create or replace function rowbell.secret_read(given text) returns text
language plpgsql immutable strict set search_path = pg_catalog, pg_temp as $$
declare
  form constant text := rowbell.trimmed(given);
begin
  return case when starts_with(form, 'plain:') then 'plain:' || rowbell.trimmed(substr(form, 7))
              when form ~ '^(whsec|whsk)_' then 'plain:' || form
              else form end;
end $$;

-- Returns options as they are stored: texts without blanks around them, and our own words in lower case.
create or replace function rowbell.options_read(given jsonb) returns jsonb
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
begin
  return given || (
    select coalesce(jsonb_object_agg(o.key, case
             when o.key = 'secret' then rowbell.secret_read(o.value)
             when o.key = any (rowbell.secret_settings()) then case
               when starts_with(o.value, 'sealed:') then o.value
               else 'plain:' || rowbell.trimmed(regexp_replace(o.value, '^plain:', '')) end
             when o.key = any (rowbell.option_keys('word')) then lower(rowbell.trimmed(o.value) collate "C")
             else rowbell.trimmed(o.value) end collate "C"), '{}')
      from jsonb_each_text(given) o
     where o.key = any (rowbell.option_keys('trimmed')) and jsonb_typeof(given -> o.key) = 'string');
end $$;

-- True if the value is a number in the range of the rule. Only a rate may have a fraction.
create or replace function rowbell.option_is_in_range(rule jsonb, value jsonb) returns boolean
language sql immutable
return case when jsonb_typeof(value) <> 'number' then false
            else value between rule -> 'min' and rule -> 'max' and (rule ->> 'type' = 'rate' or value::numeric % 1 = 0)
       end;

-- Checks a value of the types delays, names and list.
create or replace function rowbell.option_array_problem(key text, rule jsonb, value jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  most  constant int := (rowbell.option_limits() -> (rule ->> 'type'))::int;
  items constant jsonb := case when jsonb_typeof(value) = 'array' then value end;
  size  constant int := coalesce(jsonb_array_length(items), -1);
begin
  if rule ->> 'type' = 'delays' then
    if size not between 0 and most
       or exists (select from jsonb_array_elements(items) item where not rowbell.option_is_in_range(rule, item)) then
      return format('%s must be an array of at most %s delays, %s to %s ms', key, most, rule -> 'min', rule -> 'max');
    end if;
  elsif size not between 1 and most or items @? 'strict $[*] ? (@.type() != "string" || @ == "")' then
    return format('%s must be an array of 1 to %s column names', key, most);
  elsif rule ->> 'type' = 'names' then
    return (select case when bool_or(name = '*' or octet_length(name) > 63)
                        then format('%s must be an array of 1 to %s column names; there is no *', key, most)
                        when count(distinct name) < size then format('%s names a column twice', key) end
              from jsonb_array_elements_text(items) name);
  end if;
  return null;
end $$;

-- Checks one header, as common/webhook/webhook_header.c does. It never quotes the value, which may be a credential.
create or replace function rowbell.option_header_problem(name text, value jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  most_bytes constant int := (rowbell.option_limits() -> 'header_bytes')::int;
  shown      constant text := left(regexp_replace(name, '(: *).+', '\1***'), 60);
begin
  return case
    when name !~ '^[!#$%&''*+.^_`|~0-9A-Za-z-]+$' then format('%L is not a header name', shown)
    when lower(name) ~ '^(webhook-|proxy-)' or rowbell.option_limits() -> 'reserved_headers' ? lower(name)
      then format('%s is reserved', shown)
    when jsonb_typeof(value) <> 'string' then format('the value of %s must be a text', shown)
    when value #>> '{}' ~ '[^\t -~]' then format('%s has a line break, control or non-ASCII character', shown)
    when length(name) + length(value #>> '{}') > most_bytes then format('%s is longer than %s bytes', shown, most_bytes)
  end;
end $$;

-- Checks a value of the types headers, statuses and properties.
create or replace function rowbell.option_object_problem(key text, rule jsonb, value jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  most     constant int := (rowbell.option_limits() -> (rule ->> 'type'))::int;
  patterns constant jsonb := rowbell.option_limits() -> 'property_patterns';
  member   record;
  problem  text;
begin
  if jsonb_typeof(value) <> 'object' then
    return format('%s must be an object of texts', key);
  elsif (select count(*) from jsonb_object_keys(value)) > most then
    return format('%s: at most %s', key, most);
  end if;
  for member in select m.*, m.content #>> '{}' as text from jsonb_each(value) as m (name, content) loop
    problem := case
      when rule ->> 'type' = 'headers' then key || ': ' || rowbell.option_header_problem(member.name, member.content)
      when rule ->> 'type' = 'statuses' then case
        when member.name !~ '^[2-5](xx|[0-9][0-9])$' or member.text not in ('delivered', 'retry', 'reject', 'disable')
        then format('%s: %L: map a status (404) or a class (4xx) to delivered, retry, reject or disable', key,
                    left(member.name, 60)) end
      when not patterns ? member.name then
        format('the property %L is not among those that may be set: %s', left(member.name, 60),
               (select string_agg(name, ', ' order by name) from jsonb_object_keys(patterns) name))
      when jsonb_typeof(member.content) <> 'string' or member.text !~ format('^(%s)$', patterns ->> member.name) then
        format('the property %s must be a text that matches %s', member.name, patterns ->> member.name) end;
    exit when problem is not null;
  end loop;
  return problem;
end $$;

-- Checks a value of any type. It has no JSON null in an object, because null stands for the default.
create or replace function rowbell.option_problem(key text, rule jsonb, value jsonb) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  json_type constant text := jsonb_typeof(value);
  text      constant text := value #>> '{}';
  pem_bytes constant int := (rowbell.option_limits() -> 'pem_bytes')::int;
  expected  text;
begin
  case rule ->> 'type'
  when 'delays', 'names', 'list' then
    return rowbell.option_array_problem(key, rule, value);
  when 'headers', 'statuses', 'properties' then
    return rowbell.option_object_problem(key, rule, value);
  when 'boolean' then
    expected := case when json_type <> 'boolean' then 'true or false' end;
  when 'integer', 'duration', 'rate' then
    if not rowbell.option_is_in_range(rule, value) then
      expected := format('%s to %s%s', rule -> 'min', rule -> 'max',
                         case when value between rule -> 'min' and rule -> 'max' then ', without a fraction' end);
    end if;
  when 'patterns' then
    expected := case when json_type <> 'array' then 'an array of texts' end;
  when 'text' then
    if json_type <> 'string' or not rule -> 'choices' ? text then
      expected := coalesce('one of ' || array_to_string(rowbell.call_texts(rule, 'choices'), ', '), 'a text');
    end if;
  when 'template' then
    expected := case when json_type <> 'string' then 'JSON within a text, because jsonb would reorder its fields' end;
  when 'templates' then
    if json_type <> 'object' or value @? 'strict $.* ? (@.type() != "string")' then
      expected := 'an object with a template, as JSON within a text, for each type or pattern';
    elsif octet_length(text) > 262144 or (select count(*) from jsonb_object_keys(value)) > 200 then
      expected := 'at most 200 templates, of 262144 bytes together';
    end if;
  when 'secret' then
    expected := case when json_type in ('object', 'array') then 'a text' end;
  when 'certificates' then
    if json_type <> 'string' or length(text) > pem_bytes or text !~ '-----BEGIN CERTIFICATE-----' then
      expected := format('certificates in PEM, at most %s bytes', pem_bytes);
    end if;
  when 'sealed' then
    if not starts_with(text, 'sealed:') then   -- subscription_secrets_problem checks the rest
      expected := 'sealed: use rowbell subscription set, with ROWBELL_SECRET_KEY set';
    end if;
  end case;
  return key || ' must be ' || expected;
end $$;
