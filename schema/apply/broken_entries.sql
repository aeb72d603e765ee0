-- An entry is broken if it was applied as it stands, and the database no longer suits it, as after a dropped column.
-- A deploy must fail for that, as for a wrong entry. But a restart of `rowbell serve --apply` must go on, so the step
-- has the reason in `broken`, and the CLI may skip it.

-- Notes the entries of a document's tables, which have just been applied. A publication cannot tell what its entry was,
-- because its options follow renamed columns.
create or replace function rowbell.apply_note_entries(caller name, manager text, section jsonb, schemas name[])
returns void
language plpgsql set search_path = pg_catalog, pg_temp as $$
begin
  update rowbell.managed m set applied_entry = chosen.entry
    from (select distinct on (c.relation) c.relation, jsonb_build_object(c.entry, section -> c.entry) as entry
            from rowbell.plan_tables_chosen(section, schemas) c order by c.relation, c.by_name desc, c.entry) chosen
    join rowbell.published_tables() p on p.relation = chosen.relation
   where m.published_id = p.id and m.file = manager and m.applied_entry is distinct from chosen.entry
     and rowbell.owns(caller, chosen.relation);
end $$;

-- Returns a step that has a problem, with `broken` if the problem comes from the database, and not from the document.
-- It must not see the changes of a rehearsal.
create or replace function rowbell.plan_mark_broken(step rowbell.plan_step, document jsonb) returns rowbell.plan_step
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if step.object = 'table' then
    select step.problem into step.broken from rowbell.managed m
     where m.file = step.file and m.applied_entry = jsonb_build_object(step.entry, document -> 'tables' -> step.entry)
       and (step.relation is null or rowbell.owns(step.caller, step.relation)
                                     and m.published_id = (select (rowbell.published_of(step.relation)).id));
  elsif step.object = 'type' then   -- its action can be `change`, because default columns follow the root
    select step.problem into step.broken
      from rowbell.object_type_named(step.name) o join rowbell.event_types t on t.id = o.type_id
     where step.options = jsonb_build_object('description', t.description, 'webhook', t.webhook,
                                             'source', rowbell.source_written(o.source))
       and coalesce(rowbell.object_problem(o), rowbell.object_owner_denied(o),
                    rowbell.compute_function_problem(o)) is not null;
  end if;
  return step;
end $$;

-- Returns the steps, with `broken` in each one that plan_mark_broken finds.
create or replace function rowbell.plan_with_broken(steps rowbell.plan_step[], document jsonb)
returns rowbell.plan_step[]
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  return array(select case when s.problem is null then s else rowbell.plan_mark_broken(s, document) end
                 from unnest(steps) s);
end $$;
