-- Keeps the rows that computed members have read from a tenant that the root has left. This runs with the rights of a
-- dispatcher, or of who tests or previews a type.

-- Takes the members that read tables from each of a type's changes whose root has not stayed with its tenant. It must
-- follow the reads: a move that they could see is then visible, in the root's row or as a step. The delete of a
-- root that is gone loses only the members of its children.
create or replace function rowbell.compute_confirmed(plan rowbell.object_plan, changes rowbell.object_change[])
returns rowbell.object_change[]
language plpgsql set search_path = pg_catalog, pg_temp as $$
declare
  settings  constant jsonb := (plan.declared).settings;
  present   constant record := rowbell.object_scopes(plan, false, array(
    select c.key from unnest(changes) c where c.plan = plan.place and c.object is not null), with_deleted => true);
  change    rowbell.object_change;
  confirmed rowbell.object_change[];
begin
  foreach change in array coalesce(changes, '{}') loop
    if change.plan = plan.place and change.object is not null then
      if change.has_departed or settings ? 'scope_node' and change.object -> 'rowbell_parent' is distinct from 'true'
         or (case when not present.scopes ? change.key then change.op <> 'delete'
                  else present.scopes ->> change.key is distinct from change.scope
                       or change.op = 'delete' and (plan.root).soft_delete is null end) then
        change.object := change.object - array(
          select jsonb_path_query(settings, '$.computed.members ? (exists (@.tables[*])).name') #>> '{}');
      elsif not present.scopes ? change.key then
        change.object := rowbell.object_without_children(plan, change.object);
      end if;
      change.object := change.object - 'rowbell_parent';
      change.problem := coalesce(change.problem, present.problem);
    end if;
    confirmed := array_append(confirmed, change);
  end loop;
  return confirmed;
end $$;
