-- Row-level streams, and scopes of several columns (docs/rows.md).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

-- Building an index stops appends, so it is done only on a small log. Otherwise rowbell.doctor() gives the commands that
-- build them concurrently. Replay is correct without them. `position + 0` hides them from all other statements, which
-- would scan them completely when the statistics are wrong (docs/decisions/0006-plans.md).
do $$
begin
  if pg_relation_size('rowbell.stream_log') <= 8 * 1024 * 1024 then
    create index stream_log_subject on rowbell.stream_log ((name || '/' || coalesce(key, '')) collate "C", (position + 0));
    create index stream_log_tenant on rowbell.stream_log (split_part(scope, chr(31), 1), (position + 0)) where strpos(scope, chr(31)) > 0;
  end if;
end $$;

-- A name that looks like a digest is now digested too. A stored scope does not tell whether it is such a name or a real digest.
do $$
declare
  names constant text := (select string_agg(s.name, ', ' order by s.name) from rowbell.subscriptions s
                           where octet_length(s.scope) = 71 and starts_with(s.scope, 'sha256:'));
begin
  if names is not null then
    raise warning 'if the tenant of one of these subscriptions is really named sha256:..., it gets no events until you set its scope again (docs/upgrading.md): %', names;
  end if;
end $$;

-- chr(31) now separates the parts of a scope, so a value that contains it is stored as its digest (rowbell.scope_of).
update rowbell.subscriptions set scope = 'sha256:' || encode(sha256(convert_to(scope, 'UTF8')), 'hex') where strpos(scope, chr(31)) > 0;

-- The scope's columns after the first. A NULL element stands for a dropped column.
alter table rowbell.published add column subscope name[];
