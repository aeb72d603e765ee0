-- What other entries of the document mean for a step. `section` has the document's subscriptions.

-- Returns the step of a renamed table with its `followers`: the subscriptions whose entries change to the new name.
-- They lose no event, so the step's effect and the warning of publish leave them out.
create or replace function rowbell.plan_with_followers(caller name, step jsonb, section jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  loss      constant text := '^([0-9]+) subscriptions? gets? no more of its events$';
  followers constant text[] := array(
    select s.name from jsonb_each(section) e
      join rowbell.subscriptions s on s.name in (e.key, e.value ->> 'renamed_from')
     where s.id = any ((select rowbell.published_subscribers(rowbell.published_of((step ->> 'relation')::oid)))::int[])
       and rowbell.may_manage(caller, s.owner) and not rowbell.index_covers(s.types, step ->> 'renames')
       and rowbell.index_covers(rowbell.call_texts(e.value, 'types'), step ->> 'renames'));
begin
  return step || jsonb_build_object('followers', array_to_string(followers, ','), 'effects', array_remove(array(
    select case when effect ~ loss then rowbell.plan_loss(substring(effect from loss)::int - cardinality(followers))
                else effect end
      from jsonb_array_elements_text(step -> 'effects') effect), null));
end $$;

-- Returns the step that keeps a subscription, with an effect for each entry that sends the same events to its receiver.
create or replace function rowbell.plan_with_twins(step jsonb, section jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return step || jsonb_build_object('effects', rowbell.call_texts(step, 'effects') || array(
    select format('its receiver also gets events from %s, so they arrive twice', e.key)
      from rowbell.subscriptions s join jsonb_each(section) e on e.value -> 'url' = s.settings -> 'url'
     where s.name = step ->> 'name' and s.kind <> 'index' and (e.value ->> 'scope' <> s.scope) is not true
       and e.value -> 'topic' is not distinct from s.settings -> 'topic'
       and exists (select from unnest(s.types) ours, unnest(rowbell.call_texts(e.value, 'types')) theirs
                    where rowbell.type_matches(ours, theirs) or rowbell.type_matches(theirs, ours))));
end $$;

-- Returns a step with both.
create or replace function rowbell.plan_with_neighbours(caller name, step jsonb, section jsonb) returns jsonb
language sql stable
return case when step ? 'renames' then rowbell.plan_with_followers(caller, step, section)
            when step @> '{"action": "keep", "object": "subscription"}' then rowbell.plan_with_twins(step, section)
            else step end;
