-- Which file manages a table or a subscription (schema/apply/).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

create table if not exists rowbell.managed (
  file            text not null,
  published_id    int unique references rowbell.published (id) on delete cascade,
  subscription_id int unique references rowbell.subscriptions (id) on delete cascade,
  sources         jsonb,
  fingerprints    jsonb,
  check (num_nonnulls(published_id, subscription_id) = 1)
);
alter table rowbell.managed replica identity full;   -- a publication of all tables would refuse its updates
