// Object types in rowbell.yaml and in the CLI, and what carries their sources.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { blocks, until } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, project, summary } from './project.mjs';

const SLOW = { ...HANG, ...LONG };
const GUIDE = 'docs/events/objects.md';
const [SHOP] = blocks(GUIDE, 'sql'), [WITH_WEBHOOK, , BY_PARENT] = blocks(GUIDE, 'yaml'), [SHORT] = WITH_WEBHOOK.split('subscriptions:');
// The guide's file with all options written out, as 0.5.0 needed it.
const FILE = `tables:
  orders: {scope: tenant, include: [status, total, customer_id], net: true}
  lines: {include: [order_id], net: false}
  customers: {}
types:
  order.paid:
    webhook: true
    from: orders
    condition: $.new.status == "paid" && !($.old.status == "paid")
    columns: [total]
    join: [lines.sku, customers.email]
`;
const WORKER = 'subscriptions:\n  mail: {kind: worker, types: order.paid}\n';
const BUILDERS = 'select count(*) from rowbell.subscriptions s where s.settings ? $$objects$$';
const shop = t => project(t, SHOP, { roles: false });
const sourceOf = async (p, type) => JSON.parse((await p.exits(0, 'type', 'show', type, '--json')).out).source;

// Returns the data of the jobs that the worker `mail` gets for a transaction.
function eventsOf(p, statements) {
  p.sql(statements);
  p.sh('rowbell deliver');
  return JSON.parse(p.sql("select coalesce(json_agg(data), '[]') from rowbell.worker_fetch('mail', 10, '1 hour')"));
}
const paid = (p, id) => eventsOf(p, `insert into orders values (${id}, 'acme', null, 'paid', 5);
  insert into lines values (${id}, ${id}, 'anvil')`).map(data => data.object);
// Runs the dispatchers' chore until it has removed all builders.
const buildersEnd = p => until('no builder is left', () => {
  p.sql('select rowbell.prune_orphans()');
  return p.sql(BUILDERS) === '0';
});
const WHOLE = [{ total: 5, lines: [{ sku: 'anvil' }], customers: null }];

// Applies a file, which must warn of no type or builder, and leave nothing to do. Returns its steps.
async function converge(p, text, ...words) {
  p.write(text);
  const planned = summary(await p.plan(...words)), { out, error } = await p.apply(text, '--json', ...words);
  assert.doesNotMatch(error, /type |objects\./);
  assert.deepEqual(summary(JSON.parse(out)), planned);
  assert.deepEqual(await p.plan('--prune'), []);
  return planned;
}

test('the guide\'s file makes the event that it prints, is exported, and is pruned', HANG, async t => {
  const p = await shop(t);
  assert.deepEqual(await converge(p, SHORT + WORKER), ['add table public.customers', 'add table public.lines',
    'add table public.orders', 'add type order.paid', 'add subscription mail']);
  const events = eventsOf(p, blocks(GUIDE, 'sh')[0].match(/begin;.*commit;/s)[0]);
  assert.deepEqual(events, [{ ...JSON.parse(blocks(GUIDE, 'json')[0]), version: events[0]?.version }]);

  const exported = await p.exits(0, 'export');
  assert.doesNotMatch(exported.out + exported.error, /objects\./);
  p.write(exported.out);
  assert.deepEqual(await p.plan('--prune'), []);

  const without = `tables:\n  orders: {scope: tenant}\n${WORKER}`;
  p.write(SHORT.split('types:')[0] + WORKER);
  assert.deepEqual(summary(await p.plan()), ['remove type order.paid', 'change table public.lines', 'change table public.orders']);
  assert.deepEqual((await converge(p, without, '--prune')).slice(0, 2), ['remove type order.paid', 'change table public.orders']);
  await buildersEnd(p);
  assert.deepEqual(paid(p, 8), []);
});

test('a source and its tables change together, and default columns follow the table', SLOW, async t => {
  const p = await shop(t);
  const file = (table, type) => `tables:\n  orders: {${table}}\ntypes:\n  order.paid: {${type}}\n${WORKER}`;
  await converge(p, file('', 'schema: {type: object}'));
  await converge(p, file('net: true, include: [total]', 'from: orders, columns: [total]'));
  await converge(p, file('net: true, include: [status]', 'from: orders, columns: [status]'));
  assert.deepEqual(paid(p, 1), [{ status: 'paid' }]);
  await converge(p, file('net: true, include: [status]', 'from: orders'));
  assert.deepEqual(await converge(p, file('net: true, include: [status, total]', 'from: orders')),
    ['change table public.orders', 'change type order.paid']);
  await converge(p, file('net: true, include: [status, total], name: sales', 'from: sales, webhook: true'));
  assert.deepEqual(paid(p, 2), [{ status: 'paid', total: 5 }]);
  await converge(p, file('net: true, include: [status, total], name: sales, webhook: false', 'from: sales'));

  await p.exits(0, 'table', 'set', 'orders', '--include', 'status,total,tenant');
  p.write((await p.exits(0, 'export')).out);
  assert.deepEqual(await p.plan(), [], 'the export names the columns that the type has');
  await converge(p, file('', ''));
  await buildersEnd(p);
});

test('a file whose type would not work is refused at the type\'s line, and changes nothing', SLOW, async t => {
  const p = await shop(t);
  await p.apply(FILE);
  for (const [text, wrong, problem] of [
    ['net: true', 'net: false', 'net'], ['[total]', '[sum]', 'sum'], ['  customers: {}', '', 'customers'],
    ['lines.sku', 'lines.skew', 'skew'], ['from: orders', '', 'from'], ['columns: [total]', 'operations: [insert]', 'create'],
  ]) {
    await p.refuses(FILE.replace(text, wrong), new RegExp(`rowbell.yaml:6: type order.paid: .*${problem}`), '--prune');
  }
  await p.refuses('name: other\ntypes:\n  order.paid: {from: orders}', /manages it/);
  await p.refuses(`${FILE}subscriptions:\n  objects.orders: {kind: worker, types: order.paid}`, /the name is taken/);
  p.write(FILE);
  assert.deepEqual(await p.plan('--prune'), []);
});

test('plan and apply warn of what migrations have done to an unchanged file', SLOW, async t => {
  const p = await shop(t), file = `${FILE}${WORKER}  search: {kind: index, target: postgres, types: orders.*, join: [lines.sku]}\n`;
  const warns = async (...warnings) => {
    for (const command of ['plan', 'apply']) {
      const { out, error } = await p.exits(0, command);
      assert.match(out, /nothing to change/);
      for (const warning of warnings) assert.match(error, warning);
    }
  };
  await p.apply(file);
  p.sql('alter table orders rename total to amount; alter table lines rename sku to code');
  await p.apply(file);
  await warns(/table public.orders includes a column by a former name/,
    /type order.paid joins .* add sku=code to the include of table public.lines/, /subscription search joins .* sku=code/);

  const mended = file.replace('status, total', 'status, total=amount').replace('[order_id]', '[order_id, sku=code]');
  assert.doesNotMatch((await p.apply(mended)).error + (await p.apply(mended)).error, /former name/);
  assert.deepEqual(paid(p, 1), WHOLE);

  p.sql('alter table customers drop email');
  await p.refuses(mended, /rowbell.yaml:6: type order.paid: .*email/);
  assert.doesNotMatch((await p.apply('name: other')).error, /type /);
});

test('preview shows the delete of an object as it is sent', SLOW, async t => {
  const p = await shop(t);
  const preview = (status, ...words) => p.exits(status, 'subscription', 'preview', '--type', 'order.paid', '--key', '1', ...words);
  await p.apply(FILE + WORKER);
  paid(p, 1);
  const { data } = JSON.parse((await preview(0, '--op', 'delete')).out);
  assert.match((await preview(0, '--op', 'delete', '--body', '["{{data.object}}"]')).out, /anvil/);
  await p.apply(FILE.replace(/condition: .*/, 'operations: [delete]') + WORKER);
  assert.deepEqual(JSON.parse((await preview(0)).out).data, data);
  assert.match((await preview(1, '--op', 'update')).error, /it has delete/);
  const [sent] = eventsOf(p, 'delete from orders');
  assert.deepEqual(sent, { ...data, version: sent.version });
});

test('type declare changes the keys that it names, and a file does not end its source by accident', SLOW, async t => {
  const p = await shop(t), declare = (status, words) => p.exits(status, 'type', 'declare', ...words.split(' '));
  await p.apply(FILE);
  await declare(2, 'order.saved --from lines');
  await p.exits(1, 'type', 'show', 'order.saved');
  await declare(0, 'order.saved --from orders --join lines.sku --operations create');
  await declare(0, 'order.saved --columns total --unset operations');
  assert.deepEqual(await sourceOf(p, 'order.saved'), { from: 'orders', columns: ['total'], join: ['lines.sku'] });
  assert.match((await p.exits(0, 'type', 'list')).out, /order.saved +object +orders/);
  for (const wrong of ['--unset form', '--unset join --join lines.id', '--unset from --columns total', '--example []']) {
    await declare(2, `order.saved ${wrong}`);
  }
  assert.deepEqual(await p.plan('--prune'), []);
  await p.refuses(`${FILE}  order.saved: {}`, /by hand.*adopt/);
  assert.match((await declare(0, 'order.paid --unset from')).error, /manages type order.paid/);
  assert.equal(await sourceOf(p, 'order.paid'), null);
});

test('the guide\'s type with the scope of a parent is offered to a tenant', SLOW, async t => {
  const p = await project(t, `create table projects (id int primary key, account text); insert into projects values (1, 'acme');
    create table issues (id int primary key, project_id int references projects, title text);
    create index on issues (project_id)`, { roles: false });
  await converge(p, `${BY_PARENT}subscriptions:\n  mail: {kind: worker, types: issue.saved, scope: acme}`);
  const [{ object }] = eventsOf(p, "insert into issues values (1, 1, 'example')");
  const { example } = JSON.parse(p.sh('rowbell type show issue.saved --subscription mail --json'));
  assert.deepEqual(Object.keys(example.object), Object.keys(object));
});

test('a source survives a dump without data, a schema file and a reset', SLOW, async t => {
  const p = await shop(t), addWorker = "select rowbell.add_worker('mail', '{order.paid}', all_scopes => true)";
  const note = "select obj_description('rowbell.structure_note'::regproc)";
  await p.apply(FILE + WORKER);

  const loaded = await project(t, 'select', { roles: false, migrated: false });
  loaded.sh(`pg_dump --schema-only --no-owner --no-privileges ${p.url} | psql -qX; rowbell migrate --no-roles`);
  assert.equal(loaded.sql(note), p.sql(note));
  loaded.sh(`psql -X -v ON_ERROR_STOP=1 <<'END'\n${blocks('docs/operations/backup.md', 'sql').find(sql => sql.includes('not published'))}END`);
  assert.equal(loaded.sql(note), p.sql(note));
  loaded.sql(addWorker);
  assert.deepEqual(paid(loaded, 1), WHOLE);

  const fresh = await shop(t), statements = p.sql("select string_agg(s, '; ') from rowbell.structure() s");
  fresh.sql(`${statements}; ${addWorker}`);
  assert.deepEqual(paid(fresh, 1), WHOLE);

  const reset = `drop table lines, orders, customers; ${SHOP}`;
  p.sql(`${reset}; ${statements}`);
  assert.deepEqual(paid(p, 1), WHOLE);
  p.sql(reset);
  await p.apply(FILE + WORKER);
  assert.deepEqual(paid(p, 2), WHOLE);
});

test('a tenant moves only to a database with its source, and its old worker waits for the builder', SLOW, async t => {
  const here = await shop(t), there = await shop(t);
  there.sql('update rowbell.installation set id = default');
  here.env.ROWBELL_TARGET_DATABASE_URL = there.url;
  const move = () => here.run('tenant', 'move', '--scope', 'acme');
  await here.apply(FILE);
  await there.apply(FILE.split('    from')[0]);
  here.sh('rowbell subscription add worker mail --type order.paid --scope acme');
  const refused = await move();
  assert.match(refused.out + refused.error, /would not get the objects of type order.paid with the source/);
  assert.doesNotMatch(refused.out + refused.error, /objects\./);

  await there.apply(FILE);
  here.sql("insert into orders values (1, 'acme', null, 'paid', 5)");
  here.sh('rowbell-relay --once');
  await move();
  await move();
  assert.equal(eventsOf(here, 'select').length, 1);
  assert.deepEqual(paid(there, 2), WHOLE);
});
