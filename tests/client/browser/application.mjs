// An application on HTTP/1.1 with a live page for each post, and a story that any engine can play on it.
// Its route for /events passes no header to the gateway, unless `passesPosition` is set.
// Its server sees what pages show, so a story need not ask a page
// that a driver has lost track of in the back/forward cache.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import { daemonStart, listenPort, psql } from '../../support/harness.mjs';
import { until } from '../../system/reconcile/clock.mjs';

const HANG_MS = 120_000;

// No page ever suspects a silent leader, so only the life cycle can hand the connection over.
const pageOf = (key, share, library) => `<!doctype html><script type="module">
  import { connect, refresher } from '${library}';
  const tell = what => fetch('/tell?' + encodeURIComponent('${key} ' + what), { cache: 'no-store' });
  const refresh = refresher(async () => tell(await (await fetch('/title?${key}', { cache: 'no-store' })).text()));
  addEventListener('pageshow', event => event.persisted && tell('was cached'));
  connect('/events', {
    subjects: ['posts/${key}'], share: ${share}, silenceMs: 3_600_000, spreadMs: 0,
    onReady: refresh, onChange: refresh, invalidateAll: refresh, onError: error => tell(error.reason),
    onReset: () => tell('was reset'),
  });
</script>`;

const plainPageOf = key => `<!doctype html><script>
  const events = new EventSource('/events?subject=posts/${key}');
  for (const type of ['ping', 'reset']) {
    events.addEventListener(type, ({ data }) => fetch('/tell?' + encodeURIComponent('${key} ' + (JSON.parse(data).reason ?? type))));
  }
</script>`;

// The table posts must have the scope `tenant`, or none.
export async function applicationStart() {
  const application = { scopes: ['acme'], told: new Set(), streams: new Set() };

  function forward(request, response) {
    const id = request.headers['last-event-id'], headers = id && application.passesPosition ? { 'last-event-id': id } : {};
    const upstream = http.get({ host: '127.0.0.1', port, path: request.url, method: request.method, headers }, answer => {
      response.writeHead(answer.statusCode, answer.headers).flushHeaders();
      answer.on('error', () => response.destroy()).pipe(response);
    });
    application.streams.add(response);
    upstream.on('error', () => response.destroy());
    response.on('close', () => (application.streams.delete(response), upstream.destroy()));
  }

  const server = http.createServer(async (request, response) => {
    const { pathname, search } = new URL(request.url, 'http://127.0.0.1'), argument = decodeURIComponent(search.slice(1));
    const send = (type, body) => response.setHeader('content-type', type).end(body);
    if (pathname === '/events') return forward(request, response);
    if (pathname === '/rowbell.js') return send('text/javascript', readFileSync(new URL('../../../client/rowbell.js', import.meta.url)));
    if (pathname === '/released.js') return send('text/javascript', application.releasedLibrary);
    if (pathname === '/title') return send('text/plain', (await psql(`select title from posts where id = '${argument}'`)).trim());
    if (pathname === '/access' && !application.scopes) return response.writeHead(401).end();
    if (pathname === '/access') return send('application/json', JSON.stringify({ scopes: application.scopes }));
    if (pathname === '/tell') application.told.add(argument);
    const [, kind, key] = pathname.split('/');
    if (kind === 'plain') return send('text/html', plainPageOf(key));
    send('text/html', key ? pageOf(key, kind !== 'alone' && '"ada"', kind === 'released' ? '/released.js' : '/rowbell.js') : '<p>No stream');
  });
  await once(server.listen(0, '127.0.0.1').unref(), 'listening');
  const origin = `http://127.0.0.1:${server.address().port}`;
  const port = await listenPort(daemonStart('gateway', '--listen', '127.0.0.1:0', '--auth', 'callout', '--callout-url', `${origin}/access`,
    '--unscoped', 'deliver', '--heartbeat', '1h'));

  return Object.assign(application, {
    origin,
    write: (key, title) => psql(`insert into posts (id, title) values ('${key}', '${title}') on conflict (id) do update set title = '${title}'`),
    tells: (key, what) => until(`the page of ${key} tells "${what}"`, HANG_MS, () => application.told.has(`${key} ${what}`)),
    hasStreams: count => until(`${count} streams`, HANG_MS, () => application.streams.size === count),
    endStreams: () => application.streams.forEach(stream => stream.destroy()),
  });
}

// A tab has evaluate(expression) and close(). Returns whether the browser has used its back/forward cache.
export async function playNavigation(application, tabOpen, name) {
  const { origin, write, tells, hasStreams } = application, [left, watched] = [`${name}-left`, `${name}-watched`];
  const go = (tab, script) => tab.evaluate(`(setTimeout(() => { ${script} }), '')`);
  const [leader, other] = [await tabOpen(), await tabOpen()];
  for (const [tab, key] of [[leader, left], [other, watched]]) {
    await write(key, 'first');
    await go(tab, `location.href = '${origin}/shared/${key}'`);
    await tells(key, 'first');
  }

  // The leader follows a link, and comes back.
  await go(leader, `location.href = '${origin}/about'`);
  await until('the other page', HANG_MS, async () => await leader.evaluate('location.pathname').catch(() => '') === '/about');
  for (const key of [left, watched]) await write(key, 'second');
  await tells(watched, 'second');
  await go(leader, 'history.back()');
  await tells(left, 'second');
  for (const key of [left, watched]) await write(key, 'third');
  for (const key of [left, watched]) await tells(key, 'third');
  await hasStreams(1);
  await leader.close();

  // If the pages that it leaves kept their streams, the seventh would find no connection.
  for (let number = 1; number <= 7; number++) {
    const key = `${name}-${number}`;
    await write(key, 'first');
    await go(other, `location.href = '${origin}/alone/${key}'`);
    await tells(key, 'first');
    await hasStreams(1);
  }
  await other.close();
  await hasStreams(0);
  assert.deepEqual([...application.told].filter(what => /unauthenticated|cors/.test(what) && what.startsWith(name)), []);
  return application.told.has(`${left} was cached`);
}

// The browser's own EventSource sends the bookmark back, although the page does not listen to it.
export async function playNewScope(application, tabOpen, key) {
  const { scopes } = application, tab = await tabOpen();
  application.passesPosition = true;
  try {
    await tab.evaluate(`(setTimeout(() => { location.href = '${application.origin}/plain/${key}' }), '')`);
    await application.tells(key, 'ping');
    application.scopes = [...scopes, key];
    application.endStreams();
    await application.tells(key, 'access_changed');
  } finally {
    Object.assign(application, { scopes, passesPosition: false });
    await tab.close();
  }
}
