-- Where a broker's backfill goes if its topic has {type}. With the setting backfill_with_creates, that is the topic of
-- the table's creates (common/broker/broker_message.c). A topic from before version 39 lacks the setting, because its
-- consumers may be reading the topics of rowbell.backfill.read and rowbell.backfill.done.

-- Returns the settings that a broker wants, with backfill_with_creates if it applies. A new topic switches it on.
create or replace function rowbell.backfill_topic_settings(was jsonb, wanted jsonb, changes jsonb) returns jsonb
language sql immutable
return case when strpos(wanted ->> 'topic', '{type}') > 0
             and coalesce(changes -> 'backfill_with_creates' <> 'false',
                          was ? 'backfill_with_creates' or was -> 'topic' is distinct from wanted -> 'topic')
            then wanted || '{"backfill_with_creates": true}' else wanted end;

-- Warns if the backfills of a subscription do not go to a topic of its live changes.
create or replace function rowbell.backfill_topic_warn(target rowbell.subscriptions) returns void
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
declare
  topic constant text := target.settings ->> 'topic';
begin
  if strpos(topic, '{type}') > 0 and not target.settings ? 'backfill_with_creates' then
    raise warning 'rowbell: a backfill of % goes to the topic %, and not to that of the table''s creates. '
                  'To change that, run: rowbell subscription set % --backfill-with-creates',
      target.name, replace(topic, '{type}', 'rowbell.backfill.read'), target.name;
  end if;
end $$;
