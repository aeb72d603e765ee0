// The example in examples/vite, served by Vite to Chromium: the hook with real React, and refusals by real gateways.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { cpSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, before, test } from 'node:test';
import { createServer } from 'vite';
import { chromiumStart } from '../../support/chromium.mjs';
import { daemonStart, databaseMake, everythingStop, listenPort, psql } from '../../support/harness.mjs';
import { freePort } from './proxy.mjs';

const root = new URL('../../../', import.meta.url).pathname;
const directory = mkdtempSync(`${tmpdir()}/rowbell-vite-`);
const problems = [];
let browser, relay, vite, page, origin;

const gatewayStart = async (...flags) =>
    `http://127.0.0.1:${await listenPort(daemonStart('gateway', '--listen', '127.0.0.1:0', ...flags))}`;
const shows = (role, hasText) => page.getByRole(role).filter({ hasText }).waitFor();
const openSources = () => page.evaluate(() => sources.filter((source) => source.readyState !== 2).length);
async function connectTo(url) {
    await page.getByLabel('Stream URL').fill(url);
    await page.getByRole('button').click();
}

before(async () => {
    await databaseMake();
    relay = daemonStart('relay');
    daemonStart('dispatcher');
    process.env.GATEWAY_URL = await gatewayStart();

    cpSync(`${root}examples/vite`, directory, { recursive: true, filter: (path) => !path.endsWith('/node_modules') });
    mkdirSync(`${directory}/node_modules`);
    symlinkSync(`${root}client`, `${directory}/node_modules/rowbell`);
    for (const name of ['react', 'react-dom']) symlinkSync(`${root}tests/node_modules/${name}`, `${directory}/node_modules/${name}`);
    vite = await createServer({
        root: directory,
        logLevel: 'error',
        server: { host: '127.0.0.1', port: await freePort(), watch: null },
        // A dependency that Vite discovers late would reload the page.
        optimizeDeps: { noDiscovery: true, include: ['react', 'react/jsx-dev-runtime', 'react-dom/client'] },
    });
    await vite.listen();
    origin = new URL(vite.resolvedUrls.local[0]).origin;

    browser = await chromiumStart();
    page = await browser.newPage();
    page.on('pageerror', (error) => problems.push(String(error)));
    await page.addInitScript(() => {
        window.sources = [];
        window.EventSource = class extends EventSource {
            constructor(...parameters) {
                super(...parameters);
                sources.push(this);
                this.addEventListener('ping', () => (window.hasPosition = true));
            }
        };
    });
    await page.goto(origin);
    await page.waitForFunction(() => window.hasPosition);
});

after(async () => {
    await browser?.close();
    await vite?.close();
    await everythingStop();
    rmSync(directory, { recursive: true });
});

test('useRowbell keeps one connection across renders, and calls the latest callbacks', { timeout: 300_000 }, async () => {
    await shows('status', 'open');
    const created = await page.evaluate(() => sources.length);
    await page.getByLabel('Key prefix').fill('wanted');
    await psql(`insert into posts values ('other', ''), ('wanted-1', '')`);
    await shows('log', 'create posts/wanted-1');
    assert.doesNotMatch(await page.getByRole('log').textContent(), /other/);
    assert.equal(await page.evaluate(() => sources.length), created);
    assert.equal(await openSources(), 1);
    assert.deepEqual(problems, []);
});

test('useRowbell reports 401, 403 and CORS, and follows a changed URL', { timeout: 300_000 }, async () => {
    const trusting = (peer) => gatewayStart('--auth', 'header', '--trusted-peer', peer, '--cors-origin', origin);
    for (const [gateway, message] of [
        [await trusting('127.0.0.1/32'), '401'],
        [await trusting('192.0.2.1/32'), '403'],
        [process.env.GATEWAY_URL, '--cors-origin'],
    ]) {
        await connectTo(`${gateway}/events`);
        await shows('alert', message);
        await shows('status', 'unauthorized');
    }
    await connectTo('/events');
    await shows('status', 'open');
    assert.equal(await page.getByRole('alert').count(), 0);
    await connectTo('');
    await shows('status', 'connecting');
    assert.equal(await openSources(), 0);
    assert.deepEqual(problems, []);
});

test('useRowbell sends cookies to another port, and reports a stream that is behind', { timeout: 300_000 }, async () => {
    const secret = 'x'.repeat(32);
    const claims = [{ alg: 'HS256' }, { scopes: ['acme'], exp: Math.floor(Date.now() / 1000) + 3600 }];
    const signed = claims.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    const value = `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
    await page.context().addCookies([{ name: 'rowbell_token', value, url: origin, httpOnly: true, sameSite: 'Lax' }]);
    const url = `${await gatewayStart('--auth', 'jwt', '--jwt-secret', secret, '--cors-origin', origin)}/events`;
    await connectTo(url);
    await shows('status', 'open');

    const withoutCookies = async ([module, stream]) => (await import(module)).connect(stream, { onError: (error) => (window.refusal = error.message) });
    await page.evaluate(withoutCookies, [`/@fs${root}client/rowbell.js`, url]);
    await page.waitForFunction(() => window.refusal?.includes('withCredentials'));

    relay.kill('SIGTERM');
    await relay.ended;
    await psql(`insert into posts values ('late', ''); update rowbell.events set occurred_at = now() - interval '1 hour'`);
    await shows('alert', 's behind');
    await shows('status', 'open');
    relay = daemonStart('relay');
    await page.getByRole('alert').waitFor({ state: 'detached' });
    assert.deepEqual(problems, []);
});

test('useRow follows the rows of ten components over one connection', { timeout: 300_000 }, async () => {
    writeFileSync(`${directory}/rows.html`, '<main></main><script type="module" src="/rows.js"></script>');
    writeFileSync(
        `${directory}/rows.js`,
        `import { createElement, StrictMode } from 'react';
         import { createRoot } from 'react-dom/client';
         import { useRow } from 'rowbell/react';
         import { connectRows } from 'rowbell/rows';
         const rows = connectRows('/events');
         const root = createRoot(document.querySelector('main'));
         const Row = ({ id }) => useRow(rows, 'posts/' + id, (reason) => calls.push(id + ' ' + reason));
         window.calls = [];
         window.show = (ids) => root.render(createElement(StrictMode, {}, [...ids].map((id) => createElement(Row, { id, key: id }))));
         show('012345678');`,
    );
    await page.goto(`${origin}/rows.html`);
    await page.waitForFunction(() => window.calls?.length === 9);
    await page.evaluate(() => show('0123456789'));
    await page.waitForFunction(() => calls.length === 10);
    await psql(`insert into posts values ('90', ''), ('9', '')`);
    await page.waitForFunction(() => calls.length > 10);
    assert.deepEqual(await page.evaluate(() => calls.slice(9)), ['9 subject_added', '9 changed']);
    assert.equal(await openSources(), 1);
    await page.evaluate(() => show(''));
    await page.waitForFunction(() => sources.every((source) => source.readyState === 2));
    assert.deepEqual(problems, []);
});
