-- Begins 0.9.0: shared tables, and one way of rewinding objects. The processes of schema 74 are now refused.
-- compatible_from: 75
-- Runs once, as the schema's owner, in one transaction.

alter table rowbell.published add column shared boolean;
alter table rowbell.due_roots add column root_seq bigint;
alter table rowbell.fair_queues add column rests_until timestamptz;
alter table rowbell.rewrites add column last_seq bigint;
create index rewrites_last on rowbell.rewrites (last_seq) where last_seq is not null;

-- Each subscription now has its state from the start.
insert into rowbell.subscription_state (subscription_id)
  select s.id from rowbell.subscriptions s where s.kind <> 'sse' on conflict do nothing;

-- The builders write the notes again, with those for whole ways.
delete from rowbell.noted_ranges;

-- Up to the last pruned change of a child, the changes of any table of an object type may be lost.
alter table rowbell.pruning add column lost_until jsonb not null default '{}';
update rowbell.pruning p set lost_until = (
  select coalesce(jsonb_object_agg(t.id, coalesce(
           (select e.occurred_at from rowbell.events e where e.seq <= p.child_seq order by e.seq desc limit 1),
           '-infinity')), '{}')
    from rowbell.event_types t
   where t.type in (select (jsonb_path_query(o.settings, '$.joined.name') #>> '{}') || '.update'
                      from rowbell.object_types o))
 where p.child_seq is not null;

-- The builder now finds the tenant of a root in the snapshot of its expressions, which needs no member of their own.
update rowbell.object_types o set settings = jsonb_set(o.settings, '{computed,members}', jsonb_path_query_array(
  o.settings, '$.computed.members[*] ? (@.name != "rowbell_parent")')) where o.settings ? 'computed';
update rowbell.ended_types o set settings = jsonb_set(o.settings, '{computed,members}', jsonb_path_query_array(
  o.settings, '$.computed.members[*] ? (@.name != "rowbell_parent")')) where o.settings ? 'computed';

create type rowbell.rewind_point as (
  seq         bigint,
  xact        xid8,
  occurred_at timestamptz,
  since       bigint,
  undone      xid8[],
  sent        pg_snapshot,
  has_left    boolean
);
alter type rowbell.child_way add attribute node int, add attribute if_left boolean,
  add attribute parent text, add attribute reads text[], add attribute narrowed text;
alter type rowbell.object_plan add attribute ways rowbell.child_way[];
alter type rowbell.object_change drop attribute has_departed, add attribute root_state text, add attribute rows jsonb;
alter type rowbell.built_object drop attribute has_context, add attribute context_seq bigint,
  add attribute first_cause bigint;
alter type rowbell.compute_input add attribute rows jsonb, add attribute with_shared boolean;

create index subscriptions_own on rowbell.subscriptions ((case kind when 'worker' then 'worker' else 'other' end), id)
  where customer is null and scope is null;

create type rowbell.severity as enum ('loss', 'error', 'early', 'warning');
create type rowbell.entries as (
  types         int[],
  subscriptions int[]
);
alter type rowbell.plan_step add attribute is_checked boolean;
alter type rowbell.object_plan rename attribute fault to problem;
alter type rowbell.object_plan rename attribute privacy_fault to privacy_problem;
alter type rowbell.object_plan rename attribute compute_fault to compute_problem;
alter type rowbell.object_plan rename attribute becomes_fault to becomes_problem;

alter table rowbell.subscriptions add column left_at timestamptz;
create table rowbell.file_entries (
  file    text,
  entry   text,
  is_last boolean not null,
  primary key (file, entry)
);
-- Nothing tells whether a whole file has declared an entry, or a migration's rowbell.apply. So only those can stop that
-- send to others, which loses nothing.
insert into rowbell.file_entries
  select m.file, 'subscription ' || s.name, false
    from rowbell.managed m join rowbell.subscriptions s on s.id = m.subscription_id where s.kind in ('webhook', 'broker');

-- The functions that store now make these checks themselves.
drop trigger if exists following_of_subscription on rowbell.subscriptions;
drop trigger if exists templates_of_subscription on rowbell.subscriptions;
drop trigger if exists body_of_type on rowbell.type_schemas;
drop trigger if exists body_of_type on rowbell.object_types;

alter table rowbell.attempts_stored add column url_key bigint;
create table rowbell.former_urls (
  subscription_id int not null,
  since           timestamptz not null,
  until           timestamptz not null,
  url             text not null,
  url_key         bigint,
  primary key (subscription_id, until)
);
create index former_urls_age on rowbell.former_urls (until);
create table rowbell.removed_endpoints (
  subscription_id int primary key,
  name            text not null,
  kind            text not null,
  owner           name not null,
  customer        text not null,
  scope           text not null,
  removed_at      timestamptz not null default clock_timestamp()
);
create index removed_endpoints_age on rowbell.removed_endpoints (removed_at);
create index removed_endpoints_customer on rowbell.removed_endpoints (customer, scope, owner, removed_at);
create table rowbell.removed_jobs (
  subscription_id int not null,
  event_seq       bigint not null,
  state           text not null,
  primary key (subscription_id, event_seq)
);
create index removed_jobs_event on rowbell.removed_jobs ((event_seq + 0));
alter table rowbell.subscription_state add column resumed_at timestamptz;
