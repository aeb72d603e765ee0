-- Why an index cannot do its work. add_index, doctor and an upgrade ask.

-- Why an index with these settings can never hold a table, whatever the rights; NULL if it can.
create or replace function rowbell.index_unusable(p rowbell.published, settings jsonb) returns text
language sql stable set search_path = pg_catalog, pg_temp
return coalesce(
  (select format('table %s has no column %I', (p).relation, c) from unnest(rowbell.index_columns(settings)) c
    where not exists (select from pg_attribute a where a.attrelid = (p).relation and a.attname = c and a.attnum > 0) limit 1),
  (select format('column %I of table %s is computed when it is read, so the table is not indexed', a.attname, a.attrelid::regclass)
     from rowbell.index_tree((p).relation) t join pg_attribute a on a.attrelid = t and a.attnum > 0 and a.attgenerated not in ('', 's') limit 1),
  (select format('%s does not allow the index name %L: change the option index, or publish the table with another name', settings ->> 'target', name)
     from replace(coalesce(settings ->> 'index', '{table}'), '{table}', (p).name) as name
    where case settings ->> 'target'
            when 'postgres' then false
            when 'meilisearch' then name !~ '^[A-Za-z0-9_-]+$' or length(name) > 400
            else name <> lower(name) or name ~ '^[-_+]|^[.][.]?$|[/?"<>|,#:]' or strpos(name, chr(92)) > 0 or octet_length(name) > 255 end));

-- Why indexes may not read their tables: a row for each missing right, and for each object whose owner (`untrusted`) is not trusted.
create or replace function rowbell.index_faults() returns table (subscription text, state text, relation regclass, fault text, untrusted name)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select s.name, s.state, p.relation, f.fault, f.untrusted
    from rowbell.subscriptions s cross join rowbell.published_tables() p
   cross join lateral (
     select rowbell.index_denied(s.owner, p, rowbell.index_columns(s.settings)) as fault, null::name as untrusted
     union all
     select format('the owner of %s, %s, is not trusted', c.what, c.owner), c.owner from rowbell.index_risks(p.relation) as c where not c.accepted) f
   where s.kind = 'index' and f.fault is not null
     and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id where t.published_id = p.id and r.subscription_id = s.id);
end;
