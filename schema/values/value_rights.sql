-- Decides what a subscription may have of an event's stored values, and for which other jobs that decision holds.

-- Returns why a subscription that operators have steered may not read the values of a table, or NULL if it may.
-- Operators see which events a condition matches, so they must be allowed to read the table themselves.
create or replace function rowbell.steering_denied(owner name, steered_by name[], relation oid) returns text
language sql stable set search_path = pg_catalog, pg_temp
return (select format('the condition was chosen by role %I, who may not read table %s: '
                      'a member of role %I must set it again', chooser, relation::regclass, owner)
          from unnest(steered_by) as chooser
         where not rowbell.acts_as(chooser, owner) and rowbell.columns_denied(chooser, relation, null) is not null
         limit 1);

-- Decides what a subscription or an object type may have of some stored values, if it wants these columns.
--   relation  the table whose rights were checked; NULL if none of the values is wanted, or nobody may read them
--   denied    why its owner may not have them
--   names     the values that the owner may read: all stored ones, or only those among `columns`
--   places    the place of each in the stored arrays; NULL if `names` has all, in their order
create or replace function rowbell.values_rights(
  owner name, steered_by name[], columns text[], stored rowbell.event_values,
  out relation oid, out denied text, out names text[], out places int[])
language plpgsql stable as $$
declare
  share record;
begin
  if stored.columns is not null then
    relation := rowbell.values_guardian(stored);
    share := rowbell.values_share(owner, relation, columns, stored);
    relation := case when share.needed is not null then relation end;
  end if;
  if relation is not null then
    denied := rowbell.columns_denied(owner, relation, share.needed);
    if denied is null and steered_by is not null then
      denied := rowbell.steering_denied(owner, steered_by, relation);
    end if;
    names := share.names;
    places := share.places;
  end if;
end $$;

-- True if two rows of values are equal in all that rowbell.values_rights reads of them. `reused_seq` is that of their
-- publication.
create or replace function rowbell.values_alike(a rowbell.event_values, b rowbell.event_values, reused_seq bigint)
returns boolean
language sql immutable
return (a).published_id is not distinct from (b).published_id
   and (a).columns collate "C" is not distinct from (b).columns
   and cardinality(coalesce((a).new, (a).old)) is not distinct from cardinality(coalesce((b).new, (b).old))
   and ((a).event_seq > reused_seq) is not distinct from ((b).event_seq > reused_seq);

-- True if the rights that were found for the subscription `checked` are also those of `target`, for values that are
-- alike. It must want the same columns, or only such as were found readable.
create or replace function rowbell.values_rights_hold(
  checked rowbell.subscriptions, checked_columns text[], denied text, readable text[],
  target rowbell.subscriptions, columns text[])
returns boolean
language sql immutable
return ((target).owner = (checked).owner
        and (target).steered_by is not distinct from (checked).steered_by
        and (columns = checked_columns or denied is null and columns <@ readable)) is true;

-- Returns why a subscription may not have the values or the document of an event in this scope, or NULL if it may.
create or replace function rowbell.scope_denied(target rowbell.subscriptions, scope text) returns text
language sql immutable
return case when (target).scope is not null and (target).scope is distinct from split_part(scope, chr(31), 1)
            then 'the event is from before the subscription''s scope was changed' end;
