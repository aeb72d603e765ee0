-- A part of a pass, after `locked`: folds the events of tables with the option net (schema/values/net_fold.sql).
-- An event that the fold withholds has no row_id, so the rest of the pass does not find it. This snapshot has the
-- former values of a changed survivor. So the next pass takes it, and later events keep their place behind it.
fold as materialized (select rowbell.net_fold(array_agg(k.row_id) filter (where k.is_net)) as result from locked k),
claimed as materialized (
  select case when l.seq = any ((f.result).covered) or l.seq >= (f.result).first_changed then null
              else l.row_id end as row_id,
         l.seq, l.type_id, l.scope, l.is_ddl
    from fold f, locked l
),
