-- The portal: customers' endpoints, their links, their requests and their attempts.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.subscriptions add customer text, add description text;
create index subscriptions_customer on rowbell.subscriptions (customer, scope) where customer is not null;

alter table rowbell.subscriptions add awaits_sealing boolean not null default false;
create index subscriptions_awaiting_sealing on rowbell.subscriptions (id) where awaits_sealing;

create table rowbell.portal_links (
  token_digest bytea primary key,
  id           uuid not null default gen_random_uuid(),
  owner        name not null,
  customer     text not null,
  scope        text not null,
  types        text[] not null,
  columns      text[] not null,
  rights       text not null,
  options      jsonb not null,
  expires_at   timestamptz not null
);
create index portal_links_customer on rowbell.portal_links (customer);
create index portal_links_expiry on rowbell.portal_links (expires_at);

create table rowbell.portal_requests (
  customer_key    text not null,
  idempotency_key text not null,
  made_at         timestamptz not null default clock_timestamp(),
  quota           text,
  open_cursor     text,
  request_digest  bytea not null,
  answer          jsonb,
  primary key (customer_key, idempotency_key)
);
create index portal_requests_quota on rowbell.portal_requests (customer_key, quota, made_at);
create index portal_requests_age on rowbell.portal_requests (made_at);

create table rowbell.endpoint_attempts (
  started_at      timestamptz not null,
  event_seq       bigint not null,
  subscription_id int not null,
  attempt         smallint not null,
  failed          boolean not null,
  primary key (subscription_id, failed, started_at, event_seq, attempt)
);

-- Operators that were granted their rights by hand go on working.
do $$
declare
  operator regrole;
begin
  for operator in
      select a.grantee::regrole from pg_attribute t cross join aclexplode(t.attacl) a
       where t.attrelid = 'rowbell.subscriptions'::regclass and t.attname = 'seal_id'
         and a.privilege_type = 'SELECT' and a.grantee <> 0 loop
    execute format('grant select (customer, description) on rowbell.subscriptions to %s', operator);
  end loop;
end $$;
