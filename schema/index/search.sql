-- Full-text search over rowbell.search.

-- Warns if a search leaves out an index of the caller's team that could have documents of this scope, or if it has no
-- index at all. A stranger's index changes nothing in the answer.
create or replace function rowbell.search_warn(called text, caller name, scope text, has_index boolean) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  missed record;
begin
  -- The team is only computed if another role has an index.
  with left_out as materialized (
    select s.name, s.owner from rowbell.subscriptions s
     where s.kind = 'index' and s.settings ->> 'target' = 'postgres'
       and (s.scope = rowbell.scope_of(search_warn.scope)) is not false
       and not pg_has_role(caller, to_regrole(quote_ident(s.owner))::oid, 'member'))
  select i.name, i.owner into missed from left_out i
   where i.owner = any ((select rowbell.team_of(caller))::name[]) order by i.name limit 1;
  if found then
    raise warning 'rowbell.%: index % is not searched: it belongs to %, and % is not a member of that role',
      called, missed.name, quote_ident(missed.owner), quote_ident(caller)
      using hint = 'To share an index, let a group of both logins own it: see docs/setup/roles.md, "Teams".';
  elsif not has_index then
    raise warning 'rowbell.%: role % has no index to search', called, quote_ident(caller)
      using hint = 'One of its roles must own an index of a published table, with the target postgres.';
  end if;
end $$;

-- Searches the indexes whose owner the caller is a member of. A missing right is an error, because no rows would look like no match.
-- Indexes of strangers are left out without a word. The arguments and results are those of rowbell.search_page.
create or replace function rowbell.search_for(
  called text, caller name, query text, scope text, "limit" int, all_scopes boolean,
  prefix boolean default false, index_name text default null, table_name text default null, after text default null)
returns table (name text, key text, document jsonb, rank real, headline text, subscription text, cursor text)
language plpgsql stable set search_path = pg_catalog, pg_temp set standard_conforming_strings = on as $$
#variable_conflict use_column
declare
  seen   record := rowbell.search_cursor_parts(after);
  ids    int[];
  names  text[];
  denied text;
  hides  boolean;   -- documents exist that may not be read
begin
  if length(query) > 1000 then
    raise exception 'rowbell.%: the query has % characters, more than 1000', called, length(query) using errcode = 'invalid_parameter_value';
  elsif scope in ('', '*') then
    raise exception 'rowbell.%: % is not the name of a scope', called, quote_literal(scope)
      using errcode = 'invalid_parameter_value', hint = 'For every scope, pass all_scopes => true instead.';
  elsif "limit" is null or "limit" not between 0 and 1000 then
    raise exception 'rowbell.%: limit must be 0 to 1000', called using errcode = 'invalid_parameter_value';
  end if;
  perform rowbell.scope_choice_check('rowbell.' || called, scope, all_scopes,
                                     may_omit => scope is null and not rowbell.tables_have_scopes());
  select array_agg(i.id) filter (where i.denied is null), array_agg(i.name) filter (where i.denied is null), min(i.denied),
         bool_or(i.denied is not null and exists (select from rowbell.search d where d.subscription_id = i.id and d.name = i.name))
    into ids, names, denied, hides
    from (select s.id, p.name, 'index ' || s.name || ': ' || rowbell.stored_documents_denied(s.owner, s, p) as denied
            from rowbell.subscriptions s cross join rowbell.published_tables() p
           where s.kind = 'index' and s.settings ->> 'target' = 'postgres' and p.relation is not null
             and (s.name = index_name) is not false and (p.name = table_name) is not false
             and pg_has_role(caller, to_regrole(quote_ident(s.owner))::oid, 'member')
             and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                          where t.published_id = p.id and r.subscription_id = s.id and not r.joined) offset 0) i;
  if ids is null and denied is null and coalesce(index_name, table_name) is not null then
    raise exception 'rowbell.%: role % has no index%', called, quote_ident(caller),
      concat(' named ' || quote_literal(index_name), ' of the table ' || quote_literal(table_name))
      using errcode = 'undefined_object',
            hint = 'One of its roles must own the index, with the target postgres. A table goes by its published name.';
  elsif ids is null and denied is null then
    perform rowbell.refuse_unowned(s.name) from rowbell.subscriptions s where s.kind = 'index' and s.settings ->> 'target' = 'postgres';
    -- Operators can list every index, so this reveals nothing.
    select min(format('index %s belongs to %I, and %I is not a member of that role', s.name, s.owner, caller)) into denied
      from rowbell.subscriptions s
     where s.kind = 'index' and s.settings ->> 'target' = 'postgres' and rowbell.is_operator(caller)
       and pg_has_role(caller, to_regrole(quote_ident(s.owner))::oid, 'member') is not true;
  end if;
  if denied is not null and (ids is null or hides) then
    raise exception 'rowbell.%: %', called, denied using errcode = 'insufficient_privilege';
  elsif denied is not null then   -- a pattern such as * also matches a stranger's table, which must not stop the search
    raise warning 'rowbell.%: %', called, denied;
  end if;
  perform rowbell.search_warn(called, caller, scope, ids is not null) where index_name is null;
  return query
  with readable as materialized (
    select i.id, i.name, (select rowbell.index_language(s.settings) from rowbell.subscriptions s where s.id = i.id) as language
      from unnest(ids, names) as i (id, name)),
  queries as materialized (
    select l.language, case when prefix then rowbell.search_prefix_query(l.language, query)
                            else websearch_to_tsquery(l.language, query) end as words
      from (select distinct r.language from readable r) as l),
  best as materialized (
    select d.subscription_id, d.name, d.key, d.document, q.language, q.words, ts_rank_cd(d.content, q.words, 1) as rank
      from queries q join rowbell.search d on d.content @@ q.words
     where (search_for.scope is null or d.scope = rowbell.scope_of(search_for.scope))
       and exists (select from readable r where r.id = d.subscription_id and r.name = d.name and r.language = q.language)
       -- The ranks have changed sides, because they descend.
       and (seen.name is null or (seen.rank_bytes, d.name, d.key, d.subscription_id)
                                 > (float4send(ts_rank_cd(d.content, q.words, 1)), seen.name, seen.key, seen.subscription_id))
     order by ts_rank_cd(d.content, q.words, 1) desc, d.name, d.key, d.subscription_id limit "limit")
  select b.name, b.key, b.document, b.rank,
         -- Matches come between two private characters, which become tags once the text is escaped.
         replace(replace(replace(replace(replace(
           ts_headline(b.language, (select left(string_agg(v #>> '{}', ' … '), 100000)
                                      from jsonb_path_query(b.document, 'strict $.** ? (@.type() == "string")', silent => true) as v),
                       b.words, U&'StartSel=\E000, StopSel=\E001, MaxFragments=2, MaxWords=20, MinWords=5'),
           '&', '&amp;'), '<', '&lt;'), '>', '&gt;'), U&'\E000', '<mark>'), U&'\E001', '</mark>'),
         (select s.name from rowbell.subscriptions s where s.id = b.subscription_id),
         rowbell.search_cursor(b.rank, b.name, b.key, b.subscription_id)
    from best b order by b.rank desc, b.name, b.key, b.subscription_id;
end $$;

-- INTERNAL for app, index, operator.
create or replace function rowbell.search_documents_of(
  caller name, ticket text, query text, scope text, "limit" int, all_scopes boolean default false)
returns table (name text, key text, document jsonb, rank real, headline text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select f.name, f.key, f.document, f.rank, f.headline
    from rowbell.search_for('search_documents', rowbell.caller_of(ticket || caller), query, scope, "limit",
                            all_scopes) as f;
end;

-- INTERNAL for app, index, operator.
create or replace function rowbell.search_prefix_of(
  caller name, ticket text, query text, scope text, "limit" int, all_scopes boolean default false)
returns table (name text, key text, document jsonb, rank real, headline text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select f.name, f.key, f.document, f.rank, f.headline
    from rowbell.search_for('search_prefix', rowbell.caller_of(ticket || caller), query, scope, "limit",
                            all_scopes, prefix => true) as f;
end;

-- PUBLIC for app, index, operator.
-- Searches the documents of target postgres, in the indexes of the caller's roles, best match first. query has web search syntax:
-- words, "a phrase", or, -not. If a published table has a scope, the call needs `scope` or `all_scopes`. headline is
-- escaped HTML with the matches in <mark>.
create or replace function rowbell.search_documents(
  query text, scope text default null, "limit" int default 20, all_scopes boolean default false)
returns table (name text, key text, document jsonb, rank real, headline text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select f.* from rowbell.caller c
   cross join lateral rowbell.search_documents_of(c.name, c.ticket, query, scope, "limit", all_scopes) as f;
end;

-- PUBLIC for app, index, operator.
-- Searches the indexes in PostgreSQL for a text that is still being typed.
-- query is plain words, which must all match. The last may be the beginning of a word, unless a blank
-- follows it.
create or replace function rowbell.search_prefix(
  query text, scope text default null, "limit" int default 20, all_scopes boolean default false)
returns table (name text, key text, document jsonb, rank real, headline text)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select f.* from rowbell.caller c
   cross join lateral rowbell.search_prefix_of(c.name, c.ticket, query, scope, "limit", all_scopes) as f;
end;

-- PUBLIC for app, index, operator.
-- Searches as search_documents does, or with `prefix` as search_prefix. index_name and table_name narrow the search.
-- `after` is the cursor of the last result of the page before.
create or replace function rowbell.search_page(
  query text, scope text default null, "limit" int default 20, prefix boolean default false,
  index_name text default null, table_name text default null, after text default null,
  all_scopes boolean default false, ticket text default rowbell.caller_ticket())
returns table (name text, key text, document jsonb, rank real, headline text, subscription text, cursor text)
language sql stable security definer set search_path = pg_catalog, pg_temp
begin atomic
  select f.* from rowbell.search_for('search_page', rowbell.caller_of(ticket), query, scope, "limit", all_scopes,
                                     prefix, index_name, table_name, after) as f;
end;
