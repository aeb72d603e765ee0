-- Which of a table's options are derived from the needs of its types (apply/plan_derived.sql).

-- Returns the options that are derived for a table, such as {"include": ["status"], "net": true}.
create or replace function rowbell.published_derived(publication rowbell.published) returns jsonb
language sql stable
return coalesce((select d.options from rowbell.derived_options d where d.published_id = (publication).id), '{}');

-- Returns a publication without its derived options: as its entry has written it.
create or replace function rowbell.published_written(publication rowbell.published, derived jsonb default null)
returns rowbell.published
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  derived := coalesce(derived, rowbell.published_derived(publication));
  publication.net := case when not derived ? 'net' then publication.net end;
  if derived ? 'watch' and publication.watch is not null then
    publication.watch := array(select c from unnest(publication.watch) as c where not derived -> 'watch' ? c);
  end if;
  if derived ? 'include' then
    select array_agg(c.name order by c.place),
           nullif(array_agg(c.source order by c.place), array_agg(c.name order by c.place))
      into publication.include, publication.sources
      from unnest(publication.include, rowbell.published_sources(publication))
           with ordinality as c (name, source, place)
     where not derived -> 'include' ? c.name;
  end if;
  return publication;
end $$;

-- True if a webhook, broker or worker gets the row events of a table, which the option net changes.
create or replace function rowbell.published_has_consumers(publication rowbell.published) returns boolean
language sql stable
return exists (
  select from rowbell.event_types t join rowbell.routes r on r.type_id = t.id
   where t.published_id = (publication).id and (r.scope is null or (publication).scope is not null)
     and t.type in ((publication).name || '.create', (publication).name || '.update', (publication).name || '.delete')
     and (select rowbell.kind_events(s.kind) <> 'rows' from rowbell.subscriptions s where s.id = r.subscription_id));
