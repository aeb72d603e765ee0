-- A part of a claim: the columns that a job takes from its event `v`, besides the data.
-- `backfill` is the data of a backfill's row or end. Only a claim with a domain event looks up the type.
v.type_id, (date_part('epoch', v.occurred_at) * 1000000)::bigint as occurred_us, v.subject, v.op, v.key,
rowbell.scope_tenant(v.scope) as scope,
\ir job_claim_reads.sql
  as has_values,
case when v.op is null and (v.key is not null or v.type_id = (
  select t.id from rowbell.event_types t where t.type = 'rowbell.backfill.done')) then v.data end as backfill,
