-- The writer's side of net changes (docs/events/net.md). A table with the option net makes the usual events, and notes
-- each as a step of its transaction. It reads nothing, so serializable writers do not conflict (G8). Relays fold the
-- steps of a row into one event (values/net_fold.sql).
--
-- The step of a collection event has the op delete, because any row may have left its scope. It is never folded.

-- INTERNAL for dispatcher, operator.
-- True if a table gives one event for each row and transaction. Only included values have versions, which order steps.
create or replace function rowbell.published_is_net(publication rowbell.published) returns boolean
language sql immutable
return (publication).net is true and (publication).include is not null;

-- Returns events.fanout_via for a new row event of such a table. It spares a pass a lookup for each event of the other
-- tables. A column of its own would say that better, but adding one would stop all writers during the upgrade.
create or replace function rowbell.net_flag() returns bigint[]
language sql immutable
return '{}'::bigint[];

-- INTERNAL for relay.
-- True if an event that is not fanned out still has that flag.
create or replace function rowbell.net_is_flagged(fanout_via bigint[]) returns boolean
language sql immutable
return fanout_via is not null;

-- True if a table also captures the updates that change only included columns outside `watch`. They cause no net
-- event, but they may write its last values.
create or replace function rowbell.captures_unwatched(publication rowbell.published) returns boolean
language sql immutable
return rowbell.published_is_net(publication)
   and (rowbell.published_sources(publication) <@ (publication).watch) is false;

-- Writes the image (rowbell.capture_image_sql) whose change makes a table with values capture an update.
create or replace function rowbell.capture_value_image_sql(publication rowbell.published, alias text) returns text
language plpgsql stable set search_path = pg_catalog, pg_temp as $$
begin
  if rowbell.captures_unwatched(publication) then
    publication.watch := array(
      select distinct c from unnest(publication.watch || rowbell.published_sources(publication)) as c order by c);
  end if;
  return rowbell.capture_image_sql(publication, alias);
end $$;

-- Returns a piece of generated SQL if the table has net, and otherwise NULL.
create or replace function rowbell.if_net(publication rowbell.published, piece text) returns text
language sql immutable
return case when rowbell.published_is_net(publication) then piece end;

-- Writes a further part of a WITH, which notes the rows of a query as steps. Returns NULL for a table without net.
create or replace function rowbell.capture_steps_sql(publication rowbell.published, query text) returns text
language sql stable
return rowbell.if_net(publication, format($sql$,
    noted as (
      insert into rowbell.steps (subject, scope, seq, op, watched)
      %s)$sql$, query));
