-- A database can be marked with its environment, so that a copy of it calls no customer.
-- compatible_from: 48
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- It has no key, because a logical replica makes its own row here, and then also copies that of its origin.
create table rowbell.environment (name text);
alter table rowbell.environment replica identity full;
insert into rowbell.environment default values;

create table rowbell.copied_subscriptions (
  subscription_id int primary key references rowbell.subscriptions on delete cascade,
  was_active      boolean not null
);
