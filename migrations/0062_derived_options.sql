-- apply derives the options include and net of a table from the types of its file.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

alter type rowbell.plan_step add attribute derived jsonb;
alter table rowbell.managed add column derived jsonb not null default '{}';
