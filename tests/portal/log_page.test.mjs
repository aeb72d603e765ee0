// The log and its drawers on a phone: what the page says has happened, and a failure is where the customer is looking.
import assert from 'node:assert/strict';
import { after, afterEach, beforeEach, test } from 'node:test';
import { chromiumStart } from '../support/chromium.mjs';
import { psqlWait } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { fixtureStart } from './fixture.mjs';

/** @import { Locator } from 'playwright-core' */

const { sql, link, portal, receiver, stop } = await fixtureStart();
const browser = await chromiumStart();
let page, errors;

beforeEach(async () => {
  page = await browser.newPage({ viewport: { width: 360, height: 700 } });
  errors = [];
  page.on('pageerror', error => errors.push(error.stack));
  receiver.answer = ({ path }) => (path.endsWith('/bad') ? [409, 'the warehouse is closed'] : [200, 'thanks']);
});
afterEach(async () => {
  await page.close();
  assert.deepEqual(errors, []);
});
after(async () => {
  await browser.close();
  await stop();
});

/** @param {string} name */
const click = name => page.getByRole('button', { name, exact: true }).or(page.getByRole('link', { name, exact: true })).last().click();
/** @param {string | RegExp} text */
const sees = text => page.getByText(text).first().waitFor();
/** The next such request is carried out, but its answer is lost. @param {string} path @param {string} method */
async function loseAnswer(path, method) {
  let isLost = false;
  await page.route(`**${path}`, route => {
    if (isLost || route.request().method() !== method || route.request().postData()?.includes('dry_run')) return route.continue();
    isLost = true;
    return route.fetch().then(() => route.abort());
  });
}

/** Fails unless it is on the screen, and nothing covers it. @param {Locator} shown */
const assertInView = async shown => assert.ok(await shown.evaluate(element => {
  const { x, y, width, height } = element.getBoundingClientRect();
  return element.contains(document.elementFromPoint(x + width / 2, y + height / 2));
}), `${shown} is not in view`);

/** A customer whose endpoints have each had one attempt for one order. @param {string} name @param {string[]} paths @param {object} [members] */
async function customer(name, paths, members) {
  const made = await link(name, { options: { defaults: { statuses: { 409: 'reject' } } } }), ids = [];
  for (const path of paths) {
    const endpoint = { url: `${receiver.url}/${name}/${path}`, types: ['orders.*'], include: ['status', 'total'], ...members };
    ids.push((await portal.request(made.token, 'POST', '/endpoints', endpoint)).body.id);
  }
  const [{ id: key }] = await sql('insert into orders (tenant) values ($1) returning id', [name]);
  for (const id of ids) await psqlWait(`select count(*) = 1 from rowbell.attempt_log('${id}')`);
  await page.goto(made.link);
  return { ...made, ids, key, open: (nth = 0) => page.goto(`${portal.url}/#/endpoints/${ids[nth]}`) };
}

test('an event opens at the answer that failed, keeps its place, and shows a refusal beside its button', LONG, async () => {
  const { token, ids } = await customer('both', ['good', 'bad']);
  await portal.request(token, 'PATCH', `/endpoints/${ids[1]}`, { state: 'paused' });
  await click('Events');
  await click('orders.create');
  await assertInView(page.getByText('the warehouse is closed'));
  await click('Your server answered 409.');
  await sees('Request body');
  await click('Retry');
  await assertInView(page.locator('p[role=alert]'));
  await click('Close');
  await page.getByText('Request body').waitFor({ state: 'detached' });
  await click('Send again');
  await click('Cancel');
  await page.getByText('Send this event again?').waitFor({ state: 'detached' });
  await click('Retry');
  await assertInView(page.getByText('The endpoint is paused. Resume it first.'));
  await portal.request(token, 'PATCH', `/endpoints/${ids[1]}`, { state: 'active' });
  await click('Retry');
  await sees('The event will be sent again.');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
});

test('an event stays delivered after a failed repeat and a removal, and a search says what it has looked for', LONG, async () => {
  const { key, ids, open } = await customer('kept', ['good']), row = page.locator('#events tbody tr');
  receiver.answer = () => [409, 'a duplicate'];
  await click('Events');
  await click('orders.create');
  await click('Send again');
  await sees('Send this event again?');
  await click('Send again');
  await row.filter({ hasText: /Delivered.*A repeat has failed/ }).waitFor();

  await open();
  await loseAnswer(`/endpoints/${ids[0]}`, 'DELETE');
  await click('Remove');
  await click('Remove');
  await sees('The service did not answer.');
  await click('Remove');
  await sees('No endpoints yet');
  await click('Events');
  await row.filter({ hasText: /Delivered.*\/kept\/good.*The endpoint was removed/ }).waitFor();
  const box = page.getByRole('searchbox');
  await box.fill('order #0');
  await box.press('Enter');
  await sees('We have no events with “order #0” as the key, the subject, the type or the ID.');
  await box.fill(`#${key}`);
  await box.press('Enter');
  await click('orders.create');
  await sees('Your server answered 200.');
  assert.deepEqual(await page.getByRole('dialog').locator('button, a').allTextContents(), ['Close']);
});

test('after a lost answer, the next press does what it says', LONG, async () => {
  const { ids: [id], open } = await customer('lost', ['bad'], { headers: { 'X-Key': 'a' } });
  /** @param {number} count */
  const attempted = count => psqlWait(`select count(*) = ${count} from rowbell.attempt_log('${id}')`);
  await open();
  await loseAnswer('/test', 'POST');
  await click('Send test');
  await sees('The service did not answer.');
  await attempted(2);
  await loseAnswer('/replay', 'POST');
  await click('Send missing');
  await click('Send');
  await page.locator('p[role=alert]').waitFor();
  await attempted(3);
  await click('Cancel');

  receiver.answer = () => [200, 'thanks'];
  await click('Send test');
  await sees('The test arrived.');
  await click('Send missing');
  await click('Send');
  await attempted(5);

  await click('Edit');
  await page.getByLabel('Remove the header X-Key').check();
  await loseAnswer(`/endpoints/${id}`, 'PATCH');
  await click('Save');
  await page.locator('p[role=alert]').waitFor();
  await click('Save');
  await sees('Your changes were saved.');
  await click('Events');
  await sees('Newest first');
  assert.deepEqual(await page.locator('#events .badge').allTextContents(), ['Delivered', 'Failed', 'Delivered']);
});

test('a broken address is named, and large text leaves each figure its column', LONG, async () => {
  const made = await link('large', { options: { allow_pull: true } });
  const { body: { id, secret } } = await portal.request(made.token, 'POST', '/endpoints', { kind: 'pull', types: ['orders.*'] });
  await portal.request(secret, 'POST', `/endpoints/${id}/receive`, { wait_seconds: 0 });
  await page.goto(made.link);
  await sees('Pull endpoint');
  await page.goto(`${portal.url}/#/endpoints/%`);
  await sees('There is no such endpoint.');
  await page.goto(`${portal.url}/#/endpoints/${id}`);
  await sees('Last poll');
  await page.evaluate(() => { document.documentElement.style.fontSize = '24px'; });
  const boxes = await page.locator('.figures > div').evaluateAll(all => all.map(it => [it.clientWidth, it.scrollWidth]));
  assert.ok(boxes.every(([width, content]) => content <= width && Math.abs(width - boxes[0][0]) <= 1), `${boxes}`);
});
