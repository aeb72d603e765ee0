-- Why indexes may not read their tables: a row for each missing right, and for each object whose owner (`untrusted`) is not trusted.
-- index_lock enforces the same two rules.
create or replace function rowbell.index_faults() returns table (subscription text, state text, relation regclass, fault text, untrusted name)
language sql stable set search_path = pg_catalog, pg_temp
begin atomic
  select s.name, s.state, p.relation, f.fault, f.untrusted
    from rowbell.subscriptions s cross join rowbell.published_tables() p
   cross join lateral (
     select rowbell.index_denied(s.owner, p, rowbell.index_columns(s.settings)) as fault, null::name as untrusted
     union all
     select format('the owner of %s, %s, is not trusted', c.what, o.name), o.name
       from rowbell.index_code(p.relation) as c
      cross join lateral (
        -- pg_database_owner stands for a role, and cannot be given a membership itself.
        select coalesce(nullif(pg_get_userbyid(c.owner), 'pg_database_owner'),
                        (select pg_get_userbyid(d.datdba) from pg_database d where d.datname = current_database())) as name) o
      where not rowbell.index_trusts(c.owner)) f
   where s.kind = 'index' and f.fault is not null
     and exists (select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id where t.published_id = p.id and r.subscription_id = s.id);
end;
