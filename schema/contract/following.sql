-- Webhooks that follow the bodies of types (values/template_choice.sql).

-- Returns the types with a body that a subscription asks for and has no template for, whoever owns them.
create or replace function rowbell.type_bodies_wanted(target rowbell.subscriptions)
returns table (type text, applies boolean, body text)
language sql stable
begin atomic
  select t.type, (target).owner = any (t.roles), t.body from rowbell.types_with_body() t
   where exists (select from unnest((target).types) as pattern where rowbell.type_matches(pattern, t.type))
     and rowbell.template_own((target).settings, t.type) is null;
end;

-- Returns the changes with what the option follow_types stands for. False is the format rowbell. True removes that
-- format, and the templates that would hide the body of a type. The changes can name other templates instead.
create or replace function rowbell.changes_following(was rowbell.subscriptions, changes jsonb) returns jsonb
language sql stable
return case changes -> 'follow_types'
  when 'false' then jsonb_build_object('format', coalesce((was).settings ->> 'format', 'rowbell'))
  when 'true' then jsonb_build_object(
    'format', nullif((was).settings ->> 'format', 'rowbell'), 'body', null, 'bodies', (
      select jsonb_object_agg(b.key, b.value) from jsonb_each((was).settings -> 'bodies') b
       where not exists (select from rowbell.types_with_body() t
                          where (was).owner = any (t.roles) and rowbell.type_matches(b.key, t.type))))
  else '{}' end || changes;

-- Raises an error if follow_types would have no effect, or would take away a template and give none in return.
create or replace function rowbell.following_check(
  called text, was rowbell.subscriptions, wanted rowbell.subscriptions, changes jsonb)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.option_refuse(called, 'a webhook with format or scope_in_body cannot follow the types: '
                                        'unset that too', 'follow_types')
    where not rowbell.follows_types(wanted);
  perform rowbell.option_refuse(called, format(
            '%s would get the usual body instead of its template, because role %I has no body for that type: give the '
            'type one, or set or unset body or bodies in the same change', min(t.type), was.owner), 'follow_types')
     from rowbell.event_types t
    where not changes ?| '{body,bodies}' and rowbell.route_wanted(wanted, t) and not t.type ^@ 'rowbell.'
      and rowbell.template_own(was.settings, t.type) is not null and rowbell.template_of(wanted, t.type) is null
   having count(*) > 0;
end $$;

-- Returns what a webhook with these settings sends instead of the values that a template reads.
create or replace function rowbell.template_gaps(template text, settings jsonb) returns setof text
language sql stable
begin atomic
  select distinct gap from unnest(rowbell.template_parts(template)) p, coalesce(case
    when p.path[1] = 'data' and p.path[2] in ('context', 'traceparent') and not settings @> '{"context": true}'
      then 'null for the context, which needs the option context'
    when p.path in ('{endpoint}', '{endpoint,url}') and settings @> '{"secret_url": true}'
      then 'only the host of the URL, which secret_url hides' end) as gap
   where gap is not null;
end;

-- Returns the settings that rowbell.template_gaps reads.
create or replace function rowbell.gap_settings(settings jsonb) returns jsonb
language sql stable
return jsonb_build_object('context', settings -> 'context', 'secret_url', settings -> 'secret_url');

-- Warns if a webhook does not get the body of one of its types, or only with gaps.
create or replace function rowbell.following_warn(called text, target rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  told record;
begin
  for told in
      select gap, left(string_agg(t.type, ', ' order by t.type), 300) as types
        from rowbell.type_bodies_wanted(target) t join rowbell.event_types y on y.type = t.type
        left join rowbell.template_gaps(t.body, target.settings) as gap on t.applies
       where y.webhook and rowbell.follows_types(target)
         and (gap is not null or not t.applies)
       group by gap loop
    if told.gap is not null then
      raise warning '%: the body of % has %', called, told.types, told.gap;
    else
      raise warning '%: the usual body is sent for %, because the owner of the type was neither role % nor a member '
                    'of it when the body was set', called, told.types, quote_ident(target.owner)
        using hint = 'Grant that role to the type''s owner, and apply the file or set the body again. '
                     'Or choose the usual body with the format rowbell.';
    end if;
  end loop;
end $$;

-- Does so after a change that can matter.
create or replace function rowbell.following_warn_changed(was rowbell.subscriptions, stored rowbell.subscriptions)
returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  perform rowbell.following_warn(
      format('rowbell.%s_webhook', case when was.id is null then 'add' else 'set' end), stored)
    where stored.kind in ('webhook', 'pull')
      and (stored.types, stored.owner, rowbell.follows_types(stored), rowbell.gap_settings(stored.settings))
          is distinct from (was.types, was.owner, rowbell.follows_types(was), rowbell.gap_settings(was.settings));
end $$;
