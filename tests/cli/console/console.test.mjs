// The console in a real browser, beside a relay and a dispatcher: what is poisoned is seen, looked into, and sent again.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, test } from 'node:test';
import axe from 'axe-core';
import { Webhook } from 'standardwebhooks';
import { openReceiver } from '../../support/receiver.mjs';
import { chromiumStart } from '../../support/chromium.mjs';
import { daemonStart, databaseMake, everythingStop, logMatch, programStart, psql, psqlWait } from '../../support/harness.mjs';
import { until } from '../../system/reconcile/clock.mjs';

const TIME = { timeout: 60_000 };
const received = [];
const MARKUP = '<img src=x onerror=hacked()>';
let shopStatus = 200, shopRequest;
const receiver = await openReceiver(null, ({ path, headers, body }) => {
    if (path === '/shop') {
        shopRequest = [body, headers];
        return [shopStatus, {}, MARKUP];
    }
    received.push(headers['webhook-id']);
});
let browser, page, console, url, token;
const problems = [];

const rowbell = (...args) => programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, args);

before(async () => {
    await databaseMake();
    const options = `jsonb_build_object('allow_http', true)`;
    await psql(`select rowbell.add_webhook('partner', '${receiver.url}/', '{posts.*}', null, ${options}, all_scopes => true);
                update rowbell.subscriptions set condition = '$.nope' where name = 'partner';
                select rowbell.declare_type('order.paid', 'x', true);
                update posts set title = 'new'; insert into posts values ('<img src=x onerror=hacked()>');
                select rowbell.record('order.paid', 'order/42', '{"amount": 123456789012345678901234567890, "price": 1.10}')`);
    await psql(`insert into rowbell.history select now() - ago * interval '1 minute', 600, 7, ago * 100, 90, 10, 250, 1.5, 0
                  from unnest('{31, 30, 21, 20}'::int[]) ago`);
    daemonStart('relay');
    daemonStart('dispatcher', '--allow-egress', '127.0.0.1/32', '--allow-customer-egress', '127.0.0.1/32');
    await psqlWait('select jobs_poisoned = 2 from rowbell.status');
    console = rowbell('console', '--listen', '127.0.0.1:0', '--edit-webhooks');
    [, url, token] = await logMatch(console, /(http:\S+\/)#token=(\w+)\n/);

    browser = await chromiumStart();
    page = await browser.newPage();
    page.on('console', (message) => message.type() === 'error' && problems.push(message.text()));
    page.on('pageerror', (error) => problems.push(String(error)));
    await page.goto(`${url}#token=${token}`);
});

after(async () => {
    await browser?.close();
    receiver.close();
    await everythingStop();
});

// A failed test must not block the next one.
afterEach(() => page.evaluate(() => document.querySelector('dialog[open]')?.close()));

const card = (name) => page.locator(`[data-card="${name}"]`);
const has = (selector, wanted) =>
    page.waitForFunction(([s, w]) => document.querySelector(s)?.innerText.includes(w), [selector, wanted], TIME);
const button = (name) => page.getByRole('button', { name, exact: true });
const input = (label) => page.locator('dialog[open]').getByLabel(label, { exact: true });
const shownCommand = () => page.locator('#confirm-command').innerText();

// Opens a view and waits for its data.
async function open(path) {
    await page.evaluate((hash) => {
        history.pushState(null, '', hash);
        dispatchEvent(new Event('hashchange'));
    }, `#/${path}`);
    await page.locator('.loading').waitFor({ state: 'detached' });
    assert.equal(await page.locator('#problem').isVisible(), false, await page.locator('#problem').textContent());
}

async function closeDialog() {
    await page.keyboard.press('Escape');
    await page.locator('#confirm-run').waitFor({ state: 'detached' });
}

// Runs the open dialog's command, waits for the text, and returns the whole result.
async function confirm(wanted) {
    await page.locator('#confirm-run').click();
    await page.locator('#confirm-result > *').first().waitFor();
    const result = await page.locator('#confirm-result').innerText();
    assert.ok(result.includes(wanted), result);
    await closeDialog();
    return result;
}

// Delays the requests for a command until the returned function is called.
async function hold(command) {
    let release;
    const held = new Promise((resolve) => (release = resolve));
    await page.route('**/run', async (route) => {
        if (route.request().postData().includes(command)) await held;
        await route.continue();
    });
    return release;
}

test('the charts leave gaps for missing samples, and a table has the same numbers', async () => {
    await has('.charts', 'Backlog');
    assert.deepEqual(await page.locator('.chart h2').allInnerTexts(),
        ['Oldest due age', 'Failing endpoints', 'Backlog', 'Outcomes per minute', 'Attempt duration, p99', 'Events per second']);
    assert.ok(await page.getByRole('img', { name: 'Backlog over the last hour: peak 3,100' }).locator('.line').count() >= 2);
    await page.getByText('Show the charts as a table').click();
    const [, ...oldest] = await page.locator('#history tbody tr:last-child td').allInnerTexts();
    assert.deepEqual(oldest, ['10 min', '7', '3,100', '10', '90', '250 ms', '1.5']);
    await has('#processes', '64 webhook');
});

test('the overview counts what is poisoned, and says what to do', async () => {
    await has('[data-card="jobs poisoned"] b', '2');
    assert.equal(await card('events poisoned').locator('b').innerText(), '0');
    await has('#problems', 'partner');
    await has('#subscriptions', 'partner');
    assert.equal(new URL(page.url()).hash, '#/', 'the token stays in the address');
});

test('findings come before the charts, whose range can be chosen', async () => {
    const top = async (selector) => (await page.locator(selector).boundingBox()).y;
    assert.ok(await top('#problems') < await top('.charts'));
    await psql(`insert into rowbell.history values (now() - interval '20 hours', 0, 0, 9000, 0, 0, 1, 1, 0)`);
    await page.getByRole('link', { name: '1 day' }).click();
    await page.getByRole('img', { name: 'Backlog over the last day: peak 9,000' }).waitFor();
    assert.equal(await page.locator('.choices [aria-current]').innerText(), '1 day');
    await open('');
});

test('jobs are counted by state, and a list has a choice of time range', async () => {
    await open('jobs?subscription=partner');
    assert.deepEqual(await page.getByRole('group', { name: 'State' }).getByRole('link').allTextContents(),
        ['All', 'ready 0', 'running 0', 'waiting 0', 'held 0', 'poisoned 2', 'cancelled 0']);
    await page.getByRole('link', { name: 'poisoned 2' }).click();
    await page.locator('[aria-current]', { hasText: 'poisoned' }).waitFor();
    await page.getByRole('link', { name: '6 hours' }).click();
    await page.locator('[aria-current]', { hasText: '6 hours' }).waitFor();
    assert.equal(new URL(page.url()).hash, '#/jobs?subscription=partner&state=poisoned&since=6h');
    await open('');
});

test('its jobs, and one event with all that is known about it', async () => {
    await card('jobs poisoned').click();
    await has('#jobs', 'condition');
    assert.equal(await page.locator('#filters select[name=state]').inputValue(), 'poisoned');
    await page.locator('#jobs tr', { hasText: 'row-of-the-test' }).locator('a').first().click();
    await page.locator('dl a[href^="#/events/"]').click();
    await has('#fanout', 'partner');
    await has('#view dl', 'posts/row-of-the-test');
    assert.equal(await page.locator('#fanout tr', { hasText: 'partner' }).locator('.state').first().innerText(), 'poisoned');
});

test('nothing that is stored becomes markup', async () => {
    await open('events');
    await has('#events', 'posts/%3Cimg%20src%3Dx%20onerror%3Dhacked%28%29%3E');
    assert.equal(await page.locator('#view img').count(), 0);
});

test('numbers of an event are shown as they were recorded', async () => {
    await page.locator('#events tr', { hasText: 'order.paid' }).locator('a').first().click();
    await has('#data', '123456789012345678901234567890');
    await has('#data', '1.10');
});

test('a job is sent again from the page, after its command line was shown', async () => {
    await psql(`update rowbell.subscriptions set condition = null where name = 'partner'`);
    await open('jobs?state=poisoned');
    const row = page.locator('#jobs tr', { hasText: 'posts/row-of-the-test' });
    const seq = await row.locator('a').first().innerText();
    await row.getByRole('checkbox').check();
    await button('Send now').click();
    assert.equal(await shownCommand(), `rowbell job retry partner ${seq}`);
    assert.equal(received.length, 0);
    await confirm('1 job queued.');
    await page.goto(`${url}#/events/${seq}`);
    await page.waitForFunction(() => [...document.querySelectorAll('#fanout tr')].some((it) => /partner[\s\S]*delivered/.test(it.innerText)), null, TIME);
    assert.equal(received.length, 1);
    assert.match(await page.locator('#attempts').innerText(), /delivered\s+200/);
});

test('all that is poisoned is counted before it is put back', async () => {
    await open('jobs?state=poisoned');
    await page.getByRole('button', { name: 'Requeue all poisoned' }).click();
    await has('#confirm-result', '1 job would be requeued.');
    assert.equal(await shownCommand(), 'rowbell job requeue --state=poisoned --all');
    await confirm('1 job requeued.');
    await has('#jobs', 'No jobs match.');
    await open('attempts?subscription=partner');
    await page.waitForFunction(() => document.querySelectorAll('#attempts tbody tr').length === 2, null, TIME);
    const table = readFileSync(new URL('../../../common/rules/attempt_classes.def', import.meta.url), 'utf8');
    const known = [...table.matchAll(/^ROW\(\w+, "(\w+)"/gm)].map(([, name]) => name);
    const offered = await page.locator('#filters select[name=class] option').evaluateAll((all) => all.map((it) => it.value));
    assert.deepEqual(offered.filter((name) => name !== ''), known);
    assert.equal(new Set(received).size, 2);
});

test('a subscription is tested, paused and resumed', async () => {
    await open('subscriptions/partner');
    await page.getByRole('button', { name: 'Send a test' }).click();
    await confirm('egress'); // the console was not started with --allow-egress
    for (const [label, state] of [['Pause', 'paused'], ['Resume', 'active']]) {
        await button(label).click();
        await confirm(`It is ${state}.`);
        assert.equal(await psql(`select state from rowbell.subscriptions where name = 'partner'`), `${state}\n`);
    }
});

test('an answer that comes late is not shown in the next dialog', async () => {
    const release = await hold('subscription pause');
    await button('Pause').click();
    await page.locator('#confirm-run').click();
    await has('#confirm-result', 'Running');
    await closeDialog();
    await button('Send a test').click();
    release();
    await has('#view dl', 'paused');
    assert.equal(await page.locator('#confirm-result').innerText(), '');
    assert.equal(await page.locator('#confirm-run').innerText(), 'Send a test');
    await closeDialog();
    await psql(`select rowbell.set_subscription_state('partner', 'active')`);
});

test('the old view is gone while the next one loads', async () => {
    const release = await hold('event list');
    await page.getByRole('link', { name: 'Events', exact: true }).press('Enter');
    await has('h1:focus', 'Events');
    assert.equal(await page.locator('#view').innerText(), 'Loading…');
    release();
    await has('#events', 'order/42');
});

test('the overview does not wait for doctor', async () => {
    const release = await hold('"doctor"');
    await page.getByRole('link', { name: 'Overview', exact: true }).click();
    await has('#subscriptions', 'partner');
    assert.equal(await page.locator('#problems').innerText(), 'Looking for problems…');
    release();
    await page.locator('#problems:not(.loading)').waitFor();
});

test('a request that hangs is given up, and the page goes on', async () => {
    const other = await browser.newPage();
    await other.clock.install();
    let hangs = true;
    await other.route('**/run', (route) => hangs || route.continue());
    await Promise.all([other.waitForRequest('**/run'), other.goto(`${url}#token=${token}`)]);
    await other.clock.fastForward('01:10');
    await other.getByText('The console does not answer.').waitFor();
    hangs = false;
    await other.clock.fastForward('01:00');
    await other.locator('#subscriptions').waitFor();
    await other.close();
});

const shopJobs = (state) => `select count(*) from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
                              where s.name = 'shop' and j.state like '${state}'`;
const recordOrders = (prefix, count) => psql(`select rowbell.record('order.paid', '${prefix}/' || n, '{"amount": 1}') from generate_series(1, ${count}) n`);

async function expectSignedWith(result) {
    const [secret] = /whsec_\S+/.exec(result);
    assert.ok(!(await page.content()).includes(secret), 'the secret leaves the page with its dialog');
    // A dispatcher learns of a new secret a moment later.
    await until('a request is signed with the secret', TIME.timeout, async () => {
        shopRequest = null;
        await recordOrders('signed', 1);
        await until('a request arrives', TIME.timeout, () => shopRequest);
        const [body, headers] = shopRequest;
        const signature = new Webhook(secret).sign(headers['webhook-id'], new Date(headers['webhook-timestamp'] * 1000), body);
        return headers['webhook-signature'].includes(signature);
    });
}

test('a webhook is added after a mistake is corrected, and its secret is rotated', async () => {
    await open('subscriptions');
    await button('Add webhook').click();
    await input('Name').fill('shop');
    await input('URL').fill(`${receiver.url}/shop`);
    await input('Event types').fill('order.*');
    await input('Condition').fill('$.amount > 0');
    await page.keyboard.press('Enter');
    await has('#confirm-result', '--allow-http');
    await input('Allow an http: URL').check();
    await expectSignedWith(await confirm('Save this secret'));
    await open('subscriptions/shop');
    await button('Rotate secret').click();
    await expectSignedWith(await confirm('Save this secret'));
});

test('a broker is added by its URL, and changed', async () => {
    await psql(`select rowbell.declare_type('unsent.ever', 'x', true)`);
    await open('subscriptions');
    await button('Add broker').click();
    await input('Name').fill('bus');
    await input('URL').fill('nats://127.0.0.1:1');
    await input('Event types').fill('unsent.*');
    assert.match(await shownCommand(), /^rowbell subscription add nats /);
    await confirm('It is added.');
    await open('subscriptions/bus');
    await button('Change').click();
    await input('Topic').fill('app.{type}');
    await input('Key').fill('tenant:{scope}');
    await confirm('It is changed.');
    await has('main', 'app.{type}');
    await has('main', 'tenant:{scope}');
    await psql(`select rowbell.remove_subscription('bus')`);
});

test('changing a webhook sends only the edited fields', async () => {
    await psql(`select rowbell.set_webhook('shop', '{"retry": [1500, 60000], "statuses": {"422": "reject"}}')`);
    await open('subscriptions/shop');
    await button('Change').click();
    assert.equal(await input('Retry delays').inputValue(), '1500ms,1m');
    await input('Retry delays').fill('0s');
    await input('Condition').fill('');
    assert.equal(await shownCommand(), 'rowbell subscription set shop --retry=0s --unset=condition');
    await confirm('It is changed.');
    assert.equal(await psql(`select condition is null, settings -> 'retry' from rowbell.subscriptions where name = 'shop'`), 't|[0]\n');
});

test('the form sets a body, a signature and a secret URL, and shows them again', async () => {
    const body = '{\n  "text": "<b>{{type}}</b>"\n}';
    await psql(`select rowbell.add_webhook('chat', 'https://127.0.0.1:1/hush', '{order.paid}', 'nobody')`);
    await open('subscriptions/chat');
    await button('Change').click();
    for (const group of await page.locator('dialog[open] summary').all()) await group.click();
    await input('Body template').fill(body);
    await input('Signature style').selectOption('body');
    await input('Prefix').fill("''");
    await input('The URL is a secret: hide its path').check();
    await confirm('It is changed.');
    await has('main', 'https://127.0.0.1:1/...');
    await has('main', '<b>{{type}}</b>');
    await button('Change').click();
    assert.deepEqual([await input('Body template').inputValue(), await input('Prefix').inputValue()], [body, "''"]);
    assert.ok(await input('Prefix').isVisible());
    assert.doesNotMatch(await page.content(), /hush/);
    await input('Body template').fill('');
    assert.equal(await shownCommand(), 'rowbell subscription set chat --unset=body');
    await confirm('It is changed.');
    assert.deepEqual(JSON.parse(await psql(`select settings from rowbell.subscriptions where name = 'chat'`)),
        { url: 'https://127.0.0.1:1/hush', secret_url: true, signature: 'body', signature_prefix: '' });
    await psql(`select rowbell.remove_subscription('chat')`);
});

test('labels are words, and an event shows the body that was sent', async () => {
    await open('subscriptions/shop');
    const settings = await page.locator('section', { hasText: 'Settings' }).innerText();
    assert.match(settings, /Allows http: URLs\s+yes/);
    assert.match(settings, /Status rules\s+422: reject/);
    assert.doesNotMatch((await page.locator('dt').allInnerTexts()).join(), /_/);
    const [body, headers] = shopRequest;
    await open(`events/${headers['webhook-id']}`);
    assert.equal(await page.locator('.body pre').textContent(), body);
    assert.doesNotMatch((await page.locator('.state').allInnerTexts()).join(), /[_-]/);
});

test('lists are filtered and paged, and Back restores the filters', async () => {
    await recordOrders('paged', 12);
    await open('events?limit=10');
    await page.getByLabel('Subject', { exact: true }).fill('paged/*');
    await page.keyboard.press('Enter');
    await page.locator('a[href*="subject=paged"]', { hasText: 'Next page' }).click();
    await page.getByRole('link', { name: 'First page' }).waitFor();
    assert.deepEqual(await page.locator('td[data-label=Subject]').allInnerTexts(), ['paged/2', 'paged/1']);
    await page.evaluate(() => history.go(-2));
    await page.waitForFunction(() => document.querySelector('[name=subject]').value === '');
});

test('a replay is counted first, and again after its form has changed', async () => {
    await psqlWait(`select events_pending = 0 and (${shopJobs('%')}) = 0 from rowbell.status`);
    await open('subscriptions/shop');
    await button('Replay').click();
    await input('Also send events that were delivered').check();
    await button('Count').click();
    await has('#confirm-result', 'events would be queued.');
    await input('Also send events that were delivered').uncheck();
    await button('Count').click();
    await has('#confirm-result', '1 event would be queued.');
    await confirm('1 event queued.');
    await psqlWait(`select (${shopJobs('%')}) = 0`);
    assert.match(shopRequest[0], /order\/42/);
});

test('failures are grouped by error, and only the selected jobs are cancelled', async () => {
    shopStatus = 422;
    await recordOrders('refused', 3);
    await psqlWait(`select (${shopJobs('poisoned')}) = 3`);
    await open('failures?subscription=shop');
    assert.deepEqual(await page.locator('#failures code').allInnerTexts(), ['http_422']);
    await page.getByRole('link', { name: 'Only with this error' }).click();
    await page.getByLabel('Select all rows').check();
    await page.locator('tr', { hasText: 'refused/2' }).getByRole('checkbox').uncheck();
    await has('#selection', '2 of 3 selected');
    await has('#live', 'Paused');
    await button('Cancel delivery').click();
    await confirm('2 jobs cancelled.');
    await open('jobs?state=poisoned');
    await page.locator('tr', { hasText: 'refused/2' }).locator('a').first().click();
    await has('#attempts', MARKUP);
});

test('a failing endpoint is shown, and its remedy stops when the test fails', async () => {
    await open('');
    assert.match(await page.locator('#subscriptions tbody tr').first().innerText(), /shop[^]*failing[^]*since[^]*422/);
    await page.locator('.finding', { hasText: 'job requeue' }).getByRole('button', { name: 'Run remedy' }).first().click();
    assert.match(await shownCommand(), /^rowbell subscription test shop\nrowbell job requeue --subscription=shop/);
    await confirm('The remaining commands were not run.'); // the console may not reach this address
});

test('a line break in a scope does not move the webhook to another tenant', async () => {
    await psql(`update rowbell.subscriptions set scope = 'ten' || chr(10) || 'ant' where name = 'partner'`);
    await open('subscriptions/partner');
    await button('Change').click();
    assert.equal(await shownCommand(), 'rowbell subscription set partner');
    await closeDialog();
});

test('a worker subscription has no webhook buttons', async () => {
    assert.equal(await rowbell('subscription', 'add', 'worker', 'mailer', '--type', 'order.*').ended, 0);
    await open('subscriptions/mailer');
    await has('#view', 'worker');
    assert.deepEqual(await page.locator('#tools button').allInnerTexts(), ['Replay', 'Backfill', 'Pause']);
});

test('a timer is shown and run, and a schedule is removed', async () => {
    await psql(`select rowbell.declare_type('alarm');
                select rowbell.record_at(now() + interval '3 days 1 hour', 'alarm', 'woken', '{"n": 1.10}', key => k) from unnest(array['${MARKUP}', 'stays']) k;
                select rowbell.add_schedule(n, '@yearly', 'alarm', 'Europe/Berlin') from unnest('{nightly,kept}'::text[]) n`);
    await open('timers?key=nightly');
    await has('#schedules', 'Europe/Berlin');
    await page.locator('#schedules').getByRole('button', { name: 'Remove' }).click();
    await confirm('It is removed.');
    await has('#schedules', 'No schedules match.');
    await open('timers');
    await page.getByRole('link', { name: MARKUP }).click();
    await has('#data', '1.10');
    await has('#view', 'in 3 d');
    await button('Run now').click();
    await confirm('is recorded');
    await has('#schedules', 'kept');
    assert.equal(await psql(`select string_agg(key, ' ' order by key), (select count(*) from rowbell.events where subject = 'woken') from rowbell.timers`),
        'kept stays|1\n');
    await open('timers?show=failing');
    await has('#timers', 'No timers match.');
});

test('a backfill is started, paused, resumed and cancelled, and the overview shows it meanwhile', async () => {
    await psql(`select rowbell.add_worker('copier', '{posts.*}'); select rowbell.set_subscription_state('copier', 'paused')`);
    await open('subscriptions/copier');
    await button('Backfill').click();
    await input('Table').fill('nothing');
    await confirm('no published table');
    await button('Backfill').click();
    await input('Rows per second').fill('1/h');
    assert.equal(await shownCommand(), 'rowbell backfill start copier --no-wait --rate=1/h');
    await confirm('It is started.');
    await button('Pause backfill').click();
    await confirm('It is paused.');
    await open('');
    await has('#backfills', 'paused');
    await page.locator('#backfills').getByRole('link', { name: 'copier' }).click();
    await button('Resume backfill').click();
    await confirm('It continues.');
    await button('Pause backfill').waitFor();
    await button('Cancel backfill').click();
    await confirm('It is cancelled.');
    await has('#backfills', 'cancelled');
    assert.equal(await button('Cancel backfill').count(), 0);
});

test('the overview shows the first walk of a tracked type', async () => {
    await psql(`create table notes (id int primary key); insert into notes values (1), (2); analyze notes;
                select rowbell.publish('notes'), rowbell.declare_type('note.saved');
                select rowbell.set_type_source('note.saved', '{"from": "notes", "columns": [], "track": true}');
                select rowbell.set_subscription_state('tracked.notes', 'paused')`);
    await open('');
    await has('#trackers', 'note.saved');
    await has('#trackers', '0 of about 2 read');

    // The list has the tracker while it is paused, and otherwise on request.
    await open('subscriptions');
    await has('#subscriptions', 'tracked.notes');
    await psql(`select rowbell.set_subscription_state('tracked.notes', 'active')`);
    await page.locator('#subscriptions', { hasText: 'partner', hasNotText: 'tracked.notes' }).waitFor();
    await page.getByLabel('All builders and trackers').check();
    await has('#subscriptions', 'tracked.notes');
    await psql(`delete from rowbell.event_types where type = 'note.saved';
                select rowbell.unpublish('notes'), rowbell.prune_orphans(); drop table notes`);
});

test('the overview is honest: it shows each gateway with its browsers, and says when all are gone', async () => {
    const gateway = daemonStart('gateway', '--listen', '127.0.0.1:0');
    const [, address] = await logMatch(gateway, /gateway_started.* listen=(\S+)/);
    const stream = await fetch(`http://${address}/events?last_event_id=nonsense`);
    await open('');
    await has('#gateways [data-label="Browsers"]', '1');
    await has('#gateways [data-label="Resets"]', '1');
    await has('#gateways', 'serving');
    await stream.body.cancel();
    gateway.kill('SIGKILL');
    await has('#gateways', 'no gateway reports');
    await has('#problems', 'process: rowbell-gateway');
    await psql(`delete from rowbell.heartbeats where program = 'rowbell-gateway'`);
});

test('the overview is honest: a late subscription is not green, and no peak is below its headline', async () => {
    await psql(`select rowbell.declare_type('reminder.due'), rowbell.add_worker('reminder', '{reminder.due}');
                select rowbell.record('reminder.due', 'reminder/1');
                update rowbell.events set occurred_at = now() - interval '3 hours' where subject = 'reminder/1'`);
    await open('');
    await page.locator('#subscriptions tr', { hasText: 'reminder' }).locator('[data-state="late"]').waitFor(TIME);
    await has('#health', 'late');
    await page.getByRole('img', { name: 'Oldest due age over the last hour: peak 3 h' }).waitFor(TIME);
    await open('subscriptions/reminder');
    await page.locator('dd [data-state="late"]').waitFor(TIME);
    await psql(`select rowbell.remove_subscription('reminder')`);
});

test('an endpoint names its customer, and leads to the list of that customer', async () => {
    await psql(`select rowbell.add_webhook('theirs', 'https://a.example/', '{order.paid}', scope => 'quiet');
                select rowbell.set_subscription_customer('theirs', '<b>Acme</b>')`);
    await open('subscriptions/theirs');
    await page.getByRole('link', { name: '<b>Acme</b>' }).click();
    await has('#subscriptions', 'theirs');
    assert.equal(await page.locator('#subscriptions tbody tr').count(), 1);
    await psql(`select rowbell.remove_subscription('theirs')`);
});

test('of many endpoints the overview has totals and the worst few, and the rest is paged and searched', async (t) => {
    await psql(`insert into rowbell.subscriptions (name, kind, types, scope, customer, state, settings)
                select 'ep_' || to_char(i, 'FM000'), 'webhook', '{posts.*}', 'many' || i,
                       case i when 77 then '${MARKUP} 100%_' else 'Customer ' || i end,
                       case when i > 90 then 'disabled' else 'active' end,
                       '{"url": "${receiver.url}/", "allow_http": true}'
                  from generate_series(1, 120) i`);
    t.after(() => psql(`delete from rowbell.subscriptions where starts_with(name, 'ep_')`));
    const names = () => page.locator('#subscriptions td[data-label=Name] b').allInnerTexts();
    await open('subscriptions/ep_120');
    await button('Resume').click();
    await confirm('It is active.'); // an action also empties the console's cache
    const answer = page.waitForResponse((it) => it.request().postData()?.includes('"command":"status"'));
    await open('');
    assert.equal((await (await answer).json()).output.subscriptions.length, 10);
    await has('#health', '29 disabled');
    assert.equal((await names()).length, 10);

    const disabled = page.locator('#customer-notices .finding', { hasText: '"Customer 91"' });
    assert.doesNotMatch(await disabled.locator('h3').innerText(), /ep_119/);
    await disabled.getByRole('button', { name: 'Run remedy' }).click();
    assert.match(await confirm('ep_091 of Customer 91: test failed'), /0 subscriptions mended[^]*and 24 more/);
    await disabled.getByRole('link', { name: 'List these subscriptions' }).click();
    await has('h1', 'Subscriptions');
    await has('#subscriptions', 'ep_119');
    assert.equal((await names()).length, 29);

    await open('subscriptions?search=customer+');
    assert.equal((await names()).length, 50);
    await page.getByRole('link', { name: 'Next page' }).click();
    await page.getByRole('link', { name: 'First page' }).waitFor();
    assert.equal((await names())[0], 'ep_051');
    for (const [search, found] of [['TOMER 118', ['ep_118']], ['%25_', ['ep_077']], ['ep_0.1', []], ['--all', []]]) {
        await open(`subscriptions?search=${search}`);
        assert.deepEqual(await names(), found, search);
    }
    await open('subscriptions?search=onerror');
    assert.equal(await page.locator('td[data-label=Customer]').innerText(), `${MARKUP} 100%_`);

    const seq = (await psql(`
        with event as (
            insert into rowbell.events (occurred_at, xact, type_id, subject, data, fanned_out_at, fanout)
            select now(), pg_current_xact_id(), id, 'for/all', '{}', now(),
                   array(select id from rowbell.subscriptions where starts_with(name, 'ep_'))
              from rowbell.event_types where type = 'order.paid' returning seq)
        insert into rowbell.jobs_waiting (subscription_id, event_seq, state)
        select id, seq, 'held' from event, rowbell.subscriptions where name = 'ep_119' returning event_seq`)).trim();
    await open(`events/${seq}`);
    assert.equal(await page.locator('#fanout tbody tr').count(), 20);
    await has('#fanout + small', 'and 100 more');
    await has('#fanout', 'Customer 119');
    await page.getByLabel('Subscription', { exact: true }).fill('ep_100');
    await page.keyboard.press('Enter');
    await has('#fanout', 'Customer 100');
    await open(`events/${seq}`);
    await page.getByRole('link', { name: 'All undelivered jobs' }).click();
    await has('#jobs', 'Customer 119');
    await psql(`delete from rowbell.jobs_waiting where event_seq = ${seq}`);
});

test('a subscription has charts of its own', async () => {
    await psql(`update rowbell.subscriptions set created_at = now() - interval '1 day' where name in ('copier', 'mailer');
                insert into rowbell.history values (now() - interval '3 hours', 0, 0, 0, 0, 0, 1, 1, 0, true);
                insert into rowbell.subscription_history
                select 60, id, date_bin('1 hour', now() - interval '3 hours', 'epoch'), 7000, 40, 2, 250
                  from rowbell.subscriptions where name = 'copier'`);
    await open('subscriptions/copier');
    await page.getByRole('link', { name: '6 hours' }).click();
    await page.getByRole('img', { name: 'Outcomes per minute over the last 6 hours: peak 42' }).waitFor();
    await open('subscriptions/mailer?range=6h');
    await page.getByRole('img', { name: 'Outcomes per minute over the last 6 hours: peak 0' }).waitFor();
});

test('tables and types are listed and searched, and a joined index is shown as it was declared', async () => {
    await psql(`create table studios (id int primary key, name text);
                create table films (id int primary key, title text, studio_id int references studios);
                create index on films (studio_id);
                select rowbell.publish('studios'), rowbell.publish_table('films', '{"include": ["title"]}');
                select rowbell.add_index('catalog', '{films.*}', null, '{"target": "postgres", "join": ["studios.name"]}')`);
    await open('types?search=+FILMS.up');
    assert.deepEqual(await page.locator('#types b').allInnerTexts(), ['films.update']);
    await page.getByRole('link', { name: 'films', exact: true }).click();
    await has('#tables', 'include title');
    assert.deepEqual(await page.locator('#tables b').allInnerTexts(), ['public.films']);
    await open('subscriptions/mailer');
    await page.getByRole('link', { name: 'Its event types' }).click();
    await has('#types', 'order.paid');
    assert.doesNotMatch(await page.locator('#types').innerText(), /films/);
    await open('subscriptions/catalog');
    await page.locator('#defaults summary').click();
    const settings = await page.locator('section', { hasText: 'Settings' }).innerText();
    assert.match(settings, /Joined columns\s+studios\.name[^]*Language\s+simple/);
    assert.doesNotMatch(settings, /theirs|unindexed|retry/i);
});

test('a dialog warns before it changes what a file manages, and a schedule links to its last run', async () => {
    await psql(`insert into rowbell.managed (file, subscription_id) select 'store', id from rowbell.subscriptions where name = 'shop';
                update rowbell.timers set file = 'store' where key = 'kept'`);
    for (const [path, label] of [['subscriptions/shop', 'Change'], ['timers?key=kept', 'Remove']]) {
        await open(path);
        await has('#view', 'store');
        await button(label).last().click();
        await has('dialog[open] .notice', "rowbell.yaml (name: 'store') manages this.");
        await closeDialog();
    }
    await button('Run now').last().click();
    await confirm('is recorded');
    await page.locator('[data-label="Last run"] a').click();
    await has('#view dl', 'alarm');
});

test('axe finds no violation, and nothing is wider than a phone', async () => {
    const paths = ['', 'events', 'events/1', 'jobs', 'attempts?limit=10', 'failures', 'timers', 'tables', 'types', 'subscriptions/shop'];
    async function check(what) {
        const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ['violations'], preload: false }));
        assert.deepEqual(violations.map(({ id, nodes: [node] }) => `${id}: ${node.html} ${node.failureSummary}`), [], what);
        const wide = await page.locator('html, section').evaluateAll((all) => all.filter((it) => it.scrollWidth > it.clientWidth).length);
        assert.equal(wide, 0, what);
    }
    await page.evaluate(axe.source);
    await page.locator('#live').click(); // nothing may be redrawn while axe reads the page
    for (const [colorScheme, width] of [['dark', 375], ['light', 1400]]) {
        await page.emulateMedia({ colorScheme });
        await page.setViewportSize({ width, height: 900 });
        for (const path of [...paths, 'subscriptions']) {
            await open(path);
            await check(`${colorScheme} #/${path}`);
        }
        await button('Add webhook').click();
        await check(`${colorScheme} form`);
        await closeDialog();
    }
    await page.locator('#live').click();
});

test('on a phone, rows are compact and the filters are folded away', async () => {
    await page.setViewportSize({ width: 375, height: 900 });
    await open('attempts');
    const { height, y } = await page.locator('#attempts').boundingBox();
    const each = height / await page.locator('#attempts tbody tr').count();
    assert.ok(each < 80 && y < 350, `rows of ${each} px, from ${y} px`);
    await button('Filters').click();
    assert.ok(await page.getByLabel('Subject', { exact: true }).isVisible());
    await page.setViewportSize({ width: 1400, height: 900 });
});

test('a read-only console offers no actions', async () => {
    const [, address, fragment] = await logMatch(rowbell('console', '--listen', '127.0.0.1:0', '--read-only'), /(http:\S+\/)(#\S+)\n/);
    const other = await browser.newPage();
    await other.goto(address + fragment);
    for (const [path, table] of [['subscriptions/shop', '#log'], ['jobs', '#jobs']]) {
        await other.goto(`${address}#/${path}`);
        await other.locator(table).waitFor();
        assert.equal(await other.locator('#tools button, #view button, #view input').count(), 0);
    }
    await other.close();
});

test('what has the focus keeps it when the view is drawn again', async () => {
    await open('subscriptions');
    await has('#subscriptions', 'partner');
    await page.locator('#subscriptions a', { hasText: 'partner' }).focus();
    await psql(`update rowbell.subscriptions set types = '{posts.*,order.paid}' where name = 'partner'`);
    await has('#subscriptions', 'order.paid');
    assert.equal(await page.evaluate(() => document.activeElement.getAttribute('href')), '#/subscriptions/partner');
});

test('an unknown address is said to be so, and the page goes on', async () => {
    for (const hash of ['#/events/%', '#/constructor', '#/__proto__/x', '#token=']) {
        await open('attempts');
        await has('#attempts', 'delivered');
        await page.goto(url + hash);
        await has('h1', 'No such page');
    }
});

test('what is new appears without a hand', async () => {
    await open('events');
    await has('#events', 'order/42');
    await psql(`insert into posts values ('came-later')`);
    await has('#events', 'posts/came-later');
});

test('an event that is not there is said, and the page goes on', async () => {
    await page.goto(`${url}#/events/999999`);
    await has('#problem', 'there is no event 999999');
    await open('');
    await has('#subscriptions', 'partner');
    assert.equal(await page.locator('#problem').isVisible(), false);
});

test('the page logs no error', () => assert.deepEqual(problems, []));

test('without the token the page asks for it, and shows nothing', async () => {
    const other = await (await browser.newContext()).newPage();
    await other.goto(url);
    await other.locator('#login').waitFor(TIME);
    await other.locator('#login-token').fill('not the token');
    await other.keyboard.press('Enter');
    await other.waitForFunction(() => document.querySelector('#problem').innerText.includes('The token is missing or wrong'), null, TIME);
    assert.equal(await other.locator('#view').innerText(), '');
    await other.locator('#login-token').fill(token);
    await other.keyboard.press('Enter');
    await other.locator('#subscriptions').waitFor(TIME);
    await other.reload();
    await other.locator('#subscriptions').waitFor(TIME);
});

test('the printed address also serves in a tab that is open, and a token that no header can carry does no harm', async () => {
    const other = await (await browser.newContext()).newPage();
    await other.goto(url);
    await other.locator('#login-token').fill('tok\u2713en');
    await other.keyboard.press('Enter');
    await other.waitForFunction(() => document.querySelector('#problem').innerText.includes('The token is missing or wrong'), null, TIME);
    await other.locator('#login').waitFor(TIME);
    await other.goto(`${url}#token=${token}`);
    await other.locator('#subscriptions').waitFor(TIME);
    assert.equal(await other.locator('#login').isVisible(), false);
    assert.equal(new URL(other.url()).hash, '#/');
});

test('a body with values and its answer are shown, or the page says why not', async () => {
    await psql(`create table salaries (id int primary key, amount int);
        select rowbell.publish_table('salaries', '{"include": ["amount"]}');
        select rowbell.add_worker('payroll', '{salaries.*}', null, '{"include": ["amount"], "keep_answers": true}');
        select rowbell.add_worker('audit', '{salaries.*}'); insert into salaries values (1, 4711)`);
    await psqlWait(`select jobs_open = 1 from rowbell.subscription_health where name = 'payroll'`);
    const id = (await psql(`select id from rowbell.worker_fetch('payroll'),
        rowbell.worker_fail(token, '4711 is too much', final => true)`)).trim();
    await open(`events/${id}`);
    await page.locator('#fanout tr', { hasText: 'payroll' }).getByRole('link', { name: 'Show body' }).click();
    await page.locator('.body pre', { hasText: '"amount": 4711' }).waitFor(TIME);
    await page.getByText('4711 is too much').waitFor(TIME);
    await psql(`select rowbell.unpublish('salaries'); drop table salaries`);
    await page.reload();
    await page.getByText('Not shown: the answer may quote row values').waitFor(TIME);
    await page.getByText('the values of amount are not available now').waitFor(TIME);
    await psql(`select rowbell.remove_subscription(name) from unnest('{payroll,audit}'::text[]) name`);
});

test('when the console ends, the page says so', async () => {
    await open('');
    await has('#subscriptions', 'partner');
    console.kill('SIGTERM');
    assert.equal(await console.ended, 0);
    await has('#problem', 'The console does not answer.');
    assert.match(await page.locator('#subscriptions').innerText(), /partner/, 'what was shown stays');
});
