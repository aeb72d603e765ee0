-- The rules of subscriptions to Amazon SQS. common/broker/sqs/ sends their messages.

-- Checks the headers, which become attributes. A message has at most ten. Seven are always kept for Rowbell's own, one
-- more for the scope and one for the trace.
create or replace function rowbell.sqs_headers_problem(wanted rowbell.subscriptions) returns text
language plpgsql immutable set search_path = pg_catalog, pg_temp as $$
declare
  settings constant jsonb := wanted.settings;
  room     constant int := 3 - (wanted.scope is null)::int - (settings @> '{"context": true}')::int;
begin
  return (select case when count(*) > room then format(
                   'SQS takes ten attributes, and Rowbell''s own leave room for %s of your %s headers', room, count(*))
                 else min(case
                   when h.name collate "C" !~* '^(?!aws[.]|amazon[.])[a-z0-9_-]+([.][a-z0-9_-]+)*$' then format(
                     'SQS refuses the header %s: use letters, digits, _ and - between single dots, and do not begin '
                     'with AWS. or Amazon.', h.name)
                   when btrim(h.value) = '' then format('SQS refuses the header %s: it is empty', h.name) end) end
            from (select * from jsonb_each_text(settings -> 'headers')
                  union all
                  values (settings ->> 'id_header', null), (settings ->> 'type_header', null)) as h (name, value)
           where h.name is not null);
end $$;

-- Checks the options.
create or replace function rowbell.sqs_problem(wanted rowbell.subscriptions) returns text
language sql immutable
return case
  when (wanted).settings ? 'topic' and rowbell.sqs_queue((wanted).settings ->> 'url') is not null then
    'the URL names a queue already: leave out the topic, or end the URL after the account'
  when (wanted).settings ->> 'region' collate "C" !~ '^[a-z0-9-]{1,39}$' then 'region must be a name such as eu-west-1'
  when (wanted).settings ->> 'user' ~ '[ ,/]' then 'for SQS, user is the id of an access key, such as AKIA...'
  when (wanted).settings ->> 'user' ~ '^ASIA' then
    'this access key is temporary: give a lasting one, or none, so that dispatchers use their own credentials'
  else rowbell.sqs_headers_problem(wanted) end;

-- Raises an error if the subscription would use the dispatcher's credentials for an owner that is no operator. Only
-- operators and the owner's members can change it. Dispatchers check this too, because a right can be revoked.
create or replace function rowbell.sqs_owner_check(called text, wanted rowbell.subscriptions, owner name) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.option_kind(wanted.kind, wanted.settings ->> 'url') = 'sqs' and not wanted.settings ? 'user'
     and not rowbell.is_operator(owner) then
    raise exception '%: role % is no operator, so % may not use the dispatcher''s AWS credentials',
      called, quote_ident(owner), wanted.name using errcode = 'insufficient_privilege',
      hint = 'Give it an access key, with --user and --password-file, or as the options user and password.';
  end if;
end $$;
