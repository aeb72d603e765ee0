// What apply grants to the dispatchers' group.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { psql, server, until } from '../../support/world.mjs';
import { HANG, project, secret, summary } from './project.mjs';

const SHOP = `create table orders (id int primary key, status text); create table lines (id int primary key, order_id int references orders);
  create index on lines (order_id); create table notes (id int primary key, status text); create table users (id int primary key);
  create schema blog; create table blog.posts (id int primary key, title text); insert into users values (1)`;
const JOINED = { tables: { orders: {}, lines: {} }, types: { 'order.saved': { from: 'orders', columns: ['id'], join: ['lines.id'] } } };
const ALL = {
  tables: { ...JOINED.tables, notes: {}, users: {}, 'blog.posts': { name: 'posts' } },
  types: { ...JOINED.types, 'order.too': JOINED.types['order.saved'], 'note.done': { from: 'notes', becomes: { status: 'done' }, columns: [] } },
  subscriptions: {
    search: { kind: 'index', target: 'postgres', types: ['posts.*'] },
    crm: { kind: 'webhook', url: 'https://crm.example/', secret: '${SECRET}', types: ['users.*'], backfill: true },
    mail: { kind: 'worker', types: ['notes.*', 'order.*'] },
  },
};
const password = new URL(server).password;
psql(`${server}/postgres`, `create role courier login password '${password}' in role rowbell_dispatcher`);

async function shop(t, more = '') {
  const p = await project(t, `${SHOP}; ${more}`);
  Object.assign(p.env, { SECRET: secret('a'), ROWBELL_SECRET_KEY: `${'k'.repeat(42)}A=` });
  return p;
}
const readable = p => p.sql(`select string_agg(relname, ' ' order by relname) from pg_class
  where relkind = 'r' and relnamespace::regnamespace::text in ('public', 'blog') and has_table_privilege('courier', oid, 'select')`);
const grants = steps => steps.flatMap(step => step.effects.flatMap(effect =>
  effect.match(/^wider access: grants (.*) to rowbell_dispatcher/)?.slice(1).map(what => `${step.name}: ${what}`) ?? []));

test('apply grants what types, indexes and backfills read, and plan only shows it', HANG, async t => {
  const p = await shop(t);
  p.write(JSON.stringify(ALL));
  assert.equal((await p.exits(5, 'plan')).error.replace(/.*changes to make.*\n/, ''), '');
  assert.deepEqual(grants(await p.plan()).sort(), ['crm: select on public.users', 'order.saved: select on public.lines',
    'order.saved: select on public.orders', 'search: select on blog.posts', 'search: usage on schema blog'].sort());
  assert.equal(readable(p), '');
  const applied = await p.exits(0, 'apply');
  assert.match(applied.out, /! wider access: grants select on public.lines to rowbell_dispatcher/);
  assert.equal(applied.error, '');
  assert.equal(readable(p), 'lines orders posts users');
  assert.deepEqual(await p.plan(), []);

  p.sql(`insert into orders values (1); insert into blog.posts values (1, 'fox')`);
  await until('a dispatcher with only these rights has read them', () => {
    p.sh(`rowbell-relay --once; DATABASE_URL=${p.url.replace('you', 'courier')} rowbell-dispatcher --once`);
    return p.sql(`select (select count(*) from rowbell.search_documents('fox', null, 9, all_scopes => true)),
      (select count(*) from rowbell.events e join rowbell.event_types t on t.id = e.type_id where t.type = 'order.saved')`) === '1|1';
  });
});

test('a revoked grant is a finding and a change, in the CLI and in SQL', HANG, async t => {
  const p = await shop(t);
  await p.apply(JSON.stringify(ALL));
  p.sql('revoke select on lines, users, blog.posts from rowbell_dispatcher');
  assert.doesNotMatch((await p.exits(5, 'doctor')).out, /index is not read/, 'a login of the group may serve another database');
  psql(p.url.replace('you', 'courier'), "select rowbell.heartbeat('rowbell-dispatcher', 1, 'host', 1, '', null, 0, 'schema_version 70')");
  const { out } = await p.exits(5, 'doctor');
  assert.match(out, /object type cannot work[^]*grant select on public.lines/);
  assert.match(out, /index is not read[^]*grant select on blog.posts/);
  assert.deepEqual(summary(await p.plan()), ['change type order.saved', 'change subscription crm', 'change subscription search']);
  assert.match((await p.exits(0, 'apply')).out, /grants select on blog.posts.*3 changes made/s);
  assert.equal(readable(p), 'lines orders posts users');

  p.sql('revoke select on lines from rowbell_dispatcher');
  for (const call of ['plan', 'apply']) {
    assert.match(p.sql(`select * from rowbell.${call}('${JSON.stringify(JOINED)}') where action <> 'keep'`),
      /^change\|type\|order.saved\|{}\|.*select on public.lines[^\n]*$/);
  }
  assert.equal(readable(p), 'lines orders posts users');
});

test('it grants nothing that the logins have, or that the caller may not grant', HANG, async t => {
  const p = await shop(t, 'grant select on orders to courier');
  p.write(JSON.stringify(JOINED));
  assert.deepEqual(grants(await p.plan()), ['order.saved: select on public.lines']);

  p.sql(`select rowbell.publish('blog.posts', name => 'posts'); create role searcher login password '${password}' in role rowbell_index;
    grant usage on schema blog to searcher; grant select on blog.posts to searcher; grant execute on function rowbell.all_scopes to searcher`);
  p.env.DATABASE_URL = p.url.replace('you', 'searcher');
  const file = JSON.stringify({ subscriptions: { search: ALL.subscriptions.search } });
  for (const time of ['new', 'unchanged']) {
    assert.match((await p.apply(file)).error, /subscription search: its tables are not read .*grant select on blog.posts to courier/, time);
  }
  assert.equal(readable(p), 'orders');
  p.sql('grant select on blog.posts to searcher with grant option; grant usage on schema blog to courier');
  assert.equal((await p.apply(file)).error, '');
  assert.equal(readable(p), 'orders posts');
});

/** Opens a transaction in a session of its own, and returns a function that ends it with more statements. */
async function transaction(t, p, statements) {
  const name = `held ${Math.random()}`;
  const session = spawn('psql', ['-qX', '-v', 'ON_ERROR_STOP=1', p.url], { env: { ...p.env, PGAPPNAME: name }, stdio: ['pipe', 'ignore', 'inherit'] });
  const closed = once(session, 'close');
  t.after(() => session.kill());
  session.stdin.write(`begin; ${statements}; select 'ready';\n`);
  await until('it is open', () => p.sql(`select count(*) from pg_stat_activity
    where application_name = '${name}' and state = 'idle in transaction' and query ~ 'ready'`) === '1');
  return async (more = '') => {
    session.stdin.end(`${more}; commit;\n`);
    assert.deepEqual(await closed, [0, null], 'it has committed');
  };
}

test('a grant stops no writer, and fails no migration', HANG, async t => {
  const p = await shop(t), revoke = 'revoke select on lines from rowbell_dispatcher';
  await p.apply(JSON.stringify(JOINED));
  const waits = query => until(`${query} waits`, () => p.sql(`select count(*) from pg_stat_activity
    where datname = current_database() and query ~ '${query}' and wait_event in ('PgSleep', 'relation', 'transactionid')`) === '1');

  p.sql(revoke);
  const endWrite = await transaction(t, p, 'insert into lines values (1)');
  const endApply = await transaction(t, p, `select rowbell.apply('${JSON.stringify(JOINED)}')`);
  p.sql('insert into lines values (2)');
  await endWrite();
  const migration = transaction(t, p, 'alter table lines add note text');
  await waits('alter table');
  await endApply();
  await (await migration)();

  for (const first of ['alter table lines add more text', 'grant select on lines to pg_monitor']) {
    p.sql(revoke);
    const endMigration = await transaction(t, p, first);
    const applied = p.exits(0, 'apply');
    await waits('rowbell.apply');
    await endMigration('alter table lines set (fillfactor = 90)');
    await applied;
    assert.equal(readable(p), 'lines orders');
  }
});

test('a grant does not wait for a vacuum', HANG, async t => {
  const p = await shop(t);
  await p.apply(JSON.stringify(JOINED));
  p.sql('revoke select on lines from rowbell_dispatcher');
  const endVacuum = await transaction(t, p, 'lock table lines in share update exclusive mode');   // as a vacuum does
  await p.exits(0, 'apply');
  await endVacuum();
  assert.equal(readable(p), 'lines orders');
});

test('every login of the group gets the tables, and the schema of a root that is not read', HANG, async t => {
  const p = await project(t, SHOP, { roles: false }), logins = ['blue', 'green'].map(name => `${name}_${process.pid}`);
  psql(p.superuserUrl, logins.map(login => `create role ${login} login`).join('; '));
  p.sql(`select rowbell.grant_group('rowbell_dispatcher', unnest('{${logins}}'::name[]));
    select rowbell.heartbeat('rowbell-dispatcher', 1, 'host', 1, '', null, 0, 'schema_version 70')`);
  await p.apply(JSON.stringify({ tables: { ...JOINED.tables, 'blog.posts': { name: 'posts' } },
    types: { ...JOINED.types, 'post.saved': { from: 'posts', columns: ['title'] } } }));
  for (const login of logins) {
    assert.equal(p.sql(`select has_table_privilege('${login}', 'lines', 'select'), has_schema_privilege('${login}', 'blog', 'usage'),
      has_table_privilege('${login}', 'blog.posts', 'select')`), 't|t|f');
  }
});
