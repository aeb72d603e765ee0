-- What this database must not share with another.
-- Rows: key, and the problem that two databases with one key have. Locks: none.
select 'source ' || i.id as key, 'critical' as severity, 'same source' as problem, i.id as detail,
       'One is a copy of the other, so receivers cannot tell their events apart. '
       'If it is a standby, list only the primary. '
       'Otherwise run this in the copy as the schema''s owner, and restart the copy''s processes.' as advice,
       'update rowbell.installation set id = default' as remedy
  from rowbell.installation i
union
select format('index %s %s', x.engine, x.name), 'critical', 'same search index', x.name,
       'Each rebuild removes the documents of the other databases. '
       'Give each database an index of its own, with --index.',
       null
  from (select md5(rtrim(s.settings ->> 'url', '/')) as engine,
               replace(coalesce(s.settings ->> 'index', '{table}'), '{table}', p.name) as name
          from rowbell.subscription_health s
          join rowbell.published p on rowbell.index_covers(s.types, p.name)
         where s.kind = 'index' and s.settings ->> 'target' <> 'postgres'
           -- Each machine has its own localhost.
           and s.settings ->> 'url' !~* '^https?://(localhost|127\.[0-9.]+|\[::1\])([:/]|$)') x;
