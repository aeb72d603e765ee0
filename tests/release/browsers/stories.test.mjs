// The main story of the portal, the console and the browser client, in the engines of Safari and Firefox.
// Their details are tested in Chromium, by tests/portal and tests/client/browser.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { applicationStart, playNavigation, playNewScope } from '../../client/browser/application.mjs';
import { daemonStart, logMatch, programStart, psql, psqlWait } from '../../support/harness.mjs';
import { fixtureStart, until } from '../../portal/fixture.mjs';
import { freePort } from '../../support/port.mjs';
import { ENGINES, browserStart } from './engines.mjs';
import { KEYS, NARROW, WIDE, pageOpen } from './page.mjs';

const { sql, link, receiver, stop } = await fixtureStart({ deliver: false });
daemonStart('relay');
daemonStart('dispatcher', '--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1');
const browsers = {}; // for each engine, the promise of its browser

after(async () => {
  await Promise.allSettled(Object.values(browsers).map(async browser => (await browser).stop()));
  await stop();
});

const received = path => receiver.requests.filter(request => request.path === path);
const order = tenant => sql('insert into orders (tenant, total) values ($1, 12345678901234567890.10)', [tenant]);

// Plays a story in each engine. Each play gets a name of its own, for its customer, subscription or rows.
const inEachEngine = (prefix, story) => async context => {
  for (const engine of ENGINES) {
    await context.test(`${prefix} in ${engine}`,
      async () => story(await (browsers[engine] ??= browserStart(engine)), `${prefix}-${engine.toLowerCase()}`));
  }
};

async function portalStory(browser, name) {
  receiver.answer = () => [404, 'no such page'];
  const url = `${receiver.url}/${name}`;
  const page = await pageOpen(browser, (await link(name, { options: { defaults: { statuses: { 404: 'reject' } } } })).link);
  await page.click('Add endpoint');
  await page.fill('Endpoint URL', url);
  await page.click('orders.create', 'code');
  await page.click('total');
  await page.click('Advanced');
  await page.checkLayout();
  await page.click('Add endpoint');
  const secret = await page.sees('whsec_', 'dialog pre');
  await page.click('Copy');
  await page.sees('Copied');
  await page.checkLayout();
  await page.click('Done');

  await order(name);
  await page.sees('No more automatic tries.', '#attempts');
  await page.checkLayout();
  await page.click('Failed', '.badge'); // all of a row opens it
  await page.sees('no such page', 'dialog');
  await page.sees('12345678901234567890.10', 'dialog');
  await page.checkLayout();
  receiver.answer = () => [200, 'thanks'];
  await page.click('Retry');
  await page.sees('Delivered by another attempt.');
  await page.click('Send test');
  await page.sees('The test arrived.');
  await page.click('Replay');
  await page.click('Also send the events that were delivered');
  await page.checkLayout();
  await page.click('Count');
  await page.sees('Send 1 event?', 'dialog');
  await page.click('Send', 'dialog button');
  await page.counts('#attempts tbody tr', 4);
  assert.deepEqual(received(`/${name}`).map(({ body, headers }) => new Webhook(secret).verify(body, headers).type),
    ['orders.create', 'orders.create', 'rowbell.test', 'orders.create']);

  await page.click('Edit');
  await page.fill('Description', 'Our shop');
  await page.press(KEYS.enter);
  await page.sees('Our shop', '.heading');
  await page.click('Event types');
  await page.click('orders.create', 'summary code');
  await page.sees('Fields of the data');
  await page.checkLayout();
  await page.click('Endpoints');
  await page.sees('Healthy', '#endpoints');
  await page.checkLayout();
  await page.resize(NARROW);
  await page.checkLayout();
  await page.click('Healthy', '.badge');
  await page.counts('#attempts tbody tr', 4);
  await page.checkLayout();
  await page.click('Remove');
  await page.click('Remove');
  await page.sees('No endpoints yet');
  await page.close();
}

async function consoleStory(browser, name) {
  receiver.answer = () => [422, 'cannot read it'];
  const server = programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`,
    ['console', '--listen', '127.0.0.1:0', '--edit-webhooks']);
  const page = await pageOpen(browser, (await logMatch(server, /(http:\S+#token=\w+)\n/))[1]);

  async function open(view) {
    await page.click(view, 'nav a');
    await page.sees(view, 'nav [aria-current]');
    await page.counts('.loading', 0);
    assert.deepEqual(await page.texts('#problem:not([hidden])'), []);
  }

  await open('Subscriptions');
  await page.click('Add webhook');
  await page.fill('Name', name);
  await page.fill('URL', `${receiver.url}/${name}`);
  await page.fill('Event types', 'orders.*');
  await page.click('Allow an http: URL');
  await page.checkLayout();
  await page.click('Add webhook');
  const secret = await page.sees('whsec_', 'dialog pre');
  await page.click('Close');

  await psql(`select rowbell.set_webhook('${name}', '{"statuses": {"422": "reject"}}')`);
  await order(name);
  await psqlWait(`select count(*) = 1 from rowbell.job_states j
                    join rowbell.subscriptions s on s.id = j.subscription_id
                   where s.name = '${name}' and j.state = 'poisoned'`);
  for (const width of [NARROW, WIDE]) {
    await page.resize(width);
    for (const view of await page.texts('nav a')) {
      await open(view);
      await page.checkLayout();
    }
  }

  await open('Jobs');
  await page.fill('Subscription', name);
  await page.press(KEYS.enter);
  await page.sees('1', `.choices [href*="subscription=${name}"][href*=poisoned] b`);
  await page.click('Select all rows');
  await page.click('Send now');
  await page.sees(`rowbell job retry ${name}`, '#confirm-command');
  receiver.answer = () => [200, 'thanks'];
  await page.click('Send now');
  await page.sees('1 job queued.');
  await page.press(KEYS.escape);
  await page.counts('dialog[open]', 0);
  await page.sees('No jobs match.');
  await open('Attempts');
  await page.sees(name, '#attempts tr:has(.state.good)');
  const [, { body, headers }] = received(`/${name}`);
  assert.equal(new Webhook(secret).verify(body, headers).type, 'orders.create');
  await page.close();
  await sql('select rowbell.remove_subscription($1)', [name]);
}

// The page is the gateway's demo, which lists what rowbell.js reports.
async function clientStory(browser, name) {
  const address = `127.0.0.1:${await freePort()}`, keys = [];
  let gateway, admin;

  async function gatewayStart() {
    gateway = daemonStart('gateway', '--listen', address, '--demo', '--retry', '1s');
    [, admin] = await logMatch(gateway, / admin=(\S+)\s/);
  }
  async function connectionCount() {
    const metrics = await (await fetch(`http://${admin}/metrics`)).text();
    const series = [...metrics.matchAll(/^rowbell_stream_subscribers\S* (\d+)$/gm)];
    return series.reduce((sum, [, count]) => sum + Number(count), 0);
  }
  async function tabOpen() {
    const page = await pageOpen(browser, `http://${address}/`);
    await until('a position', async () => /^\d+$/.test((await page.texts('#last-id'))[0]));
    return page;
  }
  async function insert() {
    keys.push(`${name}-${keys.length}`);
    await sql('insert into posts values ($1)', [keys.at(-1)]);
  }
  async function hearsEachOnce(page) {
    await page.sees(keys.at(-1), '#changes');
    const heard = (await page.texts('#changes .address')).filter(text => text.includes(name));
    assert.deepEqual(heard.reverse(), keys.map(key => `posts/${key}`));
    assert.deepEqual(await page.texts('#resets'), ['0']);
  }

  await gatewayStart();
  const first = await tabOpen(), second = await tabOpen();
  await insert();
  await hearsEachOnce(first);
  await hearsEachOnce(second);
  await until('one connection', async () => await connectionCount() === 1);

  await first.close();
  await insert();
  await hearsEachOnce(second);

  gateway.kill('SIGKILL');
  await second.sees('connecting', '#state');
  await gateway.ended;
  await insert();
  await gatewayStart();
  await hearsEachOnce(second);
  await second.checkLayout();
  await second.close();
}

const withApplication = play => async (browser, name) => {
  const application = await applicationStart();
  await play(application, async () => {
    const tab = await browser.tabOpen();
    await tab.goto(application.origin);
    return tab;
  }, name);
};

test('a customer adds an endpoint in the portal, and repairs a delivery', inEachEngine('portal', portalStory));
test('an operator adds a webhook in the console, and retries a poisoned job', inEachEngine('console', consoleStory));
test('tabs share a connection, and outlive a tab and a gateway (G5)', inEachEngine('client', clientStory));
test('a page that is left gives up its stream and its lead, and catches up when it returns', inEachEngine('left', withApplication(playNavigation)));
test('a plain EventSource is reset when its user has gained a scope', inEachEngine('plain', withApplication(playNewScope)));
