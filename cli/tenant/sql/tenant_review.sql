-- What the target says to a move.
-- Parameters:
--   @scope
--   @survey   of tenant_survey.sql
--   @key_ids  of the keys that were given for the target
-- Rows: is_problem, note. Locks: none.
select * from rowbell.tenant_review(@scope::text, @survey::jsonb, @key_ids::text[]);
