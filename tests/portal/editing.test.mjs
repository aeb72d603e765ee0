// Each field of an endpoint is edited in a browser, alone and together with the URL. The endpoint has headers, OAuth2
// and a backlog. After each save, the receiver must get what the page says.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { chromiumStart } from '../support/chromium.mjs';
import { psqlWait } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { openReceiver } from '../support/receiver.mjs';
import { fixtureStart, until } from './fixture.mjs';

const { sql, link, portal, stop } = await fixtureStart();
const browser = await chromiumStart(), page = await browser.newPage(), errors = [];
page.on('pageerror', error => errors.push(error.stack));
after(async () => {
  await browser.close();
  await stop();
  assert.deepEqual(errors, []);
});

// A token spells out the request that got it, so each delivery tells which OAuth2 settings were used.
const tokens = await openReceiver(null, ({ path, headers, body }) => {
  const form = new URLSearchParams(body), [id, secret] = headers.authorization ? atob(headers.authorization.slice(6)).split(':') : [];
  const asked = { 'Token URL': tokens.url + path, 'Client ID': id ?? form.get('client_id'), 'Client secret': secret ?? form.get('client_secret'),
    Scope: form.get('scope') ?? '', Audience: form.get('audience') ?? '', 'Send the credentials': id ? '' : 'body' };
  return [200, { 'content-type': 'application/json' },
    JSON.stringify({ access_token: Buffer.from(JSON.stringify(asked)).toString('hex'), token_type: 'Bearer', expires_in: 3600 })];
});

// Each endpoint has a folder of paths on both servers. They refuse its requests until its folder is in `accepted`.
const accepted = new Map();
const [first, second] = await Promise.all([1, 2].map(() => openReceiver(null, request => {
  const list = accepted.get(request.path.split('/')[1]);
  list?.push(request);
  return [list ? 200 : 404, {}, ''];
})));

/** @param {string} name */
const click = name => page.getByRole('button', { name, exact: true }).or(page.getByRole('link', { name, exact: true })).last().click();
/** @param {string} label */
const input = label => page.getByLabel(label, { exact: true });
/** @param {string} name @returns {Promise<string[]>} */
const ticked = name => page.locator(`[name=${name}]:checked`).evaluateAll(boxes => boxes.map(box => box.value));

/** @typedef {Record<string, string | boolean>} Edit the values of inputs, by their labels */
/** @param {Edit} edit */
async function type(edit) {
  for (const [label, value] of Object.entries(edit)) {
    if (typeof value === 'boolean') await page.getByLabel(label).setChecked(value);
    else if (label === 'Send the credentials') await input(label).selectOption(value);
    else await input(label).fill(value);
  }
}

/** @type {Record<string, Edit>} */
const EDITS = {
  nothing: {},
  description: { Description: 'Warehouse' },
  types: { 'orders.update': false },
  columns: { status: true },
  condition: { Condition: '$.new.total > 10' },
  'a new header': { Headers: 'X-New: new' },
  'the value of a header': { Headers: 'x-key: changed' },
  'a removed header': { 'Remove the header X-Team': true },
  'no headers': { 'Remove the header X-Team': true, 'Remove the header X-Key': true },
  'batch size': { 'Batch size': '5' },
  order: { 'Deliver in order': true },
  'token URL': { 'Token URL': `${tokens.url}/other` },
  'no OAuth2': { 'Token URL': '' },
  'client ID': { 'Client ID': 'other' },
  'client secret': { 'Client secret': 'other' },
  scope: { Scope: 'other' },
  audience: { Audience: 'other' },
  'place of the credentials': { 'Send the credentials': 'body' },
};

/**
 * Saves, and does what a refusal says. Returns the values that the page cannot show.
 * @param {Edit} edit
 */
async function save(edit) {
  const headers = { 'x-key': 'key', 'x-team': 'team' }, typed = edit.Headers ? [edit.Headers] : [];
  for (const name of await ticked('remove_headers')) delete headers[name.toLowerCase()];
  let secret = edit['Client secret'] ?? 'hush';
  const saved = page.getByText('Your changes were saved.'), alert = page.locator('p[role=alert]');
  await click('Save');
  await saved.or(alert).waitFor();
  const refusal = await alert.isVisible() ? await alert.textContent() : '';
  if (refusal) {
    typed.push(...refusal.match(/or remove them: (.*?)\./)?.[1].split(', ').map(name => `${name}: again`) ?? []);
    if (/enter the client secret again/i.test(refusal)) await type({ 'Client secret': secret = 'again' });
    await type({ Headers: typed.join('\n') });
    await click('Save');
    await saved.waitFor();
  }
  return { refusal, secret, headers: { ...headers, ...Object.fromEntries(typed.map(line => line.toLowerCase().split(': '))) } };
}

let count = 0;
for (const [field, edit] of Object.entries(EDITS)) {
  for (const move of ['alone', 'with the path', 'with the server']) {
    if (field === 'nothing' && move === 'alone') continue;
    test(`an edit of ${field}, ${move}`, LONG, async () => {
      const name = `customer${++count}`, made = await link(name, { options: { defaults: { retry: [3_600_000] } } });
      const { body: { id } } = await portal.request(made.token, 'POST', '/endpoints', {
        url: `${first.url}/${name}/old`, types: ['orders.create', 'orders.update'], include: ['total'], headers: { 'X-Key': 'key', 'X-Team': 'team' },
        oauth_token_url: `${tokens.url}/token`, oauth_client_id: 'me', oauth_client_secret: 'hush', oauth_scope: 'write', oauth_audience: 'hooks' });
      await sql('insert into orders (tenant, total) values ($1, 21), ($1, 22)', [name]);
      await psqlWait(`select count(*) = 2 from rowbell.attempt_log('${id}')`);
      accepted.set(name, []);

      await page.goto(made.link);
      await page.locator('#endpoints .opener', { hasText: `/${name}/` }).click();
      await click('Edit');
      const moved = { 'with the path': `${first.url}/${name}/new`, 'with the server': `${second.url}/${name}/new` }[move];
      await type({ ...edit, ...moved && { 'Endpoint URL': moved } });
      const { refusal, secret, headers } = await save(edit);
      assert.equal(Boolean(refusal), move === 'with the server' || field === 'token URL', refusal);
      if (!moved) { // only a new URL ends the waits by itself
        await click('Send missing');
        await click('Send');
      }
      const events = () => accepted.get(name).flatMap(({ body }) => JSON.parse(body));
      await until('the backlog has arrived', () => events().length >= 2);
      await sql('insert into orders (tenant, total) values ($1, 5), ($1, 50)', [name]);
      await sql('update orders set total = 60 where tenant = $1 and total = 50', [name]);
      await psqlWait(`select not exists (select from rowbell.events where fanned_out_at is null) and jobs_open = 0
                        from rowbell.subscription_health where name = '${id}'`);

      // What the page says is the form as it opens again.
      await click('Edit');
      /** @param {string} label */
      const says = label => input(label).inputValue();
      for (const [label, value] of Object.entries({ ...edit, 'Endpoint URL': moved ?? `${first.url}/${name}/old` })) {
        if (/^(Headers|Client secret|Condition|Remove)/.test(label)) continue; // checked below
        assert.equal(typeof value === 'boolean' ? await page.getByLabel(label).isChecked() : await says(label), value, label);
      }
      const names = await page.locator('[name=remove_headers]').evaluateAll(boxes => boxes.map(box => box.value.toLowerCase()));
      assert.deepEqual(names.sort(), Object.keys(headers).sort());
      const oauth = { 'Client secret': secret };
      for (const label of ['Token URL', 'Client ID', 'Scope', 'Audience', 'Send the credentials']) oauth[label] = await says(label);
      const wanted = { url: await says('Endpoint URL'), headers, oauth: oauth['Token URL'] ? oauth : undefined, isBatch: await says('Batch size') !== '' };
      for (const { path, headers: got, body } of accepted.get(name)) {
        assert.deepEqual({
          url: `http://${got.host}${path}`,
          headers: Object.fromEntries(Object.entries(got).filter(([header]) => header.startsWith('x-'))),
          oauth: got.authorization && JSON.parse(Buffer.from(got.authorization.slice(7), 'hex')),
          isBatch: Array.isArray(JSON.parse(body)),
        }, wanted);
      }
      assert.equal(await says('Condition'), edit.Condition ? '($."new"."total" > 10)' : '');
      const totals = [...edit.Condition ? [] : [5], 21, 22, 50, ...(await ticked('types')).includes('orders.update') ? [60] : []];
      assert.deepEqual(events().map(({ data }) => data.new.total).sort((a, b) => a - b), totals);
      for (const { data } of events()) assert.deepEqual(Object.keys(data.new).sort(), (await ticked('include')).sort());
      if (edit['Deliver in order']) assert.deepEqual(events().map(({ data }) => data.new.total).filter(total => total >= 50), [50, 60]);
    });
  }
}
