// A plain EventSource: the npm package eventsource, whose versions differ in when they keep an id.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import http from 'node:http';
import { after, before, test } from 'node:test';
import { daemonStart, databaseMake, everythingStop, listenPort, psql, psqlWait } from '../support/harness.mjs';
import { LONG } from '../support/long.mjs';
import { until } from '../system/reconcile/clock.mjs';

before(async () => {
    await databaseMake();
    daemonStart('relay');
    daemonStart('dispatcher');
});
after(everythingStop);

const PACKAGES = ['eventsource-2', 'eventsource-3', 'eventsource-4', 'eventsource'];
const gatewayOn = (port) => daemonStart('gateway', '--listen', `127.0.0.1:${port}`, '--retry', '100ms', '--drain', '0s');

test('a client that loses its gateway before the first change misses nothing', { timeout: 240_000 }, async (t) => {
    for (const name of PACKAGES) {
        const module = await import(name);
        const first = gatewayOn(0);
        const port = await listenPort(first);
        const source = new (module.EventSource ?? module.default)(`http://127.0.0.1:${port}/events`);
        t.after(() => source.close());
        const seen = [];
        for (const type of ['ping', 'change', 'reset']) source.addEventListener(type, (event) => seen.push(JSON.parse(event.data).key ?? type));
        await until(`${name}: the first position`, 60_000, () => seen.length > 0);
        first.kill('SIGKILL');
        await once(first, 'close');
        await psql(`insert into posts values ('${name}')`);
        await psqlWait(`select true from rowbell.stream_log where key = '${name}'`);
        gatewayOn(port);
        await until(`${name}: the missed change`, 60_000, () => seen.length > 1);
        assert.deepEqual(seen, ['ping', name]);
        source.close();
    }
});

// Returns the URL of a stream whose callout answers with what `grant` returns.
async function authenticatedStream(t, grant, ...flags) {
    const server = http.createServer((_, response) => response.setHeader('content-type', 'application/json').end(JSON.stringify(grant())));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close().closeAllConnections());
    await psql(`create table if not exists notes (id text primary key, tenant text); select rowbell.publish('notes', scope => 'tenant')`);
    const gateway = daemonStart('gateway', '--listen', '127.0.0.1:0', '--retry', '100ms', '--drain', '0s', '--auth', 'callout',
        '--callout-url', `http://127.0.0.1:${server.address().port}/`, ...flags);
    const origin = `http://127.0.0.1:${await listenPort(gateway)}`;
    await until('a gateway that is ready', 60_000, async () => (await fetch(`${origin}/readyz`)).ok);
    return `${origin}/events`;
}

test('a client is reset once when it gains a scope, and its events keep plain positions', { timeout: 240_000, ...LONG }, async (t) => {
    let scopes;
    const url = await authenticatedStream(t, () => ({ scopes, expires_in: 1 }), '--heartbeat', '200ms');
    for (const name of PACKAGES) {
        scopes = [name];
        const module = await import(name);
        const source = new (module.EventSource ?? module.default)(`${url}?ping=1`);
        t.after(() => source.close());
        const seen = [], ids = [];
        let opened = 0;
        source.addEventListener('open', () => opened++);
        for (const type of ['ping', 'change', 'reset']) source.addEventListener(type, (event) => ids.push(event.lastEventId));
        for (const type of ['change', 'reset']) source.addEventListener(type, ({ data }) => seen.push(JSON.parse(data).key ?? JSON.parse(data).reason));
        const reconnected = (since = opened) => until(`${name}: two more connections`, 60_000, () => opened >= since + 2);
        await until(`${name}: the first position`, 60_000, () => ids.length > 0);
        await psql(`insert into notes values ('${name}-passed', 'shared')`);
        await psql(`insert into notes values ('${name}-own', '${name}')`);
        await until(`${name}: its own change`, 60_000, () => seen.length > 0);
        await reconnected();
        scopes = [name, 'other'];
        await reconnected();
        scopes = ['other', name];
        await reconnected();
        assert.deepEqual(seen, [`${name}-own`, 'access_changed']);
        assert.deepEqual(ids.filter((id) => !/^\d+$/.test(id)), []);
        source.close();
    }
});

test('only rights that show the client something else cause a reset, and a stored position causes none', { timeout: 240_000, ...LONG }, async (t) => {
    let grant;
    const url = await authenticatedStream(t, () => grant, '--allow-all-scopes');
    // Returns the first bookmark of a connection, and the reason of a reset before it.
    async function resume(rights, id = '') {
        grant = rights;
        const { body } = await fetch(`${url}?subject=notes/1&subject=notes/2`, { headers: { 'last-event-id': id } });
        let text = '';
        for await (const piece of body.pipeThrough(new TextDecoderStream())) {
            const bookmark = /event: bookmark\ndata: {}\nid: (.*)\n\n/.exec((text += piece))?.[1];
            if (bookmark) return { bookmark, reset: /"reason":"(\w+)"/.exec(text)?.[1] };
        }
        assert.fail(`no bookmark in ${text}`);
    }
    const row = (key) => ({ subject: `notes/${key}`, scope: 'a' });
    for (const [before, now, reset] of [
        [{ scopes: ['a'] }, { scopes: ['a', 'b'] }, 'access_changed'],
        [{ scopes: ['a', 'b'] }, { scopes: ['a'] }, 'access_changed'],
        [{ scopes: ['a'] }, { scopes: ['*'] }, 'access_changed'],
        [{ scopes: ['a'] }, { scopes: ['a', { scope_prefix: 'b' }] }, 'access_changed'],
        [{ scopes: [row(1)] }, { scopes: [row(1), row(2)] }, 'access_changed'],
        [{ scopes: ['a'], tables: ['posts'] }, { scopes: ['a'], tables: ['posts', 'notes'] }, 'access_changed'],
        [{ scopes: ['a', 'b'] }, { scopes: ['b', 'a', 'b'], expires_in: 100 }],
        [{ scopes: ['*'] }, { scopes: ['*', 'a'] }],
        [{ scopes: [row(1)] }, { scopes: [row(1), row(3), { subject_prefix: 'posts', scope: 'a' }] }],
        [{ scopes: ['a'], tables: ['notes'] }, { scopes: ['a'], tables: ['notes', 'posts'] }],
    ]) {
        const { bookmark } = await resume(before), story = JSON.stringify([before, now]);
        assert.equal((await resume(now, bookmark)).reset, reset, story);
        const stored = bookmark.split('-')[0], resumed = await resume(now, stored);
        assert.deepEqual([resumed.reset, resumed.bookmark.split('-')[0]], [undefined, stored], story);
    }
});
