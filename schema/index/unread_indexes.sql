-- Finds the reasons why an index cannot do its work, for add_index, index verify, doctor and an upgrade.

-- INTERNAL for operator.
-- Returns the reason why an index with these settings can never hold a table, whatever the rights, or NULL if it can.
create or replace function rowbell.index_unusable(
  publication rowbell.published, settings jsonb, managed rowbell.managed[]) returns text
language sql stable set search_path = pg_catalog, pg_temp
return coalesce(
  (select format('table %s has no column %I', (publication).relation, c) from unnest(rowbell.index_columns(settings)) c
    where not exists (select from pg_attribute a
                       where a.attrelid = (publication).relation and a.attnum > 0
                         and a.attname = rowbell.column_to_read(publication, c))
    limit 1),
  rowbell.table_computes(publication, rowbell.index_columns(settings)) || ': name the other columns',
  (select format('%s does not allow the index name %L: change the option index, or publish the table with another name',
                 settings ->> 'target', name)
     from replace(coalesce(settings ->> 'index', '{table}'), '{table}', (publication).name) as name
    where case settings ->> 'target'
            when 'postgres' then false
            when 'meilisearch' then name !~ '^[A-Za-z0-9_-]+$' or length(name) > 400
            else name <> lower(name) or name ~ '^[-_+]|^[.][.]?$|[/?"<>|,#:]' or strpos(name, chr(92)) > 0
                 or octet_length(name) > 255 end),
  case when settings ? 'joined' then rowbell.join_unusable(publication, settings, managed) end);

-- Returns the reasons why indexes may not read their tables: a row for each missing right, and for each object whose
-- owner (`untrusted`) is not trusted.
create or replace function rowbell.unread_indexes()
returns table (subscription text, state text, relation regclass, problem text, untrusted name)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select s.name, s.state, p.relation, f.problem, f.untrusted
    from rowbell.subscriptions s cross join rowbell.published_tables() p
   cross join lateral (
     select rowbell.documents_denied(s.owner, p, s.settings) as problem, null::name as untrusted
     union all
     select format('the owner of %s, %s, is not trusted', c.what, c.owner), c.owner
       from (select p.relation union select (j.source).relation from rowbell.join_sources(p, s.settings) j) t
      cross join rowbell.table_risks(t.relation) as c where not c.accepted) f
   where s.kind = 'index' and f.problem is not null
     and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
                  where t.published_id = p.id and r.subscription_id = s.id and not r.joined
                 offset 0);   -- a join would read the routes of all subscriptions
end;
