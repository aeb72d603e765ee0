-- Keeps a sealed credential with the destination for which it was stored. redirect_problem (seal.sql) asks for the
-- credentials again when the destination changes. But operators and readers of a dump can see a sealed form, and could
-- give that, at once or after other changes. Only a holder of the key can make a new form.

-- Returns a row of sealed_destinations for each sealed secret. That of a signing secret has the style, which decides
-- whether it is sent at all. The purpose of a hidden value already has its destination.
create or replace function rowbell.sealed_credentials(subscription rowbell.subscriptions)
returns setof rowbell.sealed_destinations
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return query
    select subscription.id, sha256(convert_to(s.form, 'UTF8')),
           jsonb_build_object('url', rowbell.url_origin(subscription.settings ->> 'url'), fact,
                              subscription.settings -> fact)
      from jsonb_each(rowbell.secrets_by_purpose(subscription)) p, jsonb_array_elements_text(p.value) stored,
           rowbell.secret_parts(stored) s,
           concat(case p.key when 'signing' then 'signature' else 'oauth_token_url' end) as fact
     where starts_with(s.form, 'sealed:')
       and p.key not in (select h.purpose from rowbell.hidden_values(subscription.settings) h);
end $$;

-- Notes the destination of the credentials that a subscription had, and refuses those of another destination.
create or replace function rowbell.sealed_destination_check() returns trigger
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  insert into rowbell.sealed_destinations select * from rowbell.sealed_credentials(old) on conflict do nothing;
  perform rowbell.refuse('rowbell', format(
      'this sealed credential of %s was stored for another destination (%s): give the credential itself, or seal it '
      'again', new.name, change))
     from rowbell.sealed_credentials(new) given
     join rowbell.sealed_destinations d on d.subscription_id = new.id and d.digest = given.digest
    cross join lateral (
      select case when d.destination ? 'signature' then rowbell.secret_exposure(d.destination, new.settings)
                  else rowbell.destination_change(d.destination, new.settings) end) as c (change)
    where change is not null;
  return null;
end $$;

create or replace trigger destination_of_credentials after update of secrets, settings on rowbell.subscriptions
  for each row when (old.secrets <> new.secrets or old.settings <> new.settings)
  execute function rowbell.sealed_destination_check();
