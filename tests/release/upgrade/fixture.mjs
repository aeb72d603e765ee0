// A fixture is an installation as a release left it: a dump (.sql.gz), and what its users know (.json).
import { readFileSync, writeFileSync } from 'node:fs';
import { gunzipSync, gzipSync } from 'node:zlib';
import { BROKER_URL } from './features.mjs';
import { followOrigin } from './guards.mjs';
import { SINCE } from './releases.mjs';

const fileOf = (release, { roles }, extension) =>
  new URL(`fixtures/${release.commit}-${roles ? 'roles' : 'no-roles'}.${extension}`, import.meta.url);

// The application's tables.
const TABLES = `select oid, format('public.%I', relname) as name from pg_class
                 where relnamespace = 'public'::regnamespace and relkind in ('r', 'p')`;

export async function saveFixture(installation, release, known) {
  const dumpRoles = ['pg_dumpall', '--roles-only', '--no-role-passwords', '--dbname', installation.url('postgres')];
  const roles = (await installation.output('postgres', dumpRoles)).replaceAll(/^(CREATE|ALTER) ROLE postgres\b.*\n/gm, '');
  const database = await installation.output('postgres', ['pg_dump', installation.url('postgres')]);
  // Older versions of psql lack \restrict.
  const dump = (roles + database).replaceAll(/^\\(un)?restrict .*\n/gm, '');
  const [saved] = await installation.sql('postgres', 'select now() as at, pg_current_xact_id() as xact');
  saved.tables = Object.fromEntries((await installation.sql('postgres', TABLES)).map(({ oid, name }) => [oid, name]));
  writeFileSync(fileOf(release, installation, 'sql.gz'), gzipSync(dump, { level: 9 }));
  const lines = Object.entries({ saved, ...known }).map(([key, value]) => `${JSON.stringify(key)}: ${JSON.stringify(value)}`);
  writeFileSync(fileOf(release, installation, 'json'), `{\n${lines.join(',\n')}\n}\n`);
}

export const readKnown = (release, mode) => JSON.parse(readFileSync(fileOf(release, mode, 'json'), 'utf8'));

// Users upgrade in place, and Rowbell treats a restored dump differently. So these steps remove the signs of a restore.

// Stored transaction ids must be in the past, and committed.
const passTransactions = ({ xact }) => `
  do $$ begin while pg_current_xact_id() <= '${xact}' loop commit; end loop; end $$;`;

// The tables must not get object ids that other tables had.
const passObjectIds = ({ tables }) => `
  do $$ declare id oid; begin
    loop id := lo_create(0); perform lo_unlink(id); exit when id > ${Math.max(...Object.keys(tables).map(Number))}; end loop;
  end $$;`;

// No time has passed since the dump, so nothing has expired or become due. occurred_at stays, because event ids are made of it,
// and so does the start of an erasure, which salts the hash of its text.
const shiftTimes = ({ at }) => `
  select format('update %s set %I = %2$I + %L::interval', attrelid::regclass, attname, now() - '${at}')
    from pg_attribute join pg_class c on c.oid = attrelid
   where relnamespace = 'rowbell'::regnamespace and relkind = 'r' and atttypid = 'timestamptz'::regtype and attname <> 'occurred_at'
     and relname <> 'erasures' and attgenerated = '' \\gexec
  update rowbell.subscriptions
     set secrets[2] = regexp_replace(secrets[2], '[0-9]+', (substring(secrets[2], '[0-9]+')::bigint + extract(epoch from now() - '${at}')::bigint)::text)
   where secrets[2] like 'until=%';`;

const adoptCluster = () => ['installation', 'streams'].map(table => `
  update rowbell.${table} set system_identifier = (pg_control_system()).system_identifier;`).join('');

// Dispatchers have delivered from this database, on this server.
const adoptHome = (_, { schema }) => (schema < SINCE.homes ? '' : `
  select rowbell.environment_write((name, home, addresses, rowbell.server_start(), in_doubt, claimed_seq)) from rowbell.environment;`);

// Schema 6 has the object id of a table in two columns and in the names of its capture functions. Later ones repair themselves.
const adoptTables = ({ tables }, { schema }) => (schema > 6 ? 'select rowbell.published_follow();' : `
  create temporary table moved as select key::oid as old, value::regclass::oid as new from json_each_text('${JSON.stringify(tables)}');
  update rowbell.published set relation = moved.new from moved where relation = moved.old;
  update rowbell.event_types set relation = moved.new from moved where relation = moved.old;
  select format('alter function %s rename to %I', oid::regprocedure, replace(proname, old::text, new::text))
    from pg_proc join moved on proname ~ format('^capture_%s_', old) and old <> new \\gexec
  select rowbell.capture_create(p) from rowbell.published p;`);

// A backfill starts again if its table has another object id.
const adoptBackfills = ({ tables }, { schema }) => (schema < SINCE.features ? '' : `
  update rowbell.index_walks
     set shape = jsonb_set(shape::jsonb, '{0}', to_jsonb(('${JSON.stringify(tables)}'::jsonb ->> (shape::jsonb ->> 0))::regclass::oid))
   where shape is not null;`);

// The SQL for a stored list of source tables, with their present object ids.
const renumbered = (list, tables) => `
  (select jsonb_agg(t || jsonb_build_object('relation', ('${JSON.stringify(tables)}'::jsonb ->> (t ->> 'relation'))::regclass::oid))
     from jsonb_array_elements(${list}) t)`;

// Stored values and documents name the catalog in which their column numbers are valid. In another one, only
// names would be checked.
const adoptNumbering = ({ tables }, { schema }) => (schema < SINCE.customers ? '' : `
  update rowbell.event_values v
     set columns[cardinality(v.columns)] =
           regexp_replace(v.columns[cardinality(v.columns)], '-?[0-9]+',
                          rowbell.table_numbering(p.relation_oid)::text)
    from rowbell.published p where p.id = v.published_id and v.columns[cardinality(v.columns)] like '{%';
  update rowbell.document_sources set catalog = rowbell.catalog_id(), tables = ${renumbered('tables', tables)};`);

// So do objects, and the answers that may quote them. Later releases keep these sources in notes. A tracker's shape is
// a hash that includes them, and the tracker would read all its roots again if that differed. It has also got jobs
// because its tables have new object ids.
function adoptObjects({ tables, at }, { schema }) {
  const adopted = sources =>
    `${sources} || jsonb_build_object('catalog', rowbell.catalog_id(), 'tables', ${renumbered(`${sources} -> 'tables'`, tables)})`;
  if (schema < SINCE.objects) return '';
  return schema < SINCE.tracking ? `
    update rowbell.event_values v set new[2] = ${adopted('v.new[2]')} where v.columns is null and v.new[2] ? 'catalog';
    update rowbell.answers set sources = array(select ${adopted('s')} from unnest(sources) s) where sources is not null;` : `
    with woken as (delete from rowbell.events where occurred_at > '${at}' and data ->> 'repair' ^@ 'tracked.' returning seq)
      delete from rowbell.jobs where event_seq in (table woken);
    update rowbell.source_notes set sources = ${adopted('sources')};
    update rowbell.tracked_shapes set sources = ${adopted('sources')};
    select format('update rowbell.%I set shape = %s where shape = %s',
                  name, jsonb_hash_extended(jsonb_set(outline, '{sources}', sources), 0), shape)
      from rowbell.tracked_shapes, unnest('{trackers,tracked_copies,tracked_shapes}'::text[]) name \\gexec`;
}

// `origins` are the addresses of today's receiver.
export async function loadFixture(installation, release, origins) {
  const known = readKnown(release, installation);
  await installation.sql('postgres', `create database ${installation.database}`, 'postgres');
  let dump = gunzipSync(readFileSync(fileOf(release, installation, 'sql.gz'))).toString();
  dump = dump.replaceAll(/\b(https?):\/\/127\.0\.0\.1:\d+/g, (origin, scheme) => (origin === known.origins[scheme] ? origins[scheme] : origin));
  dump = dump.replaceAll(BROKER_URL, process.env.ROWBELL_TEST_REDIS);
  const [version] = await installation.values('postgres', 'show server_version_num');
  if (version < 150000) dump = dump.replaceAll('CREATE UNLOGGED SEQUENCE', 'CREATE SEQUENCE');
  await installation.psql('postgres', `${passTransactions(known.saved)}${passObjectIds(known.saved)}\n${dump}\nalter database ${installation.database} owner to app;`);
  const repairs = [shiftTimes, adoptCluster, adoptHome, adoptTables, adoptBackfills, adoptNumbering, adoptObjects]
    .map(step => step(known.saved, release));
  if (release.schema >= SINCE.guards) repairs.push(await followOrigin(installation, known.origins.http, origins.http));
  await installation.psql('postgres', `set session_replication_role = replica; ${repairs.join('\n')}`);
}
