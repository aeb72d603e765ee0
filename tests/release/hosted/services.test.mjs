// Follows the README, and the pages on hosted services and on production, with the logins and owners of each service.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { blocks } from '../../support/pages.mjs';
import { freePort } from '../../support/port.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { eventually } from '../upgrade/installation.mjs';
import { SERVICES } from './services.mjs';
import { attempt, openService, PATH, shell } from './world.mjs';

const ORDERS = `create table orders (id int primary key, tenant text, status text, total numeric);
  create table lines (id int primary key, order_id int references orders on delete cascade, sku text);
  create index on lines (order_id);
  insert into orders values (7, 'acme', 'open', 42.5), (8, 'acme', 'open', 6), (9, 'globex', 'open', 1);
  insert into lines values (1, 7, 'anvil'), (2, 8, 'rope'), (3, 9, 'nail')`;
const blockWith = (page, language, words) => blocks(page, language).find(block => block.includes(words));
const HOSTED = 'docs/setup/hosted.md', PRODUCTION = 'docs/setup/production.md';

// The application of the README, with its file. `requests` has what the receiver got.
async function openShop(t, service) {
  const site = await openService(t, service);
  await site.sql(service.tablesOf ?? 'main', ORDERS);
  const { url: origin, requests } = await openReceiver(t);
  writeFileSync(`${site.directory}/rowbell.yaml`, blocks('README.md', 'yaml')[0].replace(/https:\S+/, `${origin}/hook\n    allow_http: true`));
  const skus = (path, secret) => [...new Set(requests.filter(request => request.path === path)
    .flatMap(({ body, headers }) => new Webhook(secret).verify(body, headers).data.object.lines.map(line => line.sku)))].sort();
  return Object.assign(site, { origin, skus });
}

for (const [name, service] of Object.entries(SERVICES)) {
  for (const withRoles of [false, true]) {
    test(`${name}, ${withRoles ? 'with' : 'without'} roles: the README and production deliver`, async t => {
      const shop = await openShop(t, service);
      const main = (script, variables) => shell(shop, 'main', script, { ROWBELL_SECRET_KEY: undefined, REDIS_URL: undefined, ...variables });
      if (withRoles) await main(blocks(HOSTED, 'sh')[0]);
      if (service.tablesOf) await main(blockWith(HOSTED, 'sh', 'trust_role'));
      await main(`${blockWith('README.md', 'sh', 'rowbell apply')} printf %s "$BILLING_SECRET" >secret`);
      const BILLING_SECRET = readFileSync(`${shop.directory}/secret`, 'utf8');
      assert.deepEqual(await shop.values('main', "select nspowner::regrole::text from pg_namespace where nspname = 'rowbell'"),
        [withRoles ? 'rowbell_owner' : 'main']);

      await shop.sql('main', blockWith(PRODUCTION, 'sql', 'create role portal'));
      const listen = `127.0.0.1:${await freePort()}`;
      const deploy = blocks(PRODUCTION, 'sh')[0].replace('postgres://you@host/app', `'${shop.url('main')}'`).replace(/^rowbell serve/m, 'exec $&');
      const serve = spawn('bash', ['-ec', deploy], { cwd: shop.directory, stdio: ['ignore', 'ignore', 'pipe'],
        env: { PATH, BILLING_SECRET, ROWBELL_ALLOW_EGRESS: '127.0.0.1', ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1',
          ROWBELL_LISTEN: listen, ROWBELL_PORTAL_DATABASE_URL: shop.url('portal') } });
      const ended = once(serve, 'close');
      let log = '';
      serve.stderr.on('data', chunk => { log += chunk; });
      try {
        await eventually(async () => assert.ok(serve.exitCode !== null || (await fetch(`http://${listen}/readyz`)).ok, log));
        assert.equal(serve.exitCode, null, log);
        await eventually(() => assert.deepEqual(shop.skus('/hook', BILLING_SECRET), ['anvil'], log));

        const [token] = await shop.values('main',
          `select token from rowbell.portal_link('http://${listen}/portal', 'acme', '{order.paid}', options => '{"allow_http": true}')`);
        const added = await fetch(`http://${listen}/portal/api/v1/endpoints`, { method: 'POST',
          headers: { 'authorization': `Bearer ${token}`, 'content-type': 'application/json' },
          body: JSON.stringify({ url: `${shop.origin}/acme`, types: ['order.paid'] }) });
        const endpoint = await added.json();
        assert.equal(added.status, 201, JSON.stringify(endpoint));
        await shop.sql(service.tablesOf ?? 'main', "update orders set status = 'paid'");
        await eventually(() => assert.deepEqual([shop.skus('/hook', BILLING_SECRET), shop.skus('/acme', endpoint.secret)],
          [['anvil', 'nail', 'rope'], ['rope']], log));
        assert.match(await eventually(() => main(blockWith(PRODUCTION, 'sh', 'rowbell doctor'))), /nothing is wrong/);
      } finally {
        serve.kill();
        await ended;
      }
    });
  }
}

test('the provider\'s group is accepted only as the owner of a schema, and other owners by trust_role', async t => {
  const site = await openService(t, SERVICES['Cloud SQL']);
  await site.sql('main', `${ORDERS}; create role "Jo's team" role main; create role member in role "Jo's team"; grant member to main;
    create role watcher login`);
  await shell(site, 'main', "rowbell migrate --no-roles; rowbell publish orders; rowbell subscription add worker copy --type 'orders.*'");
  await site.sql('main', "select rowbell.grant_group('rowbell_operator', 'watcher')");
  const read = () => site.sql('main', "select rowbell.table_open('main', rowbell.published_named('orders'), null)");
  await read();

  await site.sql('postgres', 'alter table orders owner to cloudsqlsuperuser');
  await assert.rejects(read(), /the owner of table public.orders is not trusted/);
  await site.sql('postgres', `alter table orders owner to main; create function twice(n int) returns int immutable return 2 * n;
    alter function twice owner to cloudsqlsuperuser; create index doubled on orders (twice(id))`);
  await assert.rejects(read(), /the owner of function public.twice\(integer\) is not trusted/);
  await site.sql('postgres', `drop index doubled; create schema shop authorization "Jo's team"; alter table orders set schema shop`);
  await assert.rejects(read(), /the owner of schema shop is not trusted/);

  const { errors } = await attempt(site, 'main', 'rowbell backfill start copy');
  const [remedy] = errors.match(/select rowbell.trust_role\(.*?\)/);
  await assert.rejects(site.sql('watcher', remedy), /permission denied/);
  await site.sql('main', `${remedy}; ${remedy}`);
  await site.sql('postgres', 'alter table shop.orders owner to member');
  await read();
  await site.sql('main', "select rowbell.trust_role('Jo''s team', trusted => false)");
  await assert.rejects(read(), /is not trusted/);
  await assert.rejects(site.sql('main', "select rowbell.trust_role('nobody')"), /there is no role 'nobody'/);
});
