-- The blog's search index and the partner's webhook. Prints the webhook's secret.
do $$
begin
  if not exists (select from rowbell.subscriptions where name = 'search') then
    grant select on posts to rowbell_dispatcher;
    perform rowbell.add_index('search', '{posts.*}', null, '{"target": "postgres", "columns": ["title"], "language": "english"}');
  end if;
  perform rowbell.remove_subscription('partner');   -- its port can change between runs
end $$;
select secret from rowbell.add_webhook('partner', :'url', '{posts.*}', all_scopes => true,
  options => '{"allow_http": true, "retry": [1000, 2000, 5000, 5000, 10000, 10000, 30000, 30000, 60000, 300000, 3600000]}');
