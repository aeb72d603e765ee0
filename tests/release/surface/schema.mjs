// The documented part of a migrated database.
import { captures, readSources } from './build.mjs';

// The manual has users read or change these, so their columns are public.
const queried = ['attempts', 'event_types', 'events', 'installation', 'job_states', 'processes', 'search', 'status', 'subscription_health',
  'subscriptions'];
// The manual only names these, for example in grants.
const named = ['jobs', 'jobs_waiting', 'migrations', 'stream_keys', 'stream_log', 'streams'];
// The roles of people and applications. The rights of the daemons' roles may change with the daemons.
const roles = ['public', 'rowbell_app', 'rowbell_index', 'rowbell_operator', 'rowbell_publish', 'rowbell_record', 'rowbell_subscribe'];

// Quotes are removed from signatures, because the keywords that need them differ between versions of PostgreSQL.
const statement = `
  with functions as (select oid, proname, format('%s(%s)', proname, oidvectortypes(proargtypes)) as identity
                       from pg_proc where pronamespace = 'rowbell'::regnamespace and proname = any ($1)),
  relations as (select oid, relname from pg_class where relnamespace = 'rowbell'::regnamespace and relname = any ($2::name[] || $3::name[])),
  columns as (select r.oid, a.attnum, r.relname || '.' || a.attname as name, a.atttypid::regtype as type
                from relations r join pg_attribute a on a.attrelid = r.oid
               where r.relname = any ($2) and a.attnum > 0 and not a.attisdropped),
  roles as (select unnest($4::name[]) as role)
  select replace(format('sql-function %s(%s) returns %s', proname, pg_get_function_arguments(oid), coalesce(pg_get_function_result(oid), 'nothing')), '"', '')
    from functions
  union all select format('sql-grant execute %s to %s', identity, role) from functions, roles where has_function_privilege(role, oid, 'execute')
  union all select 'sql-table ' || relname from relations
  union all select format('sql-column %s %s', name, type) from columns
  union all select format('sql-grant select %s to %s', name, role) from columns, roles where has_column_privilege(role, oid, attnum, 'select')
  union all select format('option %s %s %s', kind, key, rule ->> 'type') from rowbell.option_table(), unnest(kinds) as kind
  union all select 'event-type ' || type from rowbell.event_types where type like 'rowbell.%'`;

export function schemaLines(database) {
  // A function is documented if the reference of SQL functions has its signature.
  const documented = captures(readSources(['docs'], /(^|\/)sql\.md$/), /^(?:call )?rowbell\.(\w+)\(/gm);
  return database.sql(statement, [documented, queried, named, roles]);
}
