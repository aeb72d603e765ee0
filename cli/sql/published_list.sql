-- Rows: one for each publication. found is false if its table or its triggers are gone. options omits the defaults.
-- Locks: none. Index: none, it reads all.
select coalesce(p.relation::text, quote_ident(p.relation_schema) || '.' || quote_ident(p.relation_name)) as relation,
       p.name, p.key, p.webhook, p.relation is not null as found,
       case when p.relation is not null then rowbell.published_options(p) end as options,
       (select m.file from rowbell.managed m where m.published_id = p.id)
  from rowbell.published_tables() p
 order by p.name collate "C", p.tenant;
