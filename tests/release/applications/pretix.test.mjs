// pretix, a ticket shop on Django. It inserts an order with the total 0, adds the lines, and saves the total last.
// A customer is an organizer.
import assert from 'node:assert/strict';
import { existsSync, renameSync } from 'node:fs';
import { test } from 'node:test';
import { openReceiver } from '../../support/receiver.mjs';
import { root } from '../../support/world.mjs';
import { besideTests, openSite } from './site.mjs';

const HOME = process.env.ROWBELL_TEST_PRETIX;
const PYTHON = `${HOME}/bin/python`;
const FILE = besideTests('pretix.yaml');
const EARLIER_MIGRATION = '0290';
const ORGANIZERS = { acme: 1, globex: 2 };

function configure({ env, folder }) {
  Object.assign(env, {
    PRETIX_CONFIG_FILE: '/dev/null', PRETIX_PRETIX_DATADIR: folder, PRETIX_PRETIX_URL: 'http://localhost',
    PRETIX_DATABASE_BACKEND: 'postgresql', PRETIX_DATABASE_NAME: env.PGDATABASE,
  });
}

// These migrations take minutes, and run before Rowbell is there. So their result is kept with the installation.
async function makeEarlierSchema({ run }) {
  const [version] = (await run('pg_dump', '--version')).match(/\d+/);
  const dump = `${HOME}/schema-${EARLIER_MIGRATION}-pg${version}.sql`;
  if (existsSync(dump)) {
    await run('psql', '-qX', '-v', 'ON_ERROR_STOP=1', '--file', dump);
    return;
  }
  await run(PYTHON, '-m', 'pretix', 'migrate', 'pretixbase', EARLIER_MIGRATION);
  await run('pg_dump', '--file', `${dump}.${process.pid}`);
  renameSync(`${dump}.${process.pid}`, dump);
}

// Adds a concert with one kind of ticket. Returns what its organizer can do.
async function openShop(api, organizer) {
  const post = (path, body) => api('POST', `${organizer}/events/concert/${path}`, body);
  await api('POST', `${organizer}/events`,
    { slug: 'concert', name: 'Concert', currency: 'EUR', date_from: '2100-01-01T20:00:00Z' });
  const { id: item } = await post('items', { name: 'Ticket', internal_name: `${organizer} ticket`, default_price: 1 });
  await post('quotas', { name: 'Hall', size: null, items: [item] });
  return {
    item,
    read: path => api('GET', `${organizer}/events/concert/${path}`),
    place: (code, status, prices) =>
      post('orders', { code, status, payment_provider: 'manual', positions: prices.map(price => ({ item, price })) }),
    mark: (code, status) => post(`orders/${code}/mark_${status}`, { send_email: false }),
    comment: (code, comment) => api('PATCH', `${organizer}/events/concert/orders/${code}`, { comment }),
  };
}

function paid(organizer, { key, op, code, total, prices }) {
  const lines = prices.map(price => ({ price, item: { internal_name: `${organizer} ticket` } }));
  return { [organizer]: [{ type: 'order.paid', key, op, object: { code, total, lines } }] };
}

test('pretix: each organizer gets one order.paid, with the committed total and its lines', async t => {
  const site = await openSite(t);
  configure(site);
  await makeEarlierSchema(site);
  await site.expectProposal({ pretixbase_order: 'organizer_id', pretixbase_item: 'pretixbase_event.organizer_id' });
  await site.addRowbell(FILE, ['order.paid'], ORGANIZERS);

  // One of the later migrations rewrites the table of lines.
  assert.match(await site.run(PYTHON, '-m', 'pretix', 'migrate'), /0304_tax_rate_decimals\.\.\. OK/);
  await site.run('rowbell', 'apply', '--file', FILE);
  await site.expectWebhooks({});

  const api = site.openApi(PYTHON, besideTests('pretix_api.py'), JSON.stringify(ORGANIZERS));
  const acme = await openShop(api, 'acme'), globex = await openShop(api, 'globex');

  await t.test('an order that is created as paid, beside one that is pending', async () => {
    await globex.place('GGGGG', 'n', [10, 2.5]);
    await acme.place('AAAAA', 'p', [40, 29]);
    await site.expectWebhooks(paid('acme', { key: '2', op: 'create', code: 'AAAAA', total: 69, prices: [40, 29] }));
  });
  await t.test('an order that is paid later', async () => {
    await globex.mark('GGGGG', 'paid');
    await site.expectWebhooks(paid('globex', { key: '1', op: 'update', code: 'GGGGG', total: 12.5, prices: [10, 2.5] }));
  });
  await t.test('later changes of paid orders send nothing', async () => {
    await acme.comment('AAAAA', 'Comes late');
    await globex.mark('GGGGG', 'canceled');
    await site.expectWebhooks({});
  });
});

test('pretix: orders and items arrive through its own serializers, as its API shows them', async t => {
  const site = await openSite(t), { url, requests } = await openReceiver(t);
  configure(site);
  await makeEarlierSchema(site);
  await site.run(PYTHON, '-m', 'pretix', 'migrate');
  await site.addRowbell(besideTests('pretix_serializer.yaml'), [], {});
  for (const [organizer, scope] of Object.entries(ORGANIZERS)) {
    await site.run('rowbell', 'subscription', 'add', 'webhook', organizer, `${url}/${organizer}`, '--allow-http',
      '--scope', scope, '--type', 'order.*,item.*', '--type-header', 'x-event');
  }
  const worker = site.start('env', `PYTHONPATH=${root}python`, PYTHON, '-B', besideTests('pretix_worker.py'));

  // expected: each webhook since the last call, as its organizer, its type and its body, in the order of the organizers.
  async function expectBodies(...expected) {
    await site.untilDelivered().catch(error => assert.fail(`${error.message}\n${worker.log}`));
    const sent = requests.splice(0).map(({ path, headers, body }) => [path.slice(1), headers['x-event'], JSON.parse(body)]);
    assert.deepEqual(sent.sort(([one], [other]) => one.localeCompare(other)), expected);
  }
  const api = site.openApi(PYTHON, besideTests('pretix_api.py'), JSON.stringify(ORGANIZERS));
  const acme = await openShop(api, 'acme'), globex = await openShop(api, 'globex');
  const expectItems = async type => expectBodies(
    ['acme', type, await acme.read(`items/${acme.item}`)], ['globex', type, await globex.read(`items/${globex.item}`)]);
  const expectOrders = async type => expectBodies(
    ['acme', type, await acme.read('orders/AAAAA')], ['globex', type, await globex.read('orders/GGGGG')]);

  await t.test('writes through the API', async () => {
    await expectItems('item.created');
    await acme.place('AAAAA', 'n', [40, 29]);
    await globex.place('GGGGG', 'n', [10, 2.5]);
    await expectOrders('order.created');
  });
  await t.test('bulk updates in psql, also of the lines alone', async () => {
    site.sql('update pretixbase_item set default_price = 19.90');
    await expectItems('item.updated');
    site.sql(`update pretixbase_order set comment = 'Größe "L"'`);
    await expectOrders('order.updated');
    site.sql(`update pretixbase_orderposition set attendee_email = 'guest@shop.example'`);
    await expectOrders('order.updated');
  });
  await t.test('a column that no file lists, and one that the serializer does not show', async () => {
    site.sql(`update pretixbase_orderposition set city = 'Heidelberg'`);
    await expectOrders('order.updated');
    site.sql('update pretixbase_order set expiry_reminder_sent = not expiry_reminder_sent');
    await expectBodies();
  });
  await t.test('an item that is deleted', async () => {
    const items = 'acme/events/concert/items', { id } = await api('POST', items, { name: 'Poster', default_price: 5 });
    await expectBodies(['acme', 'item.created', await acme.read(`items/${id}`)]);
    await api('DELETE', `${items}/${id}`);
    await expectBodies(['acme', 'item.deleted', { id }]);
  });
});
