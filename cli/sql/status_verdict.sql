-- What doctor would say, in a line. One row. Locks: none.
with problems as materialized (
  select f.severity, f.problem, f.subject, f.ordinality from rowbell.doctor_rows() with ordinality f where f.is_problem)
select coalesce((select format('%s: %s: %s%s; for remedies, run: rowbell doctor', p.severity, p.problem,
                               case when length(p.subject) > 60 then left(p.subject, 57) || '...' else p.subject end,
                               ', and ' || nullif((select count(*) from problems) - 1, 0) || ' more')
                   from problems p order by p.ordinality limit 1),
                'ok: nothing needs your attention') as verdict;
