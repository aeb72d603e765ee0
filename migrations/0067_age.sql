-- Routine work does not grow with the rows that are kept or pruned.
-- compatible_from: 58
-- Runs once, as the schema's owner, in one transaction.

create table rowbell.pruning (
  only_row      boolean primary key default true check (only_row),
  passed_seq    bigint not null,
  revisited_seq bigint not null default 0
);

-- Building an index stops writes. Everything works without these two, and rowbell.doctor() gives the commands that
-- build them concurrently. schema/status/doctor_indexes.sql explains their definitions.
do $$
begin
  if current_setting('rowbell.upgraded_from')::int = 0 then
    create index events_subject on rowbell.events (left(subject, 100) collate "C")
      where fanned_out_at is not null and subject is not null;
  end if;
  if pg_relation_size('rowbell.attempts_stored') <= pg_size_bytes('1 MB') then
    create index attempts_time on rowbell.attempts_stored using brin (started_at timestamptz_minmax_multi_ops)
      with (autosummarize = on);
    drop index if exists rowbell.attempts_started;
  end if;
end $$;

-- For relays whose logins were granted their rights by hand.
do $$
declare
  login regrole;
begin
  for login in
      select g.grantee from pg_attribute a cross join aclexplode(a.attacl) g
       where a.attrelid = 'rowbell.subscriptions'::regclass and a.attname = 'takes_turns'
         and g.privilege_type = 'SELECT' and g.grantee <> 0 loop
    execute format('grant select (customer) on rowbell.subscriptions to %s', login);
  end loop;
end $$;
