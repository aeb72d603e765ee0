// The customer's page in Chromium, with a real portal, relay and dispatcher.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { after, afterEach, beforeEach, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import axe from 'axe-core';
import { Webhook } from 'standardwebhooks';
import { chromiumStart } from '../support/chromium.mjs';
import { psqlWait } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { fixtureStart } from './fixture.mjs';

const MARKUP = '<img src=x onerror=alert(1)><b>bold</b>';

// An application that can frame the page. It counts the page's requests for a token.
async function applicationStart() {
  const server = createServer((request, response) => response.setHeader('content-type', 'text/html').end(`
    <textarea></textarea><iframe name="portal" width="1100" height="650"></iframe><iframe name="sibling" srcdoc=""></iframe>
    <script>asked = 0; onmessage = event => asked += event.data.type === 'rowbell:token-needed'</script>`));
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

const allowed = await applicationStart(), stranger = await applicationStart();
const logo = fileURLToPath(new URL('logo.svg', import.meta.url));
// White text cannot be read on this yellow, nor this yellow on white.
const { sql, link, portal, receiver, stop } =
  await fixtureStart({ flags: ['--allow-origin', allowed, '--name', 'Shop <b>', '--colour', '#ffdd00', '--logo', logo,
    '--return-url', `${allowed}/#webhooks`] });
const browser = await chromiumStart();
let page, view, errors; // view: the page, or the portal's frame in it

beforeEach(async () => {
  view = page = await browser.newPage();
  errors = [];
  page.on('pageerror', error => errors.push(error.stack));
  receiver.answer = () => [200, 'thanks'];
});
afterEach(async () => {
  await page.close();
  assert.deepEqual(errors, []);
});
after(async () => {
  await browser.close();
  await stop();
});

const control = name => view.getByRole('button', { name, exact: true }).or(view.getByRole('link', { name, exact: true }));
const click = name => control(name).first().click();
const confirm = name => view.getByRole('dialog').getByRole('button', { name }).click();
const sees = text => view.getByText(text).first().waitFor();
const fill = (label, text) => view.getByLabel(label, { exact: true }).fill(text);
const tick = value => view.locator(`input[value="${value}"]`).check();
const hasRows = count => view.waitForFunction(n => document.querySelectorAll('tbody tr').length === n, count);
const received = path => receiver.requests.filter(request => request.path === path);
const order = (tenant, count = 1) =>
  sql('insert into orders (tenant, total) select $1, 12345678901234567890.10 from generate_series(1, $2)', [tenant, count]);
const attempted = ({ id }, count) => psqlWait(`select count(*) >= ${count} from rowbell.attempt_log('${id}')`);
const revoke = name => sql('select rowbell.revoke_portal_links($1)', [name]);

// Returns the link of a customer who has one endpoint, with that endpoint's id and URL.
async function customer(name, members = {}) {
  const made = await link(name), url = `${receiver.url}/${name}`;
  const { status, body } = await portal.request(made.token, 'POST', '/endpoints', { url, types: ['orders.*'], ...members });
  assert.equal(status, 201, body.detail);
  return { ...made, id: body.id, url: body.url };
}

// A dispatcher reads all changed subscriptions together, so one that sends to a new endpoint knows each earlier change.
async function dispatcherKnowsChanges() {
  const witness = await customer('witness');
  await order('witness');
  await attempted(witness, 1);
}

async function openEndpoint({ link, url }) {
  await page.goto(link);
  await click(url);
  await sees('Attempts');
}

async function openFramed(origin, address) {
  await page.goto(origin);
  await page.locator('[name=portal]').evaluate((frame, src) => new Promise(onload => Object.assign(frame, { onload, src })), address);
  view = page.frame('portal');
}

const postToken = (sender, token) =>
  sender.evaluate(([token, origin]) => top.frames[0].postMessage({ type: 'rowbell:token', token }, origin), [token, portal.url]);

test('a customer goes from the link to a mended endpoint', async () => {
  receiver.answer = ({ path }) => (path === '/right' ? [200, 'thanks'] : [404, MARKUP]);
  await page.goto((await link('acme', { options: { defaults: { statuses: { 404: 'reject' } } } })).link);
  await sees('No endpoints yet');
  await click('Add endpoint');
  await fill('Endpoint URL', `${receiver.url}/wrong`);
  await fill('Description', MARKUP);
  await click('Add endpoint');
  await sees('Choose at least one event type.');
  await tick('orders.create');
  await tick('total');
  await click('Add endpoint');
  const secret = await page.getByText('whsec_').textContent();
  await click('Done');
  await page.getByText('whsec_').waitFor({ state: 'detached' });

  await order('acme', 3);
  await hasRows(3);
  await sees('Deliveries have been failing');
  await click('orders.create');
  await sees('Request body');
  const [answer, body] = await page.locator('dialog pre').allTextContents();
  assert.ok(received('/wrong').some(sent => sent.body.replace(/\s/g, '') === body.replace(/\s/g, '')), body);
  assert.equal(answer, MARKUP);
  assert.equal(await page.locator('.heading p').textContent(), MARKUP);
  assert.equal(await page.locator('b, img[src=x]').count(), 0);
  assert.match(await page.getByRole('dialog').innerText(), /Your server answered 404\.\s+No more automatic tries/);
  await click('Close');

  await click('Edit');
  await fill('Endpoint URL', `${receiver.url}/right`);
  await click('Save');
  await sees('Your changes were saved.');
  await dispatcherKnowsChanges();
  await click('Send test');
  await sees('The test arrived. Your server answered 200.');
  await click('orders.create');
  await confirm('Retry');
  await sees('Delivered by another attempt.');
  await click('Send missing');
  await confirm('Send');
  await sees('2 events will be sent.');
  await hasRows(7);
  assert.deepEqual(received('/right').map(({ body, headers }) => new Webhook(secret).verify(body, headers).type),
    ['rowbell.test', 'orders.create', 'orders.create', 'orders.create']);
  await click('Send example');
  await page.getByLabel('Event type').selectOption('orders.create');
  await confirm('Send');
  await hasRows(8);
  await click('Show the request and the answer');
  assert.match(await page.getByRole('dialog').innerText(), /"type": "orders.create".*"test": true/s);
  await click('Close');
  await click('All endpoints');
  await page.locator('#endpoints').getByText('Healthy').waitFor();
  assert.deepEqual(await page.context().cookies(), []);
});

test('attempts are counted, paged and found, and a failure tells of its next try', LONG, async () => {
  const busy = await customer('busy');
  await sql(`select rowbell.set_webhook($1, '{"retry": [3600000]}')`, [busy.id]);
  await dispatcherKnowsChanges();
  await order('busy', 22);
  await attempted(busy, 22);
  receiver.answer = () => [503, 'down'];
  await order('busy');
  await attempted(busy, 23);
  await openEndpoint(busy);
  await hasRows(20);
  await click('Older');
  await hasRows(3);
  await click('Failed');
  await hasRows(1);
  assert.match(await page.locator('tbody').innerText(), /Your server answered 503\.\s+Next try: .*\d:\d\d/);
  await click('All');
  await hasRows(20);
  assert.match(await page.locator('.overview').innerText(), /Failing.*Waiting\s+1\s.*22 delivered\s+1 failed/s);
  const [first, second] = received('/busy').map(({ body }) => JSON.parse(body));
  async function find(text, result) {
    await fill('Subject, event ID or batch ID', text);
    await page.keyboard.press('Enter');
    await page.locator('#attempts').getByText(result, { exact: true }).waitFor();
  }
  await find(`batch_${'0'.repeat(32)}`, `We have no attempts with “batch_${'0'.repeat(32)}” as the key, the subject, the type or the ID.`);
  await find(` ${first.id} `, first.subject);
  await hasRows(1);

  // The search for this key needs three requests.
  await sql(`insert into rowbell.endpoint_attempts select now(), 1000000 + n, id, 1, false
               from rowbell.subscriptions, generate_series(1, 20000) n where name = $1`, [busy.id]);
  await find(second.subject.split('/')[1], second.subject);
  await hasRows(1);
  await click('Filter');
  await page.getByLabel('Event type').selectOption('orders.update');
  await confirm('Apply');
  await sees('the type or the ID, of the type orders.update.');
  await click('Remove the filter orders.update');
  await hasRows(1);
  await page.locator('.step').first().click(); // a day ago
  await sees('the type or the ID, in this period:');
});

test('an ended link leads back to the application, and the same customer gets back what was typed', LONG, async () => {
  const slow = await customer('slow');
  async function typeTooLong() {
    await openEndpoint({ ...slow, ...await link('slow') });
    await click('Edit');
    await fill('Description', 'half done');
    await tick('total');
    await page.locator('summary', { hasText: 'Advanced' }).click();
    await fill('Headers', 'x-key: hush');
    await revoke('slow');
    await click('Save');
    await click('Back to the application');
    await page.waitForURL(`${allowed}/#webhooks`);
  }
  await typeTooLong();
  await portal.request((await link('slow')).token, 'PATCH', `/endpoints/${slow.id}`, { ordered: true }); // a colleague
  await page.goto(portal.url);
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(sessionStorage)), /hush/);
  await page.goto((await link('slow')).link);
  await click('Save');
  await sees('Your changes were saved.');
  assert.deepEqual(await portal.request((await link('slow')).token, 'GET', `/endpoints/${slow.id}`)
    .then(({ body }) => [body.description, body.include, body.ordered]), ['half done', ['total'], true]);

  await portal.request((await link('slow')).token, 'PATCH', `/endpoints/${slow.id}`, { description: null, ordered: false });
  await typeTooLong();
  await page.goto((await link('quick')).link);
  await sees('No endpoints yet');
  assert.doesNotMatch(await page.evaluate(() => JSON.stringify(sessionStorage)), /half done/);
});

test('the form sets each option, points at a mistake, and keeps the values that it cannot show', LONG, async () => {
  const expert = await customer('expert');
  async function save() {
    await click('Save');
    await sees('Attempts');
    return (await sql('select ordered, condition, settings from rowbell.subscriptions where name = $1', [expert.id]))[0];
  }
  await openEndpoint(expert);
  await click('Edit');
  for (const name of ['Advanced', 'OAuth2']) await page.locator('summary', { hasText: name }).click();
  const texts = { Condition: '$.new.cost > 1', Headers: 'x-key: a:b', 'Batch size': '10', 'Token URL': `${receiver.url}/token`,
    'Client ID': 'me', 'Client secret': 'hush', Scope: 'write', Audience: 'hooks' };
  for (const [label, text] of Object.entries(texts)) await fill(label, text);
  await page.getByLabel('Send the credentials').selectOption('body');
  await page.getByLabel('Deliver in order').check();
  await click('Save');
  await sees('The column "cost" is not on offer.');
  assert.equal(await page.locator(':focus').getAttribute('name'), 'condition');
  await fill('Condition', '$.new.total > 1');
  const saved = await save();
  assert.deepEqual(saved, { ordered: true, condition: '($."new"."total" > 1)', settings: { ...saved.settings,
    headers: { 'x-key': 'a:b' }, batch_size: 10, oauth_client_id: 'me', oauth_client_secret: 'plain:hush',
    oauth_scope: 'write', oauth_audience: 'hooks', oauth_credentials: 'body' } });

  await click('Edit');
  await fill('Description', 'only this changes');
  assert.deepEqual(await save(), saved);

  await click('Edit');
  await fill('Headers', 'x-team: red');
  assert.deepEqual((await save()).settings.headers, { 'x-key': 'a:b', 'x-team': 'red' });

  await click('Edit');
  await page.getByLabel('Remove the header x-key').check();
  assert.deepEqual((await save()).settings.headers, { 'x-team': 'red' });

  await click('Edit');
  for (const label of ['Token URL', 'Batch size']) await fill(label, '');
  await page.getByLabel('Remove the header x-team').check();
  assert.deepEqual(Object.keys((await save()).settings).filter(key => /oauth|headers|batch/.test(key)), []);
});

test('a condition is edited as fields, which alter only the comparison that is edited', LONG, async () => {
  const picky = await customer('picky'), labelled = label => page.getByLabel(label, { exact: true });
  const condition = () => labelled('Condition').inputValue();
  const stored = '($."new"."total" > 12345678901234567890.10 && $."new"."status" != "a \\" && b")';
  await portal.request(picky.token, 'PATCH', `/endpoints/${picky.id}`, { condition: stored });
  await openEndpoint(picky);
  await click('Edit');
  assert.deepEqual([await labelled('Value 2').inputValue(), await condition()], ['a " && b', stored]);
  await fill('Value 2', 'paid');
  await click('Add comparison');
  await labelled('Column 3').selectOption('total');
  await labelled('Comparison 3').selectOption('changes');
  await labelled('Comparisons that must be true').selectOption('One must be true');
  assert.equal(await condition(), '$.new.total > 12345678901234567890.10 || $.new.status != "paid" || $.changed[*] == "total"');
  await click('Save');
  await sees('$."changed"[*] == "total"');

  await click('Edit');
  for (const text of ['$.new.total > 1 && $.new.total < 5 || $.new.total == 9', '!($.new.total > 1 && $.new.total < 5)',
    'strict $.new.total > 1', '$.new.total == "1"', '$.new.status == "a\\nb"']) {
    await fill('Condition', text);
    assert.deepEqual([await labelled('Column 1').count(), await condition()], [0, text]);
  }
});

test('a POST whose answer was lost acts once when the customer tries again', LONG, async () => {
  await page.goto((await link('unlucky')).link);
  await click('Add endpoint');
  await fill('Endpoint URL', receiver.url);
  await tick('orders.*');
  await page.route('**/endpoints', route => route.fetch().then(() => route.abort()), { times: 1 });
  await click('Add endpoint');
  await sees('The service did not answer.');
  await click('Add endpoint');
  await sees('Rotate the secret to get a new one.');
  assert.equal((await sql("select from rowbell.subscriptions where customer = 'unlucky'")).length, 1);
});

test('the token leaves the address, survives a reload, and gives way to the next link', LONG, async () => {
  const first = await customer('first'), second = await customer('second');
  await page.goto(portal.url);
  await sees('This page needs a link');
  await page.goto(`${first.link}&theme=dark`);
  await sees(first.url);
  assert.equal(page.url(), `${portal.url}/#/`);
  await page.reload();
  await click(first.url);
  assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), 'dark');
  await click('Rotate secret');
  await confirm('Rotate');
  await sees('whsec_');

  const held = Promise.withResolvers();
  await page.route('**/session', held.resolve, { times: 1 });
  await page.goto(second.link);
  const session = await held.promise;
  assert.doesNotMatch(await page.content(), /first|whsec_/, 'even before the next customer is known');
  await session.continue();
  await sees(second.url);
  await page.goBack();
  await sees('There is no such endpoint.');

  await revoke('second');
  await click('Endpoints');
  await sees('This link has expired');
  assert.doesNotMatch(await page.content(), /second/);
});

test('a link for viewing offers no change', LONG, async () => {
  const viewer = await customer('viewer');
  await order('viewer');
  await attempted(viewer, 1);
  await page.goto((await link('viewer', { rights: 'view', options: { bodies: false } })).link);
  await sees(viewer.url);
  assert.equal(await control('Add endpoint').count(), 0);
  await click(viewer.url);
  await click('orders.create');
  await sees('This link does not show bodies');
  assert.deepEqual(await page.locator('button, .button').allTextContents(), ['Filter', 'orders.create', 'Close']);
});

test('an allowed parent frames the page and renews its token, and no other window can', LONG, async () => {
  const framed = await link('framed'), other = await customer('other');
  await openFramed(stranger, framed.link);
  assert.match(await view.evaluate(() => location.href), /^chrome-error:/);

  await page.clock.install();
  await openFramed(allowed, framed.link);
  await click('Add endpoint');
  await fill('Endpoint URL', `${receiver.url}/framed`);
  await tick('orders.*');
  assert.equal(await page.evaluate('asked'), 0);
  await page.clock.fastForward('55:00');
  await page.waitForFunction(() => window.asked === 1);

  await revoke('framed');
  const renewed = await link('framed', { expires_in: '1 day' }), used = new Set();
  page.on('request', request => used.add(request.headers().authorization));
  await postToken(page.frame('sibling'), other.token);
  await postToken(page, renewed.token);
  const source = await view.evaluateHandle(() => import('/link.js').then(module => module.takeLink));
  await view.waitForFunction(([takeLink, token]) => takeLink().token === token, [source, renewed.token]);
  assert.equal(await view.evaluate(() => sessionStorage.length), 0, 'the next frame must not find this token');
  await click('Add endpoint'); // the form is still filled in
  const secret = await view.getByText('whsec_').textContent();
  assert.deepEqual([...used], [`Bearer ${renewed.token}`]);

  // This frame has no permission for the clipboard.
  await click('Copy');
  await sees('Copied');
  await page.locator('textarea').click();
  await page.keyboard.press('Control+V');
  assert.equal(await page.locator('textarea').inputValue(), secret);

  await postToken(page, other.token);
  await sees(other.url);
  assert.doesNotMatch(await view.content(), /framed|whsec_/);

  await click('Add endpoint');
  await fill('Endpoint URL', receiver.url);
  await postToken(page, (await link('other', { scope: 'elsewhere' })).token);
  await sees('No endpoints yet');
});

test('the frame of docs/delivery/portal-embedding.md gets its first token from its parent, and another when that is refused', LONG, async () => {
  const { url } = await customer('guided');
  const [, html] = readFileSync(new URL('../../docs/delivery/portal-embedding.md', import.meta.url), 'utf8').match(/```html\n(.*?)```/s);
  await page.route('**/portal-token', async route => route.fulfill({ json: await link('guided') }));
  await page.goto(allowed);
  await page.setContent(html.replaceAll('https://hooks.example.com', portal.url));
  view = page.frameLocator('iframe');
  await sees(url);
  await Promise.all([page.waitForRequest('**/portal-token'), revoke('guided')]);
  await sees(url);
});

test('the keyboard alone adds, pauses, resumes and removes an endpoint', LONG, async () => {
  const isFocused = target => target.evaluate(element => element === document.activeElement);
  async function press(target, key = 'Enter') {
    for (let tabs = 0; !await isFocused(target); tabs++) {
      assert.ok(tabs < 20, `Tab does not reach ${target}`);
      await page.keyboard.press('Tab');
    }
    await page.keyboard.press(key);
  }
  await page.goto((await link('typist')).link);
  await press(control('Add endpoint'));
  assert.ok(await isFocused(page.getByRole('heading', { name: 'New endpoint' })));
  await page.keyboard.press('Tab');
  await page.keyboard.insertText(receiver.url);
  await press(page.getByLabel('orders.*'), 'Space');
  await page.keyboard.press('Enter');
  await press(control('Done'));
  await press(control('Pause'));
  assert.ok(await isFocused(control('Resume')), 'a redraw keeps the focus');
  await page.keyboard.press('Enter');
  await control('Pause').waitFor();
  await press(control('Remove'));
  await page.keyboard.press('Escape');
  assert.ok(await isFocused(control('Remove')), 'a dialog returns the focus');
  await page.keyboard.press('Enter');
  await press(page.getByRole('dialog').getByRole('button', { name: 'Remove' }));
  await sees('No endpoints yet');
});

test('with a pale brand colour, axe finds no violation, and nothing is wider than a phone', LONG, async () => {
  const wordy = await customer('wordy', { url: `${receiver.url}/${'long'.repeat(30)}`, description: 'word'.repeat(40) });
  await order('wordy');
  await attempted(wordy, 1);
  async function check(text) {
    await sees(text);
    const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ['violations'], preload: false }));
    assert.deepEqual(violations.map(({ id, nodes: [node] }) => `${id}: ${node.html} ${node.failureSummary}`), [], text);
    const wide = await page.locator('html, section, dialog').evaluateAll(all => all.filter(it => it.scrollWidth > it.clientWidth).length);
    assert.equal(wide, 0, text);
  }
  await page.goto(wordy.link);
  await page.evaluate(axe.source);
  await page.locator('#brand img').evaluate(image => image.decode());
  assert.equal(await page.locator('#brand').textContent(), 'Shop <b>');
  assert.equal(await control('Add endpoint').evaluate(it => getComputedStyle(it).backgroundColor), 'rgb(255, 221, 0)');
  for (const [colorScheme, width] of [['dark', 360], ['light', 1280]]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: 800 });
    await click('Endpoints');
    await check('Healthy');
    await click(wordy.url);
    await check('Attempts');
    await click('orders.create');
    await check('Request body');
    await click('Close');
    await click('Edit');
    for (const name of ['Advanced', 'OAuth2']) await page.locator('summary', { hasText: name }).click();
    await check('Token URL');
    await click('Events');
    await check('Delivered');
    await click('orders.create');
    await check('Event ID');
    await click('Close');
    await click('Event types');
    await page.locator('summary', { hasText: 'orders.update' }).click();
    await check('new.total');
  }
});

test('with a body and a signature of the application, the page shows that body and promises no overlap of secrets', LONG, async () => {
  const defaults = { body: '{"kind": "order.placed", "amount": "{{data.new.total}}"}', signature: 'body' };
  await page.goto((await link('initech', { options: { defaults } })).link);
  await click('Event types');
  await page.locator('summary', { hasText: 'orders.create' }).click();
  await sees('Example body');
  assert.deepEqual((await page.locator('details[open] tbody code').allTextContents()).sort(), ['amount', 'kind', 'test']);

  await click('Endpoints');
  await click('Add endpoint');
  await fill('Endpoint URL', `${receiver.url}/initech`);
  assert.equal(await page.locator('input[name=include]').count(), 0);
  await tick('orders.create');
  await click('Add endpoint');
  await click('Done');
  await click('Rotate secret');
  await sees('the old one ends at once');
  await confirm('Rotate');
  await sees('whsec_');
});

test('a customer whose requests carry the secret is told so, and gets a new one for another server', LONG, async () => {
  await page.goto((await link('plain', { options: { defaults: { signature: 'secret', signature_header: 'X-Token' } } })).link);
  await click('Add endpoint');
  await fill('Endpoint URL', 'https://127.0.0.1:1/');
  await tick('orders.create');
  await click('Add endpoint');
  await sees('We send it in the header X-Token');
  const first = await page.getByText('whsec_').textContent();
  await click('Done');
  await page.getByText('whsec_').waitFor({ state: 'detached' });
  await click('Edit');
  await sees('you get a new secret');
  await page.locator('[name=url]').fill('https://127.0.0.1:2/');
  await click('Save');
  assert.notEqual(await page.getByText('whsec_').textContent(), first);
});
