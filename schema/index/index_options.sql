-- The checks of rowbell.add_index and set_index. Each raises an error for the first fault that it finds, in the name of the function `called`.

create or replace function rowbell.index_option_names_check(called text, options jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  known  constant text[] := '{target,url,authorization,secret,columns,join,language,index,allow_http,max_in_flight,coalesce}'::text[];
  option text;
begin
  for option in select jsonb_object_keys(options - known) loop
    raise exception 'rowbell.%: there is no option %', called, quote_literal(option) using errcode = 'invalid_parameter_value',
      hint = format('Options are %s.', array_to_string(known, ', '));
  end loop;
end $$;

create or replace function rowbell.index_options_check(called text, options jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
declare
  target constant text := options ->> 'target';
  url    constant text := options ->> 'url';
  option text;
begin
  if jsonb_typeof(options) <> 'object' then
    raise exception 'rowbell.%: options must be a JSON object', called using errcode = 'invalid_parameter_value';
  end if;
  perform rowbell.index_option_names_check(called, options);
  if target is null or target not in ('postgres', 'opensearch', 'elasticsearch', 'meilisearch') then
    raise exception 'rowbell.%: % is not a target', called, coalesce(quote_literal(target), 'NULL') using errcode = 'invalid_parameter_value',
      hint = 'Targets are postgres, opensearch, elasticsearch and meilisearch.';
  end if;
  if target = 'postgres' and (url is not null or options ?| '{authorization,secret,index}') then
    raise exception 'rowbell.%: target postgres has no url, authorization or index', called using errcode = 'invalid_parameter_value',
      hint = 'Its documents are in rowbell.search of this database.';
  end if;
  if target <> 'postgres' and (rowbell.url_problem(url) is not null or url ~ '\?') then
    raise exception 'rowbell.%: % is not the URL of a search engine', called, rowbell.url_shown(url)
      using errcode = 'invalid_parameter_value',
            hint = 'Give https://host or https://host/path: no user name, no query.'
                   || case when url ~ '@' then ' Credentials go in the Authorization header: --authorization-file, or the option authorization.' else '' end;
  end if;
  foreach option in array array['allow_http', 'coalesce'] loop
    if jsonb_typeof(options -> option) not in ('boolean', 'null') then
      raise exception 'rowbell.%: % must be true or false', called, option using errcode = 'invalid_parameter_value';
    end if;
  end loop;
  if url ~* '^http:' and options -> 'allow_http' is distinct from 'true' then
    raise exception 'rowbell.%: % is not https', called, rowbell.url_shown(url)
      using errcode = 'invalid_parameter_value', hint = 'Allow it for this index: options {"allow_http": true}.';
  end if;
  if options ? 'columns' and (jsonb_typeof(options -> 'columns') <> 'array' or jsonb_array_length(options -> 'columns') not between 1 and 200
      or exists (select from jsonb_array_elements(options -> 'columns') as c where jsonb_typeof(c) <> 'string' or c #>> '{}' = '')) then
    raise exception 'rowbell.%: columns must be an array of 1 to 200 column names', called using errcode = 'invalid_parameter_value';
  end if;
  if options ? 'join' and (jsonb_typeof(options -> 'join') <> 'array' or jsonb_array_length(options -> 'join') not between 1 and 200
      or exists (select from jsonb_array_elements(options -> 'join') as c where jsonb_typeof(c) <> 'string' or length(c #>> '{}') > 1000)) then
    raise exception 'rowbell.%: join must be an array of 1 to 200 paths such as actors.name', called using errcode = 'invalid_parameter_value';
  end if;
  for option in select p from jsonb_array_elements_text(options -> 'join') as p where not exists (select from rowbell.join_path(p)) loop
    raise exception 'rowbell.%: join % is not a path of one to five tables and then a column', called, quote_literal(option)
      using errcode = 'invalid_parameter_value',
            hint = 'For example actors.name, studios.countries.name or dubbed=languages(dub_id).name. Put a name with other characters in double quotes.';
  end loop;
  if options ? 'join' and options -> 'coalesce' = 'true' then
    raise exception 'rowbell.%: an index with joins does not coalesce, because each change of a row can name another parent', called
      using errcode = 'invalid_parameter_value';
  end if;
  if target <> 'postgres' and options ? 'language' then
    raise exception 'rowbell.%: only target postgres has a language', called using errcode = 'invalid_parameter_value',
      hint = 'Set the analyzer in the search engine.';
  end if;
  if options ? 'language' and not exists (select from pg_ts_config c join pg_namespace n on n.oid = c.cfgnamespace
                                           where to_regnamespace(n.nspname) is not null and c.cfgname = options ->> 'language' and n.nspname = 'pg_catalog') then
    raise exception 'rowbell.%: % is not a text search configuration', called, coalesce(quote_literal(options ->> 'language'), 'NULL')
      using errcode = 'invalid_parameter_value', hint = 'For example simple, english, german: see \dF in psql.';
  end if;
  if options ? 'index' and coalesce(options ->> 'index', '') !~ '^[a-z0-9._-]*\{table\}[a-z0-9._-]*$' then
    raise exception 'rowbell.%: % is not the name of an index', called, coalesce(quote_literal(options ->> 'index'), 'NULL')
      using errcode = 'invalid_parameter_value', hint = 'Give lowercase letters, digits, . _ - and {table}, which stands for the table: each has an index of its own.';
  end if;
  if options ? 'max_in_flight' and not coalesce(jsonb_typeof(options -> 'max_in_flight') = 'number' and (options ->> 'max_in_flight')::numeric between 1 and 1000, false) then
    raise exception 'rowbell.%: max_in_flight must be 1 to 1000', called using errcode = 'invalid_parameter_value';
  end if;
  if options ? 'authorization' and coalesce(options ->> 'authorization', '') !~ '^[\x21-\x7e]+( [\x21-\x7e]+)*$' then
    raise exception 'rowbell.%: authorization must be a header''s value, such as "ApiKey ..." or "Bearer ..."', called using errcode = 'invalid_parameter_value';
  end if;
  if options ->> 'secret' like 'sealed:%' then
    raise exception 'rowbell.%: a sealed secret is given to rotate_secret, sealed for the subscription (rowbell.seal_place)', called using errcode = 'invalid_parameter_value';
  end if;
  if options ? 'secret' and rowbell.secret_problem(options ->> 'secret', 'authorization') is not null then
    raise exception 'rowbell.%: %', called, rowbell.secret_problem(options ->> 'secret', 'authorization') using errcode = 'invalid_parameter_value';
  end if;
end $$;

-- The published tables that these types match must have a key, be readable by the caller, and suit the options.
create or replace function rowbell.index_tables_check(called text, caller name, types text[], options jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  keyless text;
  fault   text;
  shared  record;
begin
  for shared in select n.* from rowbell.shared_names_matching(types) n order by n.by_name desc, n.name loop
    fault := format('rowbell.%s: the tables named %L have schema_scope, so they are not indexed', called, shared.name);
    if shared.by_name then
      raise exception '%', fault using errcode = 'feature_not_supported', hint = 'To index them, publish each under a name of its own.';
    end if;
    raise warning '%', fault;
  end loop;
  select p.name into keyless from rowbell.published p
   where cardinality(p.key) = 0 and exists (select from unnest(types) as t where t <> '*' and not starts_with(t, '*.') and rowbell.type_matches(t, p.name || '.update')) limit 1;
  if found then
    raise exception 'rowbell.%: table % has no key, so its rows cannot be documents', called, quote_literal(keyless)
      using errcode = 'invalid_parameter_value', hint = 'Publish it with a primary key, or with key => ''{...}''.';
  end if;
  select rowbell.documents_denied(caller, p, options) into fault from rowbell.published_tables() p
   where exists (select from rowbell.event_types t cross join unnest(types) as pattern
                  where t.published_id = p.id and rowbell.type_matches(pattern, t.type))
     and rowbell.documents_denied(caller, p, options) is not null limit 1;
  if found then
    raise exception 'rowbell.%: %', called, fault using errcode = 'insufficient_privilege', hint = 'An index reads what its owner may read.';
  end if;
  select rowbell.index_unusable(p, options) into fault from rowbell.published_tables() p
   where cardinality(p.key) > 0 and rowbell.index_unusable(p, options) is not null
     and exists (select from rowbell.event_types t cross join unnest(types) as pattern
                  where t.published_id = p.id and rowbell.type_matches(pattern, t.type)) limit 1;
  if found then
    raise exception 'rowbell.%: %', called, fault using errcode = 'invalid_parameter_value';
  end if;
end $$;
