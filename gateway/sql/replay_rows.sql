-- Like replay_scoped.sql, for a client that asks for rows or whose grant has rules. It reads the narrowest part of the
-- log that an index offers: its rows, else its scopes, else everything. The gateway checks each returned entry again.
-- Parameters:
--   @stream_id
--   @position       the client's
--   @head           the gateway's
--   @row_limit
--   @tables         the requested ones (NULL: no filter)
--   @scan_limit
--   @scopes         the plain ones (NULL: all)
--   @unscoped       whether rows without a scope count
--   @subjects       the requested ones
--   @rule_kinds     with the next two, the rules (gateway/auth/grant.h)
--   @rule_scopes
--   @rule_subjects
-- Rows: at least one; without entries its columns are NULL. Locks: none.
-- Index: stream_log_subject; or stream_log_scope and stream_log_tenant; or stream_log_pkey.
-- At most 2 * (@scan_limit + 1) rows.
with bounds as materialized (
\ir replay_bounds.sql
),
rules as materialized (
  select * from unnest(@rule_kinds::text[], @rule_scopes::text[], @rule_subjects::text[]) as r (kind, scope, subject)
),
tenants as materialized (
  select distinct split_part(r.scope, chr(31), 1) as tenant from rules r where r.kind = 'scope_prefix'
),
-- An upgrade does not build stream_log_subject and stream_log_tenant on a large log.
possible as materialized (
  select @tables::text[] = '{}'
         and exists (select from pg_index
                      where indexrelid = to_regclass('rowbell.stream_log_subject') and indisvalid) as by_row,
         @scopes::text[] is not null
         and (not exists (select from tenants)
              or exists (select from pg_index
                          where indexrelid = to_regclass('rowbell.stream_log_tenant') and indisvalid)) as by_scope
),
-- `- 0` leaves no range for stream_log_pkey, which would read the entries of all scopes.
up_to_head as not materialized (
  select position, prev, scope, name, key, op, (name || '/' || coalesce(key, '')) collate "C" as subject
    from rowbell.stream_log
   where stream_id = @stream_id::int and position - 0 <= @head::bigint
),
missed as not materialized (
  select * from up_to_head where position > @position::bigint and position <= @head::bigint
),
-- The entries of `missed` again. With `+ 0`, the planner can use only stream_log_subject and stream_log_tenant.
missed_by_expression as not materialized (
  select position + 0 as position, prev, scope, name, key, op, (name || '/' || coalesce(key, '')) collate "C" as subject
    from rowbell.stream_log
   where stream_id + 0 = @stream_id::int and position + 0 > @position::bigint and position + 0 <= @head::bigint
),
-- Each row, the collection events of its table, and damage markers.
wanted as materialized (
  select distinct unnest(array[s, split_part(s, '/', 1) || '/', '/']) as subject from unnest(@subjects::text[]) as s
),
by_row as materialized (
  select entry.*
    from wanted w
   cross join lateral (
     select * from missed_by_expression m where m.subject = w.subject
      order by m.position limit @scan_limit::bigint + 1) entry
   where (select holds from bounds) and (select by_row from possible)
   limit @scan_limit::bigint + 1
),
-- by_row includes other tenants' entries. If they exceed the scan limit, that must not reset this client.
chosen as materialized (
  select case when not b.holds then null
              when p.by_row and (select count(*) from by_row) <= @scan_limit::bigint then 'row'
              when p.by_scope then 'scope'
              else 'log' end as path
    from possible p cross join bounds b
),
by_scope as (
  select entry.*
    from (select distinct unnest(@scopes::text[] || @rule_scopes::text[] || '{*}'::text[]) as scope) s
   cross join lateral (
     select * from up_to_head m where (m.scope, m.position) > (s.scope, @position::bigint) and m.scope <= s.scope
      order by m.scope, m.position limit @scan_limit::bigint + 1) entry
   where not exists (select from tenants t where starts_with(s.scope, t.tenant || chr(31)))
  union all
  select entry.*
    from tenants t
   cross join lateral (
     select * from missed_by_expression m
      where strpos(m.scope, chr(31)) > 0 and split_part(m.scope, chr(31), 1) = t.tenant
      order by m.position limit @scan_limit::bigint + 1) entry
  union all
  (select * from missed m
    where (@unscoped::boolean or '' = any (@rule_scopes::text[])) and m.scope is null
    order by m.scope, m.position limit @scan_limit::bigint + 1)
),
looked_at as materialized (
  select * from by_row where (select path from chosen) = 'row'
  union all
  select * from by_scope where (select path from chosen) = 'scope'
  union all
  (select * from missed m where (select path from chosen) = 'log' order by m.position limit @scan_limit::bigint + 1)
  limit @scan_limit::bigint + 1
),
-- Unordered: with @row_limit entries the client is reset, whichever they are.
visible as materialized (
  select e.*
    from looked_at e
   where e.op = 'damaged'
      or (@tables::text[] is null or e.name = any (@tables::text[]) or e.subject in (select w.subject from wanted w))
     and (case when e.scope is null then @unscoped::boolean
               else @scopes::text[] is null or e.scope = any (@scopes::text[]) end
          or exists (
            select from rules r
             where case when r.kind = 'scope_prefix' then starts_with(e.scope || chr(31), r.scope || chr(31))
                        when coalesce(e.scope, '') not in (r.scope, '*') then false
                        when e.key is null then e.name = split_part(r.subject, '/', 1)
                        when r.kind = 'subject' then e.subject = r.subject
                        else starts_with(e.subject || '/', r.subject || '/') end))
   limit @row_limit::bigint
)
select bounds.holds, bounds.oldest, bounds.newest,
       case when (select count(*) from visible) = @row_limit::bigint then false
            else (select count(*) from looked_at) > @scan_limit::bigint end as over_budget,
       bounds.holds_head, not pg_is_in_recovery() as primary,
       entry.position, entry.prev, entry.scope, entry.name, entry.key, entry.op
  from bounds
  left join visible entry on true
 order by entry.position;
