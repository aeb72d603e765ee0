-- A member of an object can be an SQL expression.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

create type rowbell.compute_input as (members text[], new jsonb, old jsonb, scope text);

alter type rowbell.object_change add attribute new jsonb, add attribute old jsonb;
alter type rowbell.object_plan add attribute compute_fault text;
