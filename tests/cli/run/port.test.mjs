// The one port of `rowbell serve` and of `rowbell dev --container`.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { chromiumStart } from '../../support/chromium.mjs';
import { application, HANG, open, STREAM, tokenOf, until } from './world.mjs';

async function assertPortalWorks(app, origin, customer) {
  const url = `${origin}/portal`, headers = { authorization: `Bearer ${app.link(url, customer).split('#token=')[1]}` };
  const add = blanks => fetch(`${url}/api/v1/endpoints`, { method: 'POST', headers: { ...headers, 'idempotency-key': 'one' },
    body: `{"url": "${app.receiver.url}/${customer}", "types": ["posts.*"], "description": "Zürich"}${' '.repeat(blanks)}` });
  const page = await fetch(`${url}?theme=dark`), head = await fetch(`${url}/`, { method: 'HEAD' });
  assert.equal(page.url, `${url}/?theme=dark`);
  assert.match(page.headers.get('content-security-policy'), /frame-ancestors/);
  assert.equal(Number(head.headers.get('content-length')), (await page.arrayBuffer()).byteLength);
  assert.ok((await (await fetch(`${url}/openapi.json`)).json()).paths);
  const added = await (await add(60_000)).json();
  assert.equal(added.description, 'Zürich');
  assert.equal((await (await add(60_000)).json()).id, added.id);
  assert.equal((await (await add(70_000)).json()).code, 'too_large');
  assert.equal((await fetch(`${url}/api/v1/endpoints/${added.id}/attempts?limit=0`, { headers })).status, 422);
  assert.equal((await fetch(`${url}/api/v1/endpoints/${added.id}`, { method: 'DELETE', headers })).status, 204);
  for (const [path, status] of [['healthz', 200], ['readyz', 200], ['metrics', 404], ['portal/metrics', 404], ['portals', 404],
    ['api/v1/session', 404], ['portal/api/v1/session%3Fa', 404], ['portal/api/v1/%2573ession', 404], ['portal/a%20b', 404]]) {
    assert.equal((await fetch(`${origin}/${path}`, { headers })).status, status, path);
  }
}

test('port: a browser follows the stream and uses the portal, and the limits see each client\'s address', HANG, async t => {
  const app = await application(t);
  app.install();
  const portal = `PORT=0 ROWBELL_PORTAL_DATABASE_URL=${app.login()}`;
  const serve = await app.serve(`${portal} ${STREAM} ROWBELL_MAX_PER_ADDRESS=1 ROWBELL_TRUSTED_PROXY=127.0.0.9/32`);
  const browser = await chromiumStart();
  t.after(() => browser.close());
  const page = await browser.newPage();
  await page.context().addCookies([{ name: 'rowbell_token', value: tokenOf('acme'), url: serve.url }]);
  await page.goto(app.link(`${serve.url}/portal`, 'acme'));
  await page.evaluate(() => new Promise(onopen => {
    globalThis.keys = [];
    Object.assign(new globalThis.EventSource('/events'), { onopen }).addEventListener('change', event => globalThis.keys.push(JSON.parse(event.data).key));
  }));
  const add = page.getByRole('button', { name: 'Add endpoint' }).or(page.getByRole('link', { name: 'Add endpoint' })).first();
  await add.click();
  await page.getByLabel('Endpoint URL', { exact: true }).fill(`${app.receiver.url}/acme`);
  await page.locator('input[value="posts.create"]').check();
  await add.click();
  await until('the endpoint', () => app.sql(`select count(*) from rowbell.subscriptions where scope = 'acme'`) === '1');
  app.sql(`insert into posts values (1, 'other'), (2, 'acme')`);
  await page.waitForFunction(() => globalThis.keys.join() === '2');
  await app.receiver.gets('/acme', 'posts/2');

  // A client beyond its limit is told to return later, and its stream ends.
  const streams = [];
  for (const [localAddress, forwarded] of [['127.0.0.2', '10.0.0.1'], ['127.0.0.2', '10.0.0.2'], ['127.0.0.3', '10.0.0.1'],
    ['127.0.0.9', '10.0.0.1'], ['127.0.0.9', '10.0.0.1'], ['127.0.0.9', '10.0.0.2']]) {
    streams.push(await open(`${serve.url}/events`, { localAddress, headers: { authorization: `Bearer ${tokenOf('acme')}`, 'x-forwarded-for': forwarded } }));
  }
  app.sql(`insert into posts values (3, 'acme')`);
  const follows = async stream => {
    let seen = '';
    for await (const bytes of stream) if (/"key": ?"3"/.test(seen += bytes)) return true;
    return false;
  };
  assert.deepEqual(await Promise.all(streams.map(follows)), [true, false, true, true, false, true]);
  await page.close();

  await assertPortalWorks(app, serve.url, 'first');
  await serve.stop();
  assert.match((await serve.prints(/^/)).input, /gateway_drained.*process_stopping process=rowbell-portal/s);
  const alone = await app.serve(portal);
  await assertPortalWorks(app, alone.url, 'second');
  await alone.stop();
});

test('port: a portal that hangs or fails gets no cookie, and holds back no stream', HANG, async t => {
  const app = await application(t);
  app.install();
  const held = [], portal = createServer((request, response) => held.push({ request, response }));
  await once(portal.listen(0, '127.0.0.1'), 'listening');
  t.after(() => portal.close().closeAllConnections());
  app.run(`${STREAM} rowbell-gateway --forward-portal nowhere`, 2, /--forward-portal: "nowhere"/);
  app.run('rowbell portal --base-path portal/', 2, /--base-path takes/);
  const gateway = app.start(`${STREAM} prlimit --nofile=200 rowbell-gateway --listen 127.0.0.1:0 --forward-portal 127.0.0.1:${portal.address().port}`);
  const [, port] = await gateway.prints(/gateway_started .*listen=127.0.0.1:(\d+) /), url = `http://127.0.0.1:${port}`;

  // A balancer sends the requests of many clients over one connection.
  const socket = connect(port, '127.0.0.1');
  socket.write('GET /portal/ HTTP/1.1\r\nHost: a\r\nCookie: a=b\r\nOrigin: https://app.example\r\n\r\nGET /readyz HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n');
  const { request, response } = await until('the request', () => held.pop());
  assert.deepEqual([request.headers.cookie, request.headers.origin], [undefined, 'https://app.example']);
  response.write('in ');
  response.end('chunks');
  assert.match(await text(socket), /Content-Length: 9\r\nConnection: keep-alive\r\n\r\nin chunksHTTP\/1.1 200 .*ready\n$/s);

  const waiting = Array.from({ length: 50 }, () => fetch(`${url}/portal/`));
  await until('the requests', () => held.length === 50);
  assert.equal((await (await fetch(`${url}/portal/`)).json()).code, 'unavailable');
  const stream = await open(`${url}/events`, { headers: { authorization: `Bearer ${tokenOf('acme')}` } });
  gateway.kill('SIGTERM');
  assert.match(await text(stream), /^id: /m);
  await gateway.prints(/gateway_drained/);
  held.pop().response.end();
  held.pop().request.socket.end('HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ncut');
  for (const one of held) one.request.socket.destroy();
  assert.deepEqual((await Promise.all(waiting)).map(({ status }) => status).sort(), [200, ...Array(49).fill(503)]);
  assert.equal(await gateway.ended, 0);
});

test('port: dev leaves loopback only with --container, which warns and still checks Host', HANG, async t => {
  const app = await application(t);
  const dev = app.start(`rowbell dev --container --listen 0.0.0.0:0 --allow-host rowbell --apply rowbell.yaml --no-roles --inbox 'posts.*'`);
  const [, port] = await dev.prints(/warning: everybody.*customer portal: http:\/\/127.0.0.1:(\d+)\/portal /s), url = `http://127.0.0.2:${port}`;
  app.sql(`insert into posts values (1, 'acme')`);
  await dev.prints(/inbox: signature verified/);
  await assertPortalWorks(app, url, 'acme');
  for (const path of ['/', '/events', '/portal/']) {
    for (const [host, status] of [['localhost:1', 200], ['rowbell:8080', 200], ['other.example', 403]]) {
      assert.equal((await open(url + path, { headers: { host } })).destroy().statusCode, status, `${host}${path}`);
    }
  }
  dev.kill('SIGTERM');
  assert.equal(await dev.ended, 0);
  app.run('rowbell dev --listen 0.0.0.0:8080', 1, /add --container/);
  app.run('rowbell dev --container --portal-listen 127.0.0.1:0', 2, /remove --portal-listen/);
});
