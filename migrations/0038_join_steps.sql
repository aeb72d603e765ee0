-- What the joins of an index remember about its jobs. Schema 35 keeps that in event_values, where it stays until the
-- events are pruned. A continuation from then has no links here, so it causes a walk.
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

create table rowbell.join_steps (
  event_seq       bigint not null,
  subscription_id int not null,
  links           jsonb[],
  primary key (event_seq, subscription_id)
);
