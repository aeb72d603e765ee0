// An outage and its repair in Chromium. After each step, what the page says must be what the receiver has got.
import assert from 'node:assert/strict';
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { createInterface } from 'node:readline';
import { after, afterEach, beforeEach, test } from 'node:test';
import { chromiumStart } from '../support/chromium.mjs';
import { psqlWait } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { fixtureStart, until } from './fixture.mjs';

const folder = mkdtempSync(`${tmpdir()}/rowbell-certificates-`);
// The dispatcher trusts the authority of each of these certificates.
function certificate(name, address, clock = []) {
  const [program, ...words] = [...clock, 'openssl', 'req', '-x509', '-newkey', 'ed25519', '-nodes', '-days', '30', '-subj', `/CN=${name}`,
    '-keyout', `${name}.key`, '-out', `${name}.pem`, ...address ? ['-CA', 'ca.pem', '-CAkey', 'ca.key', '-addext', `subjectAltName=IP:${address}`] : []];
  execFileSync(program, words, { cwd: folder, stdio: 'pipe' });
  return { key: readFileSync(`${folder}/${name}.key`), cert: readFileSync(`${folder}/${name}.pem`) };
}
certificate('ca');
const { sql, link, portal, stop } = await fixtureStart({ dispatcherFlags: ['--ca-file', `${folder}/ca.pem`] });
const browser = await chromiumStart();
const answers = new Map(), accepted = [];
async function receive({ path, body }) {
  const answer = await answers.get(path)?.() ?? [200, {}, 'thanks'], { type, subject } = JSON.parse(body);
  if (answer[0] === 200 && type !== 'rowbell.test') accepted.push({ path, subject });
  return answer;
}
const receiver = await openReceiver(null, receive);
let page, errors;

beforeEach(async () => {
  page = await browser.newPage();
  errors = [];
  page.on('pageerror', error => errors.push(error.stack));
});
afterEach(async () => {
  await page.close();
  assert.deepEqual(errors, []);
});
after(async () => {
  await browser.close();
  await stop();
  rmSync(folder, { recursive: true });
});

const click = name => page.getByRole('button', { name, exact: true }).or(page.getByRole('link', { name, exact: true })).last().click();
const sees = text => page.getByText(text).first().waitFor();
const order = (tenant, count) => sql('insert into orders (tenant) select $1 from generate_series(1, $2)', [tenant, count]);
const got = name => accepted.filter(({ path }) => path.startsWith(`/${name}`)).map(({ subject }) => subject).sort();

// Returns a customer with five events from before its endpoint, and with `count` events that have met the outage.
async function outage(name, count, { url = `${receiver.url}/${name}`, defaults = { retry: [3_600_000] }, state }) {
  await order(name, 5);
  await psqlWait('select not exists (select from rowbell.events where fanned_out_at is null)');
  const made = await link(name, { options: { defaults } });
  const { body: { id } } = await portal.request(made.token, 'POST', '/endpoints', { url, types: ['orders.*'] });
  if (state) await portal.request(made.token, 'PATCH', `/endpoints/${id}`, { state });
  await order(name, count);
  await page.goto(made.link);
  return { id, open: () => page.goto(`${portal.url}/#/endpoints/${id}`) };
}

// The log comes to show so many events with this badge, and calls exactly those delivered that were accepted.
async function logShows(name, badge, count, text = badge) {
  await click('Events');
  await page.waitForFunction(([wanted, number]) =>
    [...document.querySelectorAll('#events tr')].filter(row => row.textContent.includes('orders.create') && row.querySelector('.badge').textContent === wanted)
      .length === number, [badge, count]);
  await sees(text);
  const delivered = await page.locator('#events tbody tr', { hasText: /orders\.create.*Delivered/ }).locator('.name small').allTextContents();
  assert.deepEqual(delivered.sort(), got(name));
}

async function mend(customer, url) {
  await customer.open();
  await click('Edit');
  await page.getByLabel('Endpoint URL').fill(url);
  await click('Save');
  await sees('Your changes were saved.');
}

async function sendMissing(customer, count) {
  await customer.open();
  await click('Send missing');
  await sees(`Send ${count} events?`);
  await click('Send');
  await sees(`${count} events will be sent.`);
}

test('a new URL ends the waits after refused connections', async () => {
  const customer = await outage('refused', 12, { url: 'http://127.0.0.1:1/hooks' });
  await logShows('refused', 'Waiting', 12, 'Next try');
  await mend(customer, `${receiver.url}/refused`);
  await logShows('refused', 'Delivered', 12);
});

for (const [repair, act] of Object.entries({
  'a new URL': (customer, name) => mend(customer, `${receiver.url}/${name}/new`),
  'a test that arrives': () => click('Send test'),
  'a resume': async () => {
    await click('Pause');
    await click('Resume');
  },
  'Send missing': customer => sendMissing(customer, 6),
})) {
  for (const [status, headers, reason] of [[404, {}, 'Next try'], [503, { 'retry-after': '3600' }, 'has asked for a pause until']]) {
    test(`${repair} ends the waits after ${status}`, LONG, async () => {
      const name = `${repair.replaceAll(' ', '-')}-${status}`;
      answers.set(`/${name}`, () => [status, headers, 'no']);
      const customer = await outage(name, 3, { defaults: { retry: [600_000] } });
      await psqlWait(`select count(*) = 3 from rowbell.attempt_log('${customer.id}')`);
      await order(name, 3);
      if (status === 404) await psqlWait(`select count(*) = 6 from rowbell.attempt_log('${customer.id}')`);
      await logShows(name, 'Waiting', 6, reason);
      answers.delete(`/${name}`);
      await customer.open();
      await act(customer, name);
      await logShows(name, 'Delivered', 6);
    });
  }
}

test('a late answer of the former URL does not hold up the new one', LONG, async () => {
  let answer;
  answers.set('/late', () => new Promise(resolve => { answer = resolve; }));
  const customer = await outage('late', 1, {});
  await until('the request has come', () => answer);
  await mend(customer, `${receiver.url}/late/new`);
  answer([503, { 'retry-after': '3600' }, 'no']);
  await logShows('late', 'Delivered', 1);
});

test('the events of a paused endpoint are found, and say why they wait', LONG, async () => {
  const customer = await outage('paused', 3, { state: 'paused' });
  await logShows('paused', 'Waiting', 3, 'It waits until the endpoint is resumed.');
  const subject = await page.locator('#events .name small').first().textContent(), box = page.getByLabel('Key, subject, type or ID');
  await box.fill(subject.replace('orders/', 'Order '));
  await box.press('Enter');
  await page.locator('#events tbody tr').nth(1).waitFor({ state: 'detached' });
  await click('orders.create');
  await sees(`"subject": "${subject}"`);
  await page.goBack();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await customer.open();
  await click('Send missing');
  await sees('The endpoint is paused. Resume it first.');
  await click('Resume');
  await logShows('paused', 'Delivered', 3);
});

test('Send missing sends what was given up or has expired, but not what was cancelled or came before the endpoint', LONG, async () => {
  answers.set('/lost', () => [400, {}, 'no']);
  const customer = await outage('lost', 4, { defaults: { statuses: { 400: 'reject' } } });
  await logShows('lost', 'Given up', 4);
  const OWN = `subscription_id = (select id from rowbell.subscriptions where name = '${customer.id}')`;
  await sql(`select rowbell.cancel_job('${customer.id}', min(event_seq)) from rowbell.jobs_waiting where ${OWN};
    update rowbell.jobs_waiting set state = 'cancelled', last_class = 'expired' where ${OWN} and event_seq = (select max(event_seq) from rowbell.jobs_waiting)`);
  await logShows('lost', 'Expired', 1, 'Cancelled');
  await click('Endpoints');
  await sees('1 expired');
  answers.delete('/lost');
  await sendMissing(customer, 3);
  await logShows('lost', 'Delivered', 3);
  await click('Endpoints');
  await sees('Healthy');
  assert.doesNotMatch(await page.locator('#endpoints').innerText(), /expired|given up|waiting/);

  // A delivered event is sent again only after a question, and a replay does not reach back before the endpoint.
  await customer.open();
  await click('Send missing');
  await sees('No event that we still keep is missing.');
  await click('Replay');
  await page.getByLabel('Also send the events that were delivered').check();
  await click('Count');
  await sees('Send 3 events?');
  await click('Cancel');
  await page.locator('#attempts tr', { hasText: 'Succeeded' }).first().click();
  await click('Send again');
  await sees('Send this event again?');
  assert.equal(got('lost').length, 3);
  await click('Send again');
  await psqlWait(`select count(*) = 4 from rowbell.attempt_log('${customer.id}') where class = 'delivered'`);
});

test('a wrong and an expired certificate are named, and a good one gets the events', LONG, async t => {
  const [wrong, expired, good] = await Promise.all([
    certificate('wrong', '127.0.0.2'), certificate('expired', '127.0.0.1', ['faketime', '-f', '-60d']), certificate('good', '127.0.0.1'),
  ].map(async tls => `${(await openReceiver(t, receive, { tls })).url}/secure`));
  const customer = await outage('secure', 2, { url: wrong });
  await logShows('secure', 'Waiting', 2, 'Next try');
  await customer.open();
  await sees('The certificate of your server is for another host name.');
  await mend(customer, expired);
  await sees('The certificate of your server has expired.');
  await logShows('secure', 'Waiting', 2, 'Next try');
  await mend(customer, good);
  await logShows('secure', 'Delivered', 2);
  for (const [result, url] of [['Succeeded', good], ['another host name', wrong]]) {
    await customer.open();
    await page.locator('#attempts tr', { hasText: result }).first().click();
    await page.getByRole('dialog').getByText(url).waitFor();
    await click('Close');
  }
});

test('a customer adds a pull endpoint, and the loop on its page gets the events', LONG, async t => {
  await page.goto((await link('polls', { options: { allow_pull: true } })).link);
  await click('Add endpoint');
  await page.getByLabel('Delivery').selectOption('pull');
  assert.equal(await page.getByLabel('Endpoint URL').isVisible(), false);
  await page.getByLabel('orders.create').check();
  await page.getByLabel('total', { exact: true }).check();
  await click('Add endpoint');
  const key = await page.getByRole('dialog').locator('pre').textContent();
  await click('Done');
  await sees('Never');
  const script = await page.locator('pre', { hasText: 'while true' }).textContent();
  await order('polls', 1);
  await logShows('polls', 'Waiting', 1);
  await sql(`select rowbell.expire_seqs(s, array(select event_seq from rowbell.jobs where subscription_id = s.id), now())
               from rowbell.subscriptions s where customer = 'polls';
             insert into rowbell.expiries select id, now(), 0, 1, 0, now() from rowbell.subscriptions where customer = 'polls';
             insert into orders (tenant, total) select 'polls', 12345678901234567890.10 from generate_series(1, 3)`);
  await logShows('polls', 'Waiting', 3, 'It waits for your next poll.');
  const loop = spawn('sh', ['-c', script], { env: { PATH: process.env.PATH, KEY: key }, detached: true, stdio: ['ignore', 'pipe', 'pipe'] });
  const printed = [], warned = [];
  createInterface({ input: loop.stderr }).on('line', line => warned.push(line));
  createInterface({ input: loop.stdout }).on('line', line => printed.push(line));
  t.after(() => process.kill(-loop.pid, 'SIGKILL'));
  createInterface({ input: loop.stdout }).on('line', line => accepted.push({ path: '/polls', subject: JSON.parse(line).subject }));
  await order('polls', 2);
  await logShows('polls', 'Delivered', 5);
  assert.equal(printed.filter(line => /"total": ?12345678901234567890\.10\b/.test(line)).length, 3);
  assert.deepEqual(warned, ['Gap: 1 expired so far. Send missing can send 1 expired and 0 given up.']);
  await click('Endpoints');
  await page.locator('#endpoints .opener').click();
  await page.locator('.figures div', { hasText: 'Last poll' }).locator('time').waitFor();
  await click('Edit');
  await page.getByLabel('Description').fill('Warehouse');
  await click('Save');
  await click('Rotate key');
  await click('Rotate');
  await sees('rbk_');
  await page.getByRole('dialog').getByText(/The old key works until .*\d:\d\d/).waitFor();
  await click('Done');
  await page.locator('.side').getByText('The old key works until').waitFor();
});
