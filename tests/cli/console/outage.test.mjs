// The console during an outage: what it says must be what has happened.
import assert from 'node:assert/strict';
import { after, afterEach, before, test } from 'node:test';
import { openReceiver } from '../../support/receiver.mjs';
import { chromiumStart } from '../../support/chromium.mjs';
import { daemonStart, databaseMake, everythingStop, logMatch, programStart, psql, psqlWait } from '../../support/harness.mjs';

let answer = [500, {}, 'out of order'];
const receiver = await openReceiver(null, () => answer);
let browser, page, url, dispatcher;

before(async () => {
    await databaseMake();
    await psql(`select rowbell.declare_type('order.paid', 'x', true);
                select rowbell.add_webhook('partner', '${receiver.url}/', '{order.*}', null,
                                           '{"allow_http": true, "retry": [3600000]}', all_scopes => true);
                select rowbell.record('order.paid', 'orders/' || n) from generate_series(1, 2) n`);
    daemonStart('relay');
    dispatcher = daemonStart('dispatcher', '--allow-egress', '127.0.0.1/32');
    await psqlWait('select jobs_waiting = 2 from rowbell.status');
    const server = programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, ['console', '--listen', '127.0.0.1:0', '--edit-webhooks'],
        { ROWBELL_ALLOW_EGRESS: '127.0.0.1/32' });
    let fragment;
    [, url, fragment] = await logMatch(server, /(http:\S+\/)(#\S+)\n/);
    browser = await chromiumStart();
    page = await browser.newPage();
    page.setDefaultTimeout(60_000);
    await page.goto(url + fragment);
    await page.locator('#subscriptions').waitFor();
});

after(async () => {
    await browser?.close();
    receiver.close();
    await everythingStop();
});

afterEach(() => page.evaluate(() => document.querySelector('dialog[open]')?.close()));

/** @param {string} selector @param {string} wanted */
const has = (selector, wanted) =>
    page.waitForFunction(([s, w]) => document.querySelector(s)?.innerText.includes(w), [selector, wanted]);
/** @param {string} name */
const button = (name) => page.getByRole('button', { name, exact: true });
/** @param {string} label */
const input = (label) => page.locator('dialog[open]').getByLabel(label, { exact: true });
/** @param {string} label */
const cells = (label) => page.locator(`td[data-label="${label}"]`).allInnerTexts();

/** @param {string} path */
async function open(path) {
    await page.evaluate((hash) => {
        history.pushState(null, '', hash);
        dispatchEvent(new Event('hashchange'));
    }, `#/${path}`);
    await page.locator('.loading').waitFor({ state: 'detached' });
}

/** With ROWBELL_TEST_SHOTS=FOLDER, saves the page on a dark phone and on a light desktop. @param {string} name */
async function shoot(name) {
    if (!process.env.ROWBELL_TEST_SHOTS) return;
    for (const [colorScheme, width, height] of [['dark', 375, 800], ['light', 1280, 720]]) {
        await page.emulateMedia({ colorScheme });
        await page.setViewportSize({ width, height });
        await page.screenshot({ path: `${process.env.ROWBELL_TEST_SHOTS}/${name}-${colorScheme}.png` });
    }
}

test('a failure leads to all undelivered jobs, each with its last result and why it waits', async () => {
    dispatcher.kill('SIGTERM');
    await dispatcher.ended;
    await psql(`select rowbell.requeue_jobs('partner', '{1}', states => '{waiting}'); select rowbell.record('order.paid', 'orders/3')`);
    await psqlWait(`select jobs_open = 2 from rowbell.subscription_health where name = 'partner'`);
    await open('failures');
    await page.getByRole('link', { name: 'Only with this error' }).click();
    await page.locator('#jobs').waitFor();
    assert.deepEqual(await cells('Subject'), ['orders/1', 'orders/2']);
    await open('failures');
    await page.getByRole('link', { name: 'Undelivered jobs' }).click();
    await page.locator('#jobs').waitFor();
    const alone = 'no dispatcher is running', outage = 'the receiver is failing, so it gets few requests';
    assert.deepEqual(await cells('Waits because'), [alone, 'its next attempt is not due yet', alone]);
    await shoot('jobs-without-dispatcher');
    await psql(`select rowbell.heartbeat('rowbell-dispatcher', 1, 'elsewhere', 1, '', -1, 0, '')`);
    await has('#jobs', outage);
    assert.deepEqual(await cells('Waits because'), [outage, 'its next attempt is not due yet', outage]);
    await psql('delete from rowbell.heartbeats where id = 1');
    assert.deepEqual((await cells('Last result')).map((it) => it.startsWith('HTTP 5xx')), [true, true, false]);
    await open('jobs?state=ready,running');
    assert.equal(await page.locator('#tools button').count(), 0, 'open jobs cannot be requeued');
});

test("a job's timeline begins at the write, and ends with the wait that is not over", async () => {
    await open(`jobs/partner/${(await psql(`select seq from rowbell.events where subject = 'orders/2'`)).trim()}`);
    assert.deepEqual(await cells('Step'), ['write', 'relay', 'queue', 'attempt', 'retry']);
    assert.deepEqual((await cells('Cause')).slice(-2), ['1: http_5xx, 500', 'its next attempt is not due yet']);
    assert.match(await page.locator('#timeline td[data-label="Duration"]').last().innerText(), / so far$/);
    assert.equal(await page.locator('#timeline .span .open').count(), 1);
});

test('a finding links to the job that it names', async () => {
    await open('');
    const job = page.locator('.finding').getByRole('link', { name: /^rowbell job show partner \d+$/ });
    await job.waitFor();
    await shoot('overview');
    await job.click();
    await has('#attempts', 'out of order');
});

test('a finding links to its subscription, whose pause has a time of its own', async () => {
    await psql(`update rowbell.subscription_state set failing_since = now() - interval '3 hours' where failing_since is not null`);
    await open('subscriptions/partner');
    await button('Pause').click();
    await page.locator('#confirm-run').click();
    await has('#view dl', 'paused');
    assert.match(await page.locator('#view dd').first().innerText(), /^paused\s+since \d+ s ago\s+failing since 3 h ago/);
    await psql(`select rowbell.set_subscription_state('partner', 'active');
                update rowbell.subscriptions set state = 'disabled' where name = 'partner'`);
    await page.keyboard.press('Escape');
    await open('');
    await page.locator('.finding', { hasText: 'disabled' }).getByRole('link', { name: 'partner', exact: true }).click();
    await has('#view dl', 'disabled');
});

test('a button that can send nothing says why', async () => {
    await psql(`select rowbell.set_subscription_state('partner', 'paused')`);
    await open('jobs?subscription=partner&state=held');
    const held = (await cells('Subject')).length;
    await button('Requeue all held').click();
    await has('#confirm-result', `${held} job${held === 1 ? '' : 's'} cannot be sent yet: the subscription is paused.`);
    assert.equal(await page.locator('#confirm-run').isVisible(), false);
    await page.keyboard.press('Escape');
    await page.locator('#jobs').getByRole('checkbox').first().check();
    await button('Send now').click();
    await page.locator('#confirm-run').click();
    await has('#confirm-result', '1 job cannot be sent yet: the subscription is paused.');
    await page.keyboard.press('Escape');
    await open('subscriptions/partner');
    await button('Replay').click();
    await has('dialog[open] .notice', 'It is paused, so nothing is sent');
    await page.goBack();
    await page.locator('dialog[open]').waitFor({ state: 'detached' });
});

test('a paused subscription is named before its poisoned jobs are requeued or sent', async () => {
    const warning = 'cannot be sent yet: the subscription is paused.';
    await psql(`update rowbell.jobs_waiting set state = 'poisoned', last_class = 'http_5xx', run_at = null`);
    for (const [path, name] of [['subscriptions/partner', 'Requeue poisoned'], ['jobs?state=poisoned', 'Requeue all poisoned'],
        [`jobs/partner/${(await psql('select min(event_seq) from rowbell.jobs_waiting')).trim()}`, 'Send now']]) {
        await open(path);
        await button(name).click();
        await has('#confirm-result', warning);
        await shoot(name.replaceAll(' ', '-'));
        await page.keyboard.press('Escape');
    }
    await open('');
    await page.locator('.finding', { hasText: 'poisoned' }).getByRole('button', { name: 'Run remedy' }).click();
    await has('#confirm-result', warning);
    assert.equal(await psql(`select count(*) from rowbell.jobs_waiting where state <> 'poisoned'`), '0\n');
});

test('a job of the stream, or one that cannot be sent, does not fail the others of a selection', async () => {
    const states = () => psql(`select string_agg(distinct state, ' ') from rowbell.job_states where subscription_id > 1`);
    await psql(`insert into rowbell.jobs_waiting (subscription_id, event_seq, state)
                  select 1, min(event_seq), 'poisoned' from rowbell.jobs_waiting;
                update rowbell.jobs_waiting set state = 'cancelled', last_class = 'erased'
                 where event_seq = (select max(event_seq) from rowbell.jobs_waiting)`);
    for (const [name, result, expected] of [['Send now', '2 jobs queued.', 'cancelled waiting'], ['Cancel delivery', '2 jobs cancelled.', 'cancelled']]) {
        await open('jobs?state=waiting,poisoned,cancelled');
        await page.getByLabel('Select all rows').check();
        await button(name).click();
        await has('dialog[open] .notice', 'This leaves out 1 job: the stream handles its jobs itself.');
        await page.locator('#confirm-run').click();
        await has('#confirm-result', result);
        await shoot(`selection-${expected.length}`);
        assert.equal(await states(), `${expected}\n`);
        await page.keyboard.press('Escape');
    }
    await psql('delete from rowbell.jobs_waiting where subscription_id = 1');
});

test('a click on Paused resumes the updates that a selection holds', async () => {
    for (const select of [() => page.locator('#heading').selectText(), () => page.getByLabel('Select all rows').check()]) {
        await open('jobs?state=cancelled');
        await select();
        await button('Paused').click();
        await button('Live').waitFor();
    }
    await button('Live').click();
    await button('Paused').click();
    await button('Live').waitFor();
});

test('the search finds an event by its id, and an emptied search shows all', async () => {
    const id = await psql(`select upper(rowbell.event_id(occurred_at, seq)::text) from rowbell.events where subject = 'orders/2'`);
    await open('events');
    await page.getByLabel('Search').fill(` ${id.trim()} `);
    await page.keyboard.press('Enter');
    await page.waitForFunction(() => document.querySelectorAll('#events tbody tr').length === 1);
    assert.deepEqual(await cells('Subject'), ['orders/2']);
    await page.getByLabel('Search').fill('');
    await has('#events', 'orders/3');
});

test('forms offer keep_answers, drop the blanks around a scope, and want the scheme of a broker', async () => {
    await open('subscriptions/partner');
    await button('Change').click();
    await input('Keep answers that may quote row values').check();
    await input('Scope').fill('acme ');
    await page.locator('#confirm-run').click();
    await has('#confirm-result', 'It is changed.');
    assert.equal(await psql(`select scope, settings -> 'keep_answers' from rowbell.subscriptions where name = 'partner'`), 'acme|true\n');
    await page.keyboard.press('Escape');
    await open('subscriptions');
    await button('Add broker').click();
    await input('URL').fill('nonsense');
    assert.equal(await input('URL').evaluate((it) => it.validity.valid), false);
});

test('a wrong token is said to be wrong, and a missing one is not', async () => {
    const other = await (await browser.newContext()).newPage();
    await other.goto(url);
    await other.locator('#login').waitFor();
    assert.equal(await other.locator('#login-refused').isVisible(), false);
    await other.locator('#login-token').fill('wrong');
    await other.keyboard.press('Enter');
    await other.locator('#login-refused').waitFor();
    await other.close();
});

test('on a phone, each control is large enough for a finger', async () => {
    await page.setViewportSize({ width: 375, height: 800 });
    await open('jobs');
    const heights = await page.locator('nav a, .choices a, main button:visible').evaluateAll((all) => all.map((it) => it.offsetHeight));
    assert.ok(heights.length > 20 && Math.min(...heights) >= 44, String(heights));
    await page.setViewportSize({ width: 1400, height: 900 });
});

test('a resumed webhook stays failing, and the remedy sends its ready jobs in spite of a Retry-After', async () => {
    answer = [429, { 'retry-after': '600' }];
    await psql('delete from rowbell.jobs_waiting');
    await open('subscriptions/partner');
    await button('Resume').click();
    await page.locator('#confirm-run').click();
    await has('#confirm-result', 'It is active.');
    await page.keyboard.press('Escape');
    await button('Pause').waitFor();
    assert.match(await page.locator('#view dd').first().innerText(), /^failing/);
    await shoot('resumed');

    const record = `select rowbell.record('order.paid', 'orders/9', scope => 'acme');`;
    dispatcher = daemonStart('dispatcher', '--allow-egress', '127.0.0.1/32');
    await psql(record);
    await psqlWait('select bool_or(not_before > now()) from rowbell.subscription_state');
    await psql(`${record} select rowbell.requeue_jobs('partner', array(select event_seq from rowbell.jobs_waiting), states => '{waiting}')`);
    await psqlWait(`select jobs_open = 2 from rowbell.subscription_health where name = 'partner'`);
    answer = [200];
    await open('subscriptions/partner');
    await button('Try again now').click();
    await has('#confirm-result', '1 failing subscription would be tried again at once');
    await page.locator('#confirm-run').waitFor();
    await page.keyboard.press('Escape');
    await open('');
    const finding = page.locator('.finding', { hasText: '2 undelivered' });
    await finding.getByRole('button', { name: 'Run remedy' }).click();
    await page.locator('#confirm-run').click();
    await has('#confirm-result', '1 failing subscription is tried again at once');
    await shoot('remedy');
    await psqlWait(`select count(*) = 2 from rowbell.attempts where class = 'delivered'`);
    dispatcher.kill('SIGTERM');
    await dispatcher.ended;
});

test('there is no all-clear while a gateway is frozen, or the database refuses connections', async (t) => {
    await psql(`select rowbell.remove_subscription('partner')`);
    daemonStart('dispatcher');
    const gateway = daemonStart('gateway', '--listen', '127.0.0.1:0');
    const [, address] = await logMatch(gateway, /gateway_started.* listen=(\S+)/);
    await open('');
    await has('#gateways', address);
    await has('#problems', 'No problems found.');

    const database = (await psql('select current_database()')).trim();
    const allow = (/** @type {boolean} */ allows) =>
        psql(`alter database ${database} allow_connections ${allows}`, `${process.env.ROWBELL_TEST_PG}/postgres`);
    await allow(false);
    await has('#problem', 'This page shows the state of');
    assert.equal(await page.locator('#problems').count(), 0);
    await allow(true);
    await has('#problems', 'No problems found.');

    gateway.kill('SIGSTOP');
    t.after(() => gateway.kill('SIGCONT'));
    await psql(`update rowbell.heartbeats set seen_at = seen_at - interval '1 minute' where program = 'rowbell-gateway'`);
    await has('#problems', 'is silent: rowbell-gateway');
});
