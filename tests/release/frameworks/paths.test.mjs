// The manual's three paths, each from an application without Rowbell to production. Only ports, hosts and the database are replaced.
import assert from 'node:assert/strict';
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { chromiumStart } from '../../support/chromium.mjs';
import { blocks, freePort, root, until } from '../../support/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { shop, tracker } from './applications.mjs';
import { guide } from './recipe.mjs';

const HANG = { timeout: 600_000 }, PRODUCTION = 'docs/setup/production.md';
const ports = { 3000: await freePort(), 8080: await freePort(), 8090: await freePort() };
const withPorts = code => code.replace(/\b(3000|8080|8090)\b/g, port => ports[port]);
const [PORTAL, STREAM] = blocks(PRODUCTION, 'ini').map(withPorts);

function path(t, page, files) {
  const app = guide(t, withPorts(readFileSync(`${root}docs/start/${page}.md`, 'utf8')), files);
  app.database(page.replace('-', '_'));
  return app;
}

// Runs the commands for production, with these variables. `beforeServe` gets the installed database.
async function deploy(app, variables, beforeServe = () => {}) {
  const script = `set -a\n${variables}\n${blocks(PRODUCTION, 'sh')[0].replace('postgres://you@host/app', app.env.DATABASE_URL)}`;
  app.sh(script.replace(/^rowbell serve$/m, ''));
  beforeServe();
  await app.start(script).prints(/serve_started/);
}

test('webhooks for customers: Django', HANG, async t => {
  const app = path(t, 'customer-webhooks', shop);
  const migrate = () => app.sh(`python manage.py migrate
    python manage.py shell -c 'from accounts.models import *; [User.objects.create(username=n, account=Account.objects.create()) for n in "ab"]'`);
  app.follow('shop/models.py', 'rowbell.yaml');
  app.sh('python manage.py makemigrations accounts shop');
  migrate();
  const dev = app.start(`export ROWBELL_LISTEN=127.0.0.1:0\n${app.take('sh')}`), pay = app.take('sh');
  await dev.prints(/inbox: .* http:/);
  app.sh(pay);
  const inbox = async part => JSON.parse((await dev.prints(new RegExp(`signature verified: (.*${part}.*)\n`)))[1]);
  const sent = await inbox('"order.paid"'), printed = JSON.parse(app.take('json'));
  assert.deepEqual(sent, { ...printed, id: sent.id, timestamp: sent.timestamp, data: { ...printed.data, version: sent.data.version } });
  assert.deepEqual((await inbox('"order.changed"')).data.object, { status: 'paid', total: 69, lines: [{ sku: 'anvil' }] });
  app.sql('update shop_order set total = 75');
  const { type, data: { changed, previous } } = await inbox('"previous"');
  const [promised] = readFileSync(`${root}docs/start/customer-webhooks.md`, 'utf8').match(/(?<=`)"changed":.*?(?=`)/);
  assert.deepEqual({ type, changed, previous }, { type: 'order.changed', ...JSON.parse(`{${promised}}`) });
  await dev.stop();
  app.follow('shop/views.py');
  const leave = app.take('sql');
  app.finish();

  app.database('shop_production');
  migrate();
  const address = `${app.env.PGHOST}:${app.env.PGPORT}/shop_production`;
  await deploy(app, `${PORTAL.replace('host/app', address)}ROWBELL_ALLOW_EGRESS=127.0.0.1 ROWBELL_ALLOW_CUSTOMER_EGRESS=127.0.0.1`,
    () => app.sql(blocks(PRODUCTION, 'sql')[0]));
  const secrets = {}, received = new Set();
  const receiver = await openReceiver(t, ({ path, headers, body }) => {
    const { type, data } = new Webhook(secrets[path]).verify(body, headers);
    received.add(`${path} ${type} ${data.key} ${data.object.total}`);
  });
  app.env.PORTAL_URL = withPorts('http://127.0.0.1:8080/portal');
  for (const user of 'ab') {
    const link = app.sh(`python manage.py shell -v 0 -c 'from accounts.models import User; from django.test import Client
client = Client(HTTP_HOST="localhost"); client.force_login(User.objects.get(username="${user}")); print(client.get("/webhooks").url)'`);
    const response = await fetch(new URL('api/v1/endpoints', link), { method: 'POST',
      headers: { authorization: `Bearer ${link.match(/rbp_\w+/)}`, connection: 'close' },
      body: JSON.stringify({ url: `${receiver.url}/${user}`, types: ['order.paid', 'order.changed'] }) });
    assert.equal(response.status, 201);
    secrets[`/${user}`] = (await response.json()).secret;
  }
  app.sh(pay);

  // The next deploy renames an included and a joined column.
  const rename = 'alter table shop_order rename total to amount; alter table shop_line rename sku to code';
  app.sql(rename);
  app.edit('rowbell.yaml', /name: orders(.*?)name: lines/s,
    'include: [total=amount]\n    name: orders$1include: [sku=code], name: lines');
  app.sh('rowbell apply --migrate --no-roles');
  app.sql(`insert into shop_order (account_id, status, amount) values (2, 'paid', 5)`);
  await until('all is sent', () => received.size >= 4 && app.sql('select count(*) from rowbell.job_states') === '0');
  assert.deepEqual([...received].sort(), ['/a order.changed 1 69', '/a order.paid 1 69', '/b order.changed 2 5', '/b order.paid 2 5']);
  app.sql(leave);
  assert.equal(app.sql('select customer from rowbell.subscriptions where customer is not null'), '2');

  // A new database has never seen the old names. It also gets the page's many-to-many.
  app.database('shop_new');
  migrate();
  app.sh(pay);
  app.sql(`${rename}; create table tags (id int primary key, name text); insert into tags values (1, 'gift');
    create table order_tags (id int primary key, order_id bigint references shop_order, tag_id int references tags, unique (order_id, tag_id));
    insert into order_tags values (1, 1, 1)`);
  app.edit('rowbell.yaml', /^types:(.*?)lines\.sku/ms, '  tags: {}\n  order_tags: {}\n$&, tags.name');
  app.sh('rowbell apply --migrate --no-roles');
  assert.deepEqual(JSON.parse(app.sh('rowbell subscription preview --type order.paid --key 1 2>/dev/null')).data.object,
    { id: 'ord_1', total: 69, lines: [{ sku: 'anvil' }], tags: [{ name: 'gift' }] });
});

test('jobs after a commit: Drizzle', HANG, async t => {
  const app = path(t, 'jobs', { 'package.json': '{"type": "module"}\n' }), development = { ...app.env };
  const migrate = () => app.sh('npx drizzle-kit push --dialect postgresql --schema schema.js --url "$DATABASE_URL"');
  const pay = () => app.sql(`insert into orders (account_id, status, total) values (1, 'paid', 0); update orders set total = 69`);
  const invoiced = () => until('the order has one invoice', () => app.sql('table invoices') === '1|69');
  symlinkSync(new URL('node_modules', import.meta.url), `${app.directory}/../node_modules`);
  cpSync(`${root}client`, `${app.directory}/node_modules/rowbell`, { recursive: true });
  app.follow('schema.js', 'rowbell.yaml');
  migrate();
  await app.start(`export ROWBELL_LISTEN=127.0.0.1:0\n${app.take('sh')}`).prints(/relay_started/);
  app.follow('handlers.js', 'worker.js');
  const work = app.take('sh'), worker = app.start(work);
  pay();
  await invoiced();
  app.sql(app.take('sql'));
  await worker.prints(/remind now@/);
  app.sql(readFileSync(`${root}docs/start/jobs.md`, 'utf8').match(/select rowbell.run_timer[^`]*/)[0]);
  await worker.prints(/remind later@/);

  app.database('jobs_test');
  migrate();
  assert.match(app.follow('handlers.test.js', 'sh'), /^. pass 1$/m);

  Object.assign(app.env, development);
  app.sh('rowbell subscription set billing --retry 1s');
  app.sql(`alter table invoices rename to gone; insert into orders (status) values ('paid')`);
  await until('the job is poisoned', () => app.sql(`select count(*) from rowbell.job_states where state = 'poisoned'`) === '1');
  app.sql('alter table gone rename to invoices');
  assert.match(app.sh(`rowbell job show billing ${app.sql(`select event_seq from rowbell.job_states where state = 'poisoned'`)}`), /"invoices/);
  assert.match(app.follow('sh'), /poisoned/);
  await until('the job has run', () => app.sql('select count(*) from invoices') === '2');
  app.finish();

  app.database('jobs_production');
  migrate();
  await deploy(app, '');
  app.start(work);
  pay();
  await invoiced();
});

test('live pages: Rails', HANG, async t => {
  const app = path(t, 'live-pages', tracker), browser = await chromiumStart();
  t.after(() => browser.close());
  const migrate = () => app.sql(app.read('db/tables.sql'));
  const server = async () => {
    const rails = app.start(withPorts('bin/rails server -u webrick -b 127.0.0.1 -p 3000'));
    await rails.prints(/HTTPServer#start/);
    return rails;
  };
  const expectLive = async origin => {
    const page = await browser.newPage();
    await page.context().addCookies([{ name: 'user', value: '1', url: origin }]);
    await Promise.all([page.waitForResponse(response => response.request().resourceType() === 'fetch'), page.goto(`${origin}/issues/1`)]);
    assert.equal(app.sql(`select views > 1, (select count(*) from rowbell.events) from issues`), 't|0', 'a view is no change');
    for (const [change, shown] of [
      [`update comments set body = 'Edited'`, 'Edited'], [`update issues set title = 'Renamed'`, 'Renamed'], ['delete from issues', 'not available'],
    ]) {
      app.sql(change);
      await page.getByText(shown).waitFor();
    }
    await page.close();
    assert.equal((await fetch(withPorts('http://127.0.0.1:8080/events'), { method: 'HEAD' })).status, 401);
  };
  migrate();
  app.follow('app/models/issue.rb', 'rowbell.yaml', 'app/controllers/streams_controller.rb');
  const serve = app.start(app.take('sh'));
  await serve.prints(/serve_started/);
  app.follow('app/views/issues/show.html.erb', 'public/live.js');
  cpSync(`${root}client/rowbell.js`, `${app.directory}/public/rowbell.js`);
  ['docker-compose.override.yml', 'sh'].forEach(app.take); // tests/release/compose follows these
  app.finish();
  const rails = await server();
  await expectLive(withPorts('http://localhost:3000'));
  await Promise.all([serve.stop(), rails.stop()]);

  app.database('tracker_production');
  app.env.RAILS_ENV = 'production';
  migrate();
  const proxy = `127.0.0.1:${await freePort()}`;
  app.write('nginx.conf', `daemon off; master_process off; pid nginx.pid; events {}
    http { access_log off; ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(name => `${name}_temp_path ${name};`).join(' ')}
      server { listen ${proxy}; ${withPorts(`location / { proxy_pass http://127.0.0.1:3000; } ${blocks(PRODUCTION, 'nginx')[0]}`)} } }`);
  app.start('/usr/sbin/nginx -p . -c nginx.conf -e stderr');
  await server();
  await deploy(app, STREAM.replace('https://app.example', `http://${proxy}`));
  await until('nginx serves', () => fetch(`http://${proxy}/live.js`, { method: 'HEAD' }).then(({ ok }) => ok, () => false));
  await expectLive(`http://${proxy}`);
});
