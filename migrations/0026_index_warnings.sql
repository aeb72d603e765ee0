-- What is wrong with the mapping of an index in a search engine (dispatcher/index/index_mapping.h).
-- compatible_from: 6
-- Runs once, as rowbell_owner (with --no-roles: as whoever migrates), in one transaction.

alter table rowbell.index_walks add column if not exists warning text;

-- Earlier releases let the engine choose the mapping. A dispatcher replaces this text when it next uses the index.
update rowbell.index_walks w
   set warning = 'the index was made by an earlier release, and its mapping is not checked yet: a filter on rowbell_scope may match other tenants'
  from rowbell.subscriptions s
 where s.id = w.subscription_id and s.settings ->> 'target' in ('opensearch', 'elasticsearch');
