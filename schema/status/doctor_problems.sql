-- The checks of rowbell.doctor for the configuration (problems/).

-- Returns the problems of all entries, and the mixed scopes of links and the stream. A type that is unknown yet counts
-- only in a file without patterns, which has all its tables.
create or replace function rowbell.doctor_problems() returns setof rowbell.finding
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  has_mix constant boolean := rowbell.scope_mix(array(select p from rowbell.published p)) is not null;
begin
  return query
  select 'scopes of two kinds', 'portal links for', array_to_string(l.types, ','), mix,
         rowbell.remedy_of(command => '{table, list}')
    from (select distinct k.types from rowbell.portal_links k where has_mix and k.expires_at > now()) l
   cross join rowbell.scope_mix(rowbell.link_scoped_tables(l.types)) as mix where mix is not null
  union all
  select 'scopes of two kinds', 'stream', null, rowbell.scope_mix(array(select p from rowbell.published p)),
         rowbell.remedy_of(command => '{table, list}')
    from rowbell.streams t where has_mix and (t.state <> 'off' or exists (select from rowbell.stream_gateways()));
  return query
  select p.rule, p.kind, p.name, p.detail, rowbell.remedy_of(command => case
           when p.rule = 'object type cannot work' then '{job,list,--state,poisoned}'
           -- Without a file, only the command in the detail helps.
           when p.rule = 'object type lacks values' and exists (
             select from rowbell.object_types o
              cross join jsonb_array_elements(rowbell.object_tree(o.settings) -> 'joined') as node
              cross join rowbell.published_named(node ->> 'name') t join rowbell.managed m on m.published_id = t.id
              where o.type_id = p.id) then '{apply}'
           else array[p.kind, 'show', p.name] end)
    from rowbell.problems(null, (array(select o.type_id from rowbell.object_types o),
                                 array(select s.id from rowbell.subscriptions s where not rowbell.is_internal(s))),
                          'warning') p
   where p.severity <> 'early' or p.rule = 'table has no scope'
      or (select not exists (select from rowbell.file_patterns f where f.file = m.file)
            from rowbell.managed m where m.subscription_id = p.id);
end $$;
