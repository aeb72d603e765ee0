// A copy of production calls no customer (docs/operations/environments.md).
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { blocks, until, world } from '../support/world.mjs';
import { HANG, shop } from '../portal/sql/shop.mjs';
import { LONG } from '../support/long.mjs';

const REFUSED = /marked as \\?"production.*rowbell environment adopt/;
const DISPATCHER = 'rowbell-dispatcher --allow-egress 127.0.0.1 --allow-customer-egress 127.0.0.1';

// Starts a command with this ROWBELL_ENVIRONMENT.
function start(site, line, environment = '') {
  const child = spawn('sh', ['-c', `exec ${line} 2>&1`], { env: { ...site.env, ROWBELL_ENVIRONMENT: environment } });
  const running = { output: '', ended: once(child, 'close'), stop: () => child.kill() };
  child.stdout.on('data', text => running.output += text);
  return running;
}
async function ends(running, status, words = /^/) {
  assert.equal((await running.ended)[0], status, running.output);
  assert.match(running.output, words);
}
async function dispatcher(t, site, environment) {
  const running = start(site, DISPATCHER, environment);
  t.after(running.stop);
  await until('the dispatcher has started', () => running.output.includes('dispatcher_started'));
  return running;
}
const waitsForLock = site => until('a session waits for the mark', () => site.sql(`select pid from pg_locks join pg_stat_activity
  using (pid) where datname = current_database() and relation = 'rowbell.environment'::regclass and not granted`));

// A marked shop. An event and a test wait for its customer's endpoint.
async function production(t) {
  const site = await shop(t), acme = await site.link('acme'), at = await acme.add();
  await acme.ok('send_test', at, {});
  site.sql(`insert into orders values (1, 'acme')`);
  site.sh('rowbell environment set production');
  return { ...site, acme, at };
}

test('environment: a restored dump calls no customer, before and after it is adopted', HANG, async t => {
  const site = await production(t), copy = await world(t, 'select', [], { migrated: false });
  site.sh(`pg_dump ${site.superuserUrl} | psql -qX1 -v ON_ERROR_STOP=1 ${copy.superuserUrl}`);
  const sendTest = `rowbell subscription test ${site.at.endpoint} --allow-customer-egress 127.0.0.1`;
  await ends(start(copy, 'rowbell deliver'), 1, REFUSED);
  await ends(start(copy, DISPATCHER, 'staging'), 2, REFUSED);
  await ends(start(copy, 'rowbell check dispatcher'), 1, REFUSED);
  await ends(start(copy, sendTest), 1, REFUSED);
  assert.throws(() => copy.sh('rowbell environment set staging'), /already marked.*environment adopt/);
  assert.throws(() => copy.sh('rowbell environment adopt production'), /needs another name/);

  assert.deepEqual(JSON.parse(copy.sh('rowbell environment adopt staging --json')), { environment: 'staging', paused: 1 });
  assert.match(copy.sh('rowbell status'), /^environment +staging$/m);
  assert.equal(copy.sql('select count(*) from rowbell.endpoint_tests'), '0');
  await ends(start(copy, `${DISPATCHER} --once`, 'staging'), 0);
  await ends(start(copy, sendTest, 'staging'), 1, /was copied/);
  assert.deepEqual(site.receiver.got, []);

  await ends(start(site, 'rowbell deliver', ' Production\r'), 0);
  assert.ok(site.receiver.got.some(event => event.type === 'orders.create'));
});

test('environment: a running dispatcher keeps others from marking or adopting its database', { ...HANG, ...LONG }, async t => {
  const site = await shop(t), unnamed = await dispatcher(t, site);
  await dispatcher(t, site, 'production');
  assert.equal(site.sql('select rowbell.environment_mark()'), '');
  assert.throws(() => site.sh('rowbell environment set production'), /a dispatcher runs without/);
  unnamed.stop();
  await until('the other dispatcher has set the mark', () => site.sql('select rowbell.environment_mark()') === 'production');
  site.sh('rowbell environment set PRODUCTION');
  assert.throws(() => site.sh('rowbell environment adopt staging'), /may be the original/);
  assert.throws(() => site.sh('rowbell environment unset staging'), /not as "staging"/);
  assert.throws(() => site.sh('rowbell environment set "my laptop"'), /no name for an environment/);
  assert.deepEqual(JSON.parse(site.sh('rowbell environment unset production --json')), { environment: null });
});

test('environment: a dispatcher that starts while the mark is being set is refused', { ...HANG, ...LONG }, async t => {
  const site = await shop(t), operator = await site.as('support');
  await operator(`begin; select rowbell.environment_set('production')`);
  const starting = start(site, DISPATCHER);
  t.after(starting.stop);
  await waitsForLock(site);
  await operator('commit');
  await ends(starting, 2, REFUSED);
  assert.doesNotMatch(starting.output, /dispatcher_started/);
});

test('environment: a restore beneath a dispatcher sends nothing, even if the mark comes last', { ...HANG, ...LONG }, async t => {
  const site = await shop(t), acme = await site.link('acme');
  await (await site.link('developer')).add();
  const running = await dispatcher(t, site);
  site.sh(`psql -c "insert into orders values (0, 'developer')"; rowbell-relay --once`);
  await site.settled();
  site.sql('truncate rowbell.environment');
  await acme.ok('send_test', await acme.add(), {});
  site.sql(`insert into orders values (1, 'acme'), (2, 'developer')`);
  site.sh('rowbell-relay --once');
  const failures = () => Number(site.sql('select xact_rollback from pg_stat_database where datname = current_database()'));
  const before = failures();
  await until('the dispatcher has asked several times', () => failures() >= before + 5);
  site.sql(`insert into rowbell.environment values ('production')`);
  await ends(running, 2, REFUSED);
  assert.equal(site.receiver.got.length, 1);
});

test('environment: adopting pauses what leaves the database, and only an explicit resume undoes it', { ...HANG, ...LONG }, async t => {
  const site = await production(t), { acme, at } = site, { url } = site.receiver;
  const file = { subscriptions: { partner: { kind: 'webhook', url, allow_http: true, types: ['orders.*'] } } };
  const apply = () => site.sh(`echo '${JSON.stringify(file)}' | rowbell apply --file -`);
  const active = () => site.sql(`select string_agg(name, ' ' order by name) from rowbell.subscriptions where state = 'active'`);
  apply();
  site.sql(`create table bills (id int primary key, total int);
    select rowbell.publish_table('bills', '{"include": ["total"], "net": true}')`);
  site.sh(`rowbell type declare bill.made --from bills
    rowbell subscription add worker mail --type 'orders.*'
    rowbell subscription add redis feed ${url.replace('http', 'rediss')} --type 'orders.*'
    rowbell subscription add index inside --type 'orders.*' --target postgres
    rowbell subscription add index outside --type 'orders.*' --target meilisearch --url ${url} --allow-http`);
  await ends(start(site, 'rowbell index verify outside --allow-egress 127.0.0.1'), 1, REFUSED);
  const before = active();

  site.sh('rowbell environment adopt staging');
  file.subscriptions.partner.types = ['orders.create'];
  apply();
  assert.equal(await acme.code('change_endpoint', at, { state: 'active' }), 'conflict');
  assert.equal(await acme.code('send_test', at, {}), 'conflict');
  site.sh('rowbell index rebuild outside --no-wait; rowbell-relay --once');
  await ends(start(site, `${DISPATCHER} --once`, 'staging'), 0);
  assert.equal(active(), 'inside objects.bills stream');
  assert.deepEqual(site.receiver.got, []);

  await ends(start(site, `rowbell subscription resume ${at.endpoint}`), 0, /was copied/);
  await acme.ok('send_test', at, {});
  site.sql(blocks('docs/operations/environments.md', 'sql')[0]);
  assert.equal(active(), before);
  site.sh('rowbell subscription remove outside; rowbell subscription remove feed');
  await dispatcher(t, site, 'staging');
  await until('the held event arrives', () => site.receiver.got.some(event => event.path === '/' && event.type));
});

test('environment: a dump without data has no mark', { ...HANG, ...LONG }, async t => {
  const site = await production(t), copy = await world(t, 'select', [], { migrated: false });
  copy.sh(`pg_dump --schema-only --no-owner --no-privileges ${site.superuserUrl} | psql -qX1; rowbell migrate --no-roles`);
  await ends(start(copy, `${DISPATCHER} --once`), 0);
});
