-- Going back to the file from before a `renamed_from`. That file has the former name, and knows nothing of the new one.
-- So a rename leaves a fingerprint in rowbell.managed, by which the former entry is recognized.

-- Returns that fingerprint, as a member of managed.fingerprints. It covers the name and the receiver, because a name
-- may be used again for something else. `options` are as rowbell.subscription_normal returns them.
create or replace function rowbell.former_name_fingerprint(name text, options jsonb) returns jsonb
language sql stable
return jsonb_build_object('name ' || name, rowbell.url_digest(
  coalesce(options ->> 'url', concat(options ->> 'kind', options -> 'types'))));

-- Returns the subscriptions of a document, with `renamed_from` added to each entry that undoes a rename: it stands for
-- no subscription, and is the former entry of one that the file manages and no longer has. An entry that is renamed
-- from its own name is left alone.
create or replace function rowbell.plan_renames_undone(caller name, file text, section jsonb) returns jsonb
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
#variable_conflict use_variable
declare
  renamed record;
begin
  for renamed in
      select s.name, e.key, e.value as entry, m.fingerprints
        from jsonb_each(section) e
        join rowbell.managed m on m.file = file and m.fingerprints ? ('name ' || e.key)
        join rowbell.subscriptions s on s.id = m.subscription_id
       where rowbell.may_manage(caller, s.owner) and e.value ->> 'renamed_from' is distinct from e.key
         and not exists (select from rowbell.subscriptions o where o.name in (e.key, e.value ->> 'renamed_from'))
       order by s.id, e.key loop
    continue when exists (select from jsonb_each(section) e where renamed.name in (e.key, e.value ->> 'renamed_from'));
    begin
      if renamed.fingerprints @> rowbell.former_name_fingerprint(
           renamed.key, rowbell.subscription_normal(rowbell.plan_read_subscription(renamed.entry))) then
        section := jsonb_set(section, array[renamed.key, 'renamed_from'], to_jsonb(renamed.name));
      end if;
    exception when data_exception or syntax_error_or_access_rule_violation or program_limit_exceeded
                   or feature_not_supported then
      null;   -- the entry's step names its problem
    end;
  end loop;
  return section;
end $$;

-- INTERNAL for everybody. It checks its caller's rights itself.
-- Prepares the removal of one of the caller's subscriptions. If it is pruned, the jobs are checked again under its
-- lock, because some may have come since the plan. Unless it is replaced, its name is noted at the one that this
-- transaction has added for the same receiver. That is a rename without `renamed_from`.
create or replace function rowbell.apply_removal_as(
  name text, is_pruned boolean, is_replaced boolean, ticket text default rowbell.caller_ticket())
returns void
language plpgsql security definer set search_path = pg_catalog, pg_temp as $$
declare
  caller constant name := rowbell.caller_of(ticket, 'rowbell.apply');
  stored constant rowbell.subscriptions := rowbell.apply_require(caller, name);
begin
  if is_pruned then
    perform rowbell.subscription_require(caller, name, change => true);
    perform rowbell.plan_check_drop(stored);   -- a statement of its own, whose snapshot is newer than the lock
  end if;
  update rowbell.managed m
     set fingerprints = m.fingerprints
                        || rowbell.former_name_fingerprint(stored.name, rowbell.subscription_declared(stored))
    from rowbell.subscriptions s
   where not is_replaced and s.id = m.subscription_id and s.created_at = now() and rowbell.may_manage(caller, s.owner)
     and s.kind <> 'index' and rowbell.url_digest(s.settings ->> 'url') = rowbell.url_digest(stored.settings ->> 'url')
     and (s.scope, s.settings -> 'topic') is not distinct from (stored.scope, stored.settings -> 'topic');
end $$;
