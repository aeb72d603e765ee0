// The blog of dev/up: two tenants, edits that arrive in other tabs, a gateway that is killed and pages that converge.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { after, before, test } from 'node:test';
import { chromiumStart } from '../../support/chromium.mjs';
import { daemonStart, databaseMake, everythingStop, listenPort, logMatch, programStart, psql, psqlWait } from '../../support/harness.mjs';
import { freePort } from './proxy.mjs';

const SCHEMA = readFileSync(new URL('../../../examples/blog/schema.sql', import.meta.url), 'utf8');

let browser;
let origin; // of the blog
let hasty; // of the same blog with tickets that end after 3 s, used only by the test of renewal
let gateways, relay;
let consoleUrl, consoleToken;

before(async () => {
    await databaseMake();
    await psql(`alter table posts add tenant text, add updated_at timestamptz; delete from posts;
                insert into posts values ('p1', 'A first post', 'acme'), ('p3', 'A third post', 'globex');
                ${SCHEMA}`);
    relay = daemonStart('relay');
    daemonStart('dispatcher', '--allow-egress', '127.0.0.1');
    [origin, hasty] = await Promise.all([1, 2].map(async () => `http://127.0.0.1:${await freePort()}`));
    const secret = randomBytes(32).toString('hex');
    const flags = ['--listen', '127.0.0.1:0', '--cors-origin', origin, '--cors-origin', hasty, '--auth', 'jwt', '--jwt-secret', secret, '--jwt-leeway', '1s'];
    gateways = [1, 2].map(() => daemonStart('gateway', ...flags));
    const ports = await Promise.all(gateways.map(listenPort));
    const urls = ports.map((port) => `http://127.0.0.1:${port}`).join(' ');
    const blog = new URL('../../../examples/blog/blog.py', import.meta.url).pathname;
    const partnerSecret = `whsec_${randomBytes(32).toString('base64')}`;
    const file = new URL('../../../examples/blog/rowbell.yaml', import.meta.url).pathname;
    const applying = programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, ['apply', '--file', file], { BLOG_URL: origin, BLOG_PARTNER_SECRET: partnerSecret });
    assert.equal(await applying.ended, 0, applying.log);
    const rowbellConsole = programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, ['console', '--listen', '127.0.0.1:0']);
    [, consoleUrl, consoleToken] = await logMatch(rowbellConsole, /(http:\S+\/)(#token=\w+)\n/);
    const environment = { BLOG_CONSOLE: consoleUrl, BLOG_GATEWAYS: urls, BLOG_PARTNER_SECRET: partnerSecret, BLOG_TICKET_SECRET: secret };
    await listenPort(programStart(blog, [new URL(origin).port], environment));
    await listenPort(programStart(blog, [new URL(hasty).port], { ...environment, BLOG_TICKET_SECONDS: 3 }));
    // Otherwise a page could hear the changes above.
    await psqlWait(`select not exists (select from rowbell.events where fanned_out_at is null) and not exists (
                      select from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id where s.kind = 'sse')`);
    browser = await chromiumStart();
});

after(async () => {
    await browser?.close();
    await everythingStop();
});

// Returns when the page has its posts and, unless `isLive` is false, its streams.
async function open(context, url, isLive = true) {
    const page = await context.newPage();
    page.problems = [];
    page.on('pageerror', (error) => page.problems.push(String(error)));
    await page.goto(url);
    await page.waitForFunction(() => [...document.querySelectorAll('section')].every((blog) => blog.querySelector('.posts li')));
    if (isLive) await page.waitForFunction(() => !document.querySelector('.state:not([data-state="open"])'));
    // The page lists only the newest that it heard. Before it was ready, a first try that failed counts as a reset.
    await page.evaluate(() => {
        window.heard = [];
        const heard = new MutationObserver((all) => {
            for (const { target, addedNodes } of all) {
                const { tenant } = target.closest('[data-tenant]').dataset;
                window.heard.push(...[...addedNodes].map((node) => ({ tenant, text: node.textContent })));
            }
        });
        for (const list of document.querySelectorAll('.heard')) heard.observe(list, { childList: true });
    });
    return page;
}
const resets = (page) => page.evaluate(() => window.heard.filter(({ text }) => text.startsWith('reset:')));

const titles = (page, tenant) =>
    page.evaluate((wanted) => [...document.querySelectorAll(`[data-tenant="${wanted}"] .edit input`)].map((input) => input.value), tenant);
const heard = (page, tenant) =>
    page.evaluate((wanted) => window.heard.filter((it) => it.tenant === wanted).map(({ text }) => text), tenant);
const shows = (page, tenant, title) =>
    page.waitForFunction(
        ([wanted, text]) => [...document.querySelectorAll(`[data-tenant="${wanted}"] .edit input`)].some((input) => input.value === text),
        [tenant, title],
        { timeout: 60_000 },
    );

test('empty lists say what will appear, and the link to the console signs in', async () => {
    const context = await browser.newContext();
    const page = await open(context, `${origin}/${consoleToken}`);
    const hints = await page.locator('ul:empty, ol:empty').evaluateAll((all) => all.map((it) => getComputedStyle(it, '::before').content));
    assert.ok(hints.length >= 3 && hints.every((hint) => hint.includes('appear')), hints.join());
    const second = await open(context, `${origin}/?tenant=acme`);
    await second.locator('#console[href*=token]').click();
    await second.locator('#subscriptions').waitFor();
    assert.ok(second.url().startsWith(consoleUrl));
    await context.close();
});

test('an edit in one tab is in the other; each tenant reads its own posts', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    const both = await open(context, origin);
    const acme = await open(context, `${origin}/?tenant=acme`);
    assert.deepEqual([await titles(both, 'acme'), await titles(both, 'globex')], [['A first post'], ['A third post']]);
    assert.equal(await acme.evaluate(() => document.querySelectorAll('section').length), 1);

    const title = acme.locator('[data-key="p1"] .edit input');
    await title.fill('Edited <b>here</b>');
    await title.press('Enter');
    await shows(both, 'acme', 'Edited <b>here</b>');
    assert.deepEqual(await titles(both, 'globex'), ['A third post']);
    await psql(`update posts set title = 'A fourth post' where id = 'p3'`);
    await shows(both, 'globex', 'A fourth post');
    assert.deepEqual([await heard(both, 'acme'), await heard(both, 'globex')], [['update posts/p1'], ['update posts/p3']]); // G7

    await acme.locator('.add input').fill('A new one');
    await acme.locator('.add button').click();
    await shows(both, 'acme', 'A new one');
    await psql(`delete from posts where title = 'A new one'`);
    for (const page of [both, acme]) {
        await page.waitForFunction(() => document.querySelectorAll('[data-tenant="acme"] .posts li').length === 1);
        assert.deepEqual(page.problems, []);
    }
    await context.close();
});

test('the partner gets its webhook after an outage, and the search finds the post for its tenant only', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    context.setDefaultTimeout(60_000);
    const page = await open(context, origin);
    await Promise.all([page.waitForResponse('**/partner/down'), page.locator('#down').click()]);
    await psql(`insert into posts values ('p9', 'About zebras', 'acme')`);
    await page.locator('#inbox [data-status="503"]').first().waitFor();
    await page.locator('#down').click();
    await page.locator('#inbox [data-status="200"]', { hasText: 'posts/p9' }).first().waitFor();
    const headers = { 'webhook-id': '1', 'webhook-timestamp': Math.floor(Date.now() / 1000), 'webhook-signature': 'v1,AAAA' };
    assert.equal((await fetch(`${origin}/partner/hook`, { method: 'POST', headers, body: '{}' })).status, 401);

    while ((await psql(`select key from rowbell.search_documents('zebra', all_scopes => true)`)) === '');
    for (const [tenant, found] of [['acme', 'About zebras'], ['globex', 'No post has these words.']]) {
        await page.locator(`[data-tenant="${tenant}"] .search`).fill('zebra');
        await page.locator(`[data-tenant="${tenant}"] .found`).getByText(found).waitFor();
        assert.deepEqual(await page.locator(`[data-tenant="${tenant}"] .found li`).allInnerTexts(), [found]);
    }
    await psql(`delete from posts where id = 'p9'`);
    await page.locator('[data-tenant="acme"] .found').getByText('No post has these words.').waitFor();
    assert.deepEqual(page.problems, []);
    await context.close();
});

test("a comment is an update of its post, and the partner's inbox shows what changed as text", { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    context.setDefaultTimeout(60_000);
    const page = await open(context, origin);
    const inboxShows = (text) => page.locator('#inbox').getByText(text, { exact: true }).waitFor();
    await psql(`insert into posts values ('p8', 'Draft', 'acme')`);
    await inboxShows('title: "Draft"');
    await psql(`update posts set title = '<i>Final</i>' where id = 'p8'`);
    await inboxShows('title: "Draft" → "<i>Final</i>"');
    const post = page.locator('[data-key="p8"]');
    await shows(page, 'acme', '<i>Final</i>');
    await post.getByLabel('A new comment').fill('<b>Nice</b>');
    await post.getByLabel('A new comment').press('Enter');
    await inboxShows('comments: [] → [{"body":"<b>Nice</b>"}]');
    await post.getByText('<b>Nice</b>').waitFor();
    assert.deepEqual(page.problems, []);
    await context.close();
});

test('each tab names the gateway in use, and warns while the stream is behind', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    let stream; // the leader reconnects for the second tab
    context.on('request', (request) => new URL(request.url()).pathname === '/events' && (stream = new URL(request.url())));
    const tabs = [await open(context, `${origin}/?tenant=acme`), await open(context, `${origin}/?tenant=acme`)];
    await psql(`update posts set title = 'Seen by both' where id = 'p1'`);
    for (const tab of tabs) await shows(tab, 'acme', 'Seen by both');
    const number = (await Promise.all(gateways.map(listenPort))).indexOf(Number(stream.port)) + 1;
    for (const tab of tabs) await tab.getByText(`gateway-${number} at ${stream.host}. Stop it with dev/up --stop gateway-${number}`).waitFor();

    const badge = (tab) => tab.locator('.state').evaluate((it) => [it.textContent, getComputedStyle(it, '::before').backgroundColor]);
    const [word, green] = await badge(tabs[0]);
    assert.equal(word, 'connected');
    relay.kill('SIGTERM');
    await relay.ended;
    await psql(`update posts set title = 'Late' where id = 'p1'; update rowbell.events set occurred_at = now() - interval '1 hour'`);
    for (const tab of tabs) await tab.getByText('This list may be out of date').waitFor();
    for (const tab of tabs) {
        const [text, color] = await badge(tab);
        assert.deepEqual([text, color === green], ['delayed', false]);
    }
    relay = daemonStart('relay');
    for (const tab of tabs) {
        await shows(tab, 'acme', 'Late');
        await tab.locator('.not-live').waitFor({ state: 'hidden' });
        assert.deepEqual(await badge(tab), ['connected', green]);
    }
    await context.close();
});

test('without gateways the blog loads, saves, says that it is not live, and fits 320 px', { timeout: 300_000 }, async () => {
    const context = await browser.newContext({ viewport: { width: 320, height: 640 } });
    await context.route('**/events?*', (route) => route.abort());
    const page = await open(context, `${origin}/?tenant=acme`, false);
    const earlier = await titles(page, 'acme'), added = ['One', 'Two', 'Three', 'Four'];
    for (const title of added) {
        await page.locator('.add input').fill(title);
        await page.locator('.add input').press('Enter');
        await shows(page, 'acme', title);
    }
    assert.deepEqual(await titles(page, 'acme'), [...earlier, ...added]);
    await page.locator('.not-live').waitFor();

    await psql(`update posts set title = 'Meanwhile' where title = 'Four'`);
    await context.unroute('**/events?*');
    await shows(page, 'acme', 'Meanwhile');
    await page.locator('.not-live').waitFor({ state: 'hidden' });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 320);
    await context.close();
});

test('what a user types is neither saved nor lost by a refresh, a failed save or a delete', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    await psql(`insert into posts values ('typed', 'Stored', 'acme')`);
    const page = await open(context, `${origin}/?tenant=acme`);
    const post = page.locator('[data-key="typed"]'), title = post.getByLabel('Title'), writes = [];
    page.on('request', (request) => request.method() === 'GET' || writes.push(request.method()));
    await title.fill('Half a');
    await psql(`update posts set title = 'Another' where id = 'p1'; insert into posts values ('typed2', 'Later', 'acme')`);
    for (const shown of ['Another', 'Later']) await shows(page, 'acme', shown);
    await page.keyboard.type(' title');
    await title.blur();
    assert.deepEqual([await title.inputValue(), writes], ['Half a title', []]);

    await page.route('**/api/**', (route) => (route.request().method() === 'GET' ? route.fallback() : route.abort()));
    for (const form of [page.locator('.add'), post.locator('.comment'), post.locator('.edit')]) {
        await form.locator('input').fill('Kept');
        await form.locator('input').press('Enter');
        await form.getByText('Perhaps not saved. The blog does not answer.').waitFor();
        assert.equal(await form.locator('input').inputValue(), 'Kept');
    }
    await post.getByRole('button', { name: 'Delete' }).click();
    await post.getByText('Perhaps not deleted.').waitFor();
    await page.unroute('**/api/**');
    await title.fill('');
    await title.press('Enter');
    await post.getByText('Not saved. Write 1 to 200 characters.').waitFor();

    await title.fill('Mine');
    await psql(`delete from posts where id = 'typed'`);
    await post.locator('.deleted').waitFor();
    assert.equal(await title.inputValue(), 'Mine');
    await post.getByRole('button', { name: 'Delete' }).click();
    await post.waitFor({ state: 'detached' });
    assert.deepEqual(page.problems, []);
    await context.close();
});

test('a write whose answer is lost is saved once, and the page finds that out', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    await psql(`insert into posts values ('lost', 'Stored', 'acme')`);
    const page = await open(context, `${origin}/?tenant=acme`), post = page.locator('[data-key="lost"]');
    let isListed;
    await page.route('**/api/acme/{posts,comments}{,/*}', async (route) => {
        if (route.request().method() === 'GET') return isListed ? route.fallback() : route.abort();
        await route.fetch();
        await route.abort();
    });
    for (const [form, text, left] of [[post.locator('.comment'), 'One comment', ''], [page.locator('.add'), 'One post', ''], [post.locator('.edit'), 'One title', 'One title']]) {
        isListed = false;
        await form.locator('input').fill(text);
        for (let tries = 0; tries < 2; tries++) {
            await Promise.all([page.waitForEvent('requestfailed', (request) => request.method() !== 'GET'), form.locator('input').press('Enter')]);
            await form.getByText('Perhaps not saved.').waitFor();
        }
        isListed = true;
        await form.getByText('Perhaps not saved.').waitFor({ state: 'detached', timeout: 60_000 });
        assert.equal(await form.locator('input').inputValue(), left);
        assert.equal(await psql(`select count(*) from (select title from posts union all select body from comments) t where title = '${text}'`).then(Number), 1);
    }

    // The same words may be said twice on purpose.
    await page.unrouteAll();
    await post.getByLabel('A new comment').fill('One comment');
    await post.getByLabel('A new comment').press('Enter');
    await post.locator('.comments p').nth(1).waitFor();
    await context.close();
});

test('search results say that the index is behind, and follow it when it catches up', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    context.setDefaultTimeout(60_000);
    const page = await open(context, `${origin}/?tenant=acme`);
    const rowbell = async (...line) => assert.equal(await programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, line).ended, 0);
    await rowbell('subscription', 'pause', 'search');
    await psql(`insert into posts values ('late', 'About giraffes', 'acme')`);
    await shows(page, 'acme', 'About giraffes');
    await page.locator('.search').fill('giraffe');
    await page.getByText('The index is catching up.').waitFor();
    assert.deepEqual(await page.locator('.found li').allInnerTexts(), ['No post found so far.']);
    await rowbell('subscription', 'resume', 'search');
    await page.locator('.found').getByText('About giraffes').waitFor();
    await page.locator('.indexing').waitFor({ state: 'hidden' });
    await context.close();
});

test('the samples come with the first start, and a deleted one stays deleted', async () => {
    const ids = await psql(`begin; create schema restarted; set local search_path = restarted;
        ${SCHEMA} delete from posts where id = 'p2'; ${SCHEMA} select string_agg(id, ' ' order by id) from posts; rollback`);
    assert.equal(ids.trim(), 'p1 p3');
});

test('a gateway is killed while rows change: the pages converge by the other one', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    const page = await open(context, origin);
    gateways[0].kill('SIGKILL');
    await gateways[0].ended;
    await psql(`update posts set title = 'While it was gone ' || tenant`);
    for (const tenant of ['acme', 'globex']) await shows(page, tenant, `While it was gone ${tenant}`);
    await page.waitForFunction(() => [...document.querySelectorAll('.state')].every((state) => state.dataset.state === 'open'));
    assert.deepEqual(await resets(page), []);
    assert.deepEqual(page.problems, []);
    await context.close();
});

test('a ticket that ends is renewed, and nothing is lost', { timeout: 300_000 }, async () => {
    const context = await browser.newContext();
    const page = await open(context, `${hasty}/?tenant=acme`);
    const tickets = new Set();
    page.on('request', (request) => {
        const url = new URL(request.url());
        if (url.pathname === '/events') tickets.add(url.searchParams.get('ticket'));
    });
    for (let i = 0; tickets.size < 3; i++) {
        await psql(`update posts set title = 'Title ${i}' where id = 'p1'`);
        await shows(page, 'acme', `Title ${i}`);
    }
    assert.deepEqual(await resets(page), []);
    await context.close();
});

test('what is no title, tenant or row is refused', async () => {
    const ask = async (path, method = 'GET', body) => (await fetch(`${origin}${path}`, { method, body })).status;
    assert.equal(await ask('/api/other/posts'), 404);
    assert.equal(await ask('/api/acme/posts/p3'), 404);
    assert.equal(await ask('/api/acme/posts/p3', 'PUT', '{"title":"x"}'), 404);
    assert.equal(await ask('/api/acme/posts', 'POST', '{"title":""}'), 400);
    assert.equal(await ask('/api/acme/posts', 'POST', '[]'), 400);
    assert.equal(await ask('/api/acme/posts/p1', 'POST', '{"title":"x"}'), 405);
    assert.equal(await ask(`/api/acme/posts/${encodeURIComponent(`'; delete from posts; --`)}`), 404);
    assert.equal(await ask('/api/acme/comments/p3', 'POST', '{"body":"x"}'), 404);
    assert.equal(await ask('/api/acme/comments/p1', 'POST', '{"body":""}'), 400);
    assert.equal((await fetch(`${origin}/api/acme/posts`, { method: 'POST', body: '{"title":"x"}', headers: { 'idempotency-key': 'x' } })).status, 400);
    assert.equal(await ask('/../blog.py'), 404);
});
