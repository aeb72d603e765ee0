-- Tells what an export lacks of the objects that its caller may manage. Those of other roles are not revealed.

-- Returns each such omission from an exported document: what it is, and the name of its object.
create or replace function rowbell.export_omissions(caller name, document jsonb) returns table (what text, name text)
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  exported constant text := document ->> 'name';
  entries  constant jsonb := document -> 'subscriptions';
begin
  return query
    select case when m.file <> exported then format('tables of the file %s', to_json(m.file))
                else 'tables that are gone or not captured' end, p.name
      from rowbell.published_tables() p left join rowbell.managed m on m.published_id = p.id
     where (p.relation is null or m.file <> exported)
       and (rowbell.is_operator(caller) or rowbell.owns(caller, p.relation));
  return query
    select format('object types of the file %s', to_json(o.file)), t.type
      from rowbell.object_types o join rowbell.event_types t on t.id = o.type_id
     where o.file <> exported and rowbell.may_manage(caller, t.owner);
  return query
    select s.omission, (s.timer).key from rowbell.export_schedule_choice(caller, exported) s
     where s.omission is not null;
  return query
    select omission, s.name
      from rowbell.subscriptions s left join rowbell.managed m on m.subscription_id = s.id
     cross join unnest(case
       when m.file <> exported then array[format('subscriptions of the file %s', to_json(m.file))]
       when s.left_at is not null then array['subscriptions that the file no longer has']
       when s.name = :DEV_INBOX then array['the inbox of rowbell dev']
       when not entries ? s.name then array['endpoints of customers']
       else array[
         'references to variables and files, because ' || rowbell.references_doubt(caller, s, m),
         case when s.settings @> '{"secret_url": true}' and entries #> array[s.name, 'references', 'url'] = 'null'
              then 'secret URLs and the variables beside them, which are written as null'
              when jsonb_path_exists(entries #> array[s.name, 'references'], 'strict $.* ? (@ == null)', silent => true)
              then 'the values that came from variables and files, which are written as null' end,
         case when s.secrets[1] is not null and entries #> array[s.name, 'references', 'secret'] is null
                or exists (select from unnest(rowbell.secret_settings()) key
                            where s.settings ? key and entries #> array[s.name, 'references', key] is null)
              then 'the secrets of subscriptions' end,
         (select 'the values of headers' from jsonb_object_keys(entries #> array[s.name, 'headers']) as header
           where entries #> array[s.name, 'references', 'headers', 'headers', header] is null limit 1)] end) as omission
     where not rowbell.is_internal(s) and rowbell.may_manage(caller, s.owner)
       and omission is not null;
end $$;

-- Warns once of each kind of omission, with its first ten names.
create or replace function rowbell.export_warn(caller name, document jsonb) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  kind record;
begin
  for kind in
      select o.what, array_agg(to_json(o.name)::text order by o.name) as names
        from rowbell.export_omissions(caller, document) o group by o.what order by o.what loop
    raise warning 'rowbell: the export leaves out %: %', kind.what, array_to_string(kind.names[:10], ', ')
      || case when cardinality(kind.names) > 10 then format(' and %s more', cardinality(kind.names) - 10) else '' end;
  end loop;
end $$;
