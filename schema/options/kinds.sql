-- The columns of common/rules/kinds.def that SQL needs. common/rules/kinds.h explains their values.

-- Which event types a kind can receive: exported, rows or granted.
create or replace function rowbell.kind_events(kind text) returns text
language sql immutable parallel safe
return case kind
  -- generated from common/rules/kinds.def: events
  when 'webhook' then 'exported'
  when 'index' then 'rows'
  when 'broker' then 'exported'
  when 'sse' then 'rows'
  when 'worker' then 'granted'
  -- end
end;

-- What its secrets are: signing, authorization, or NULL if it has none.
create or replace function rowbell.kind_secret(kind text) returns text
language sql immutable parallel safe
return case kind
  -- generated from common/rules/kinds.def: secret
  when 'webhook' then 'signing'
  when 'index' then 'authorization'
  when 'broker' then 'authorization'
  -- end
end;
