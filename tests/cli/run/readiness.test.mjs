// `rowbell check` and /readyz succeed only for a process that can do its work.
import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { bin, root, world } from '../../release/package/world.mjs';
import { application, HANG } from './world.mjs';

const [KEY, OTHER_KEY] = [2, 3].map(byte => Buffer.alloc(32, byte).toString('base64'));
const NO_WARNING = /^(?!.*warning)/s;
const FOREIGN = 'sealed:2:0123456789abcdef:AAAA';

test('readiness: serve names a process that does not answer, to many probes at once', HANG, async t => {
  const app = await application(t);
  app.install();
  const serve = await app.serve('PORT=0');
  await serve.readyz(/^200/);
  process.kill(serve.pids.relay, 'SIGSTOP');
  try {
    await Promise.all(Array.from({ length: 100 }, () => serve.readyz(/^503 relay: no answer\n$/)));
    await fetch(`${serve.url}/readyz`, { signal: AbortSignal.timeout(500) }).catch(() => null); // a probe that gives up
    assert.equal((await fetch(`${serve.url}/healthz`)).status, 200);
  } finally {
    process.kill(serve.pids.relay, 'SIGCONT');
  }
  await serve.readyz(/^200/);
  await serve.stop();
});

test('readiness: a dispatcher with none of the keys fails check and /readyz, and delivers the rest', HANG, async t => {
  const app = await application(t);
  app.install();
  app.sql(`select rowbell.add_webhook('plain', '${app.receiver.url}/plain', '{posts.*}', options => '{"allow_http": true}',
    all_scopes => true)`);
  app.run(`ROWBELL_SECRET_KEY=${OTHER_KEY},${KEY} rowbell check dispatcher`);
  app.run(`ROWBELL_SECRET_KEY=${OTHER_KEY} rowbell check dispatcher`, 5, /none of the keys in use.*partner \(key [0-9a-f]{16}\)/);
  app.run('ROWBELL_SECRET_KEY= rowbell check dispatcher', 5, /ROWBELL_SECRET_KEY is not set/);
  app.run('ROWBELL_SECRET_KEY= ROWBELL_LANES=sse,index,broker rowbell check dispatcher');
  const operatorUrl = new URL(app.login());
  app.sql(`select rowbell.grant_group('rowbell_operator', '${operatorUrl.username}')`);
  app.run(`DATABASE_URL=${operatorUrl} rowbell check dispatcher`, 0, /the keys were not checked/);

  const serve = await app.serve(`PORT=0 ROWBELL_SECRET_KEY=${OTHER_KEY}`);
  assert.match(serve.log, /keys_missing.*dispatcher_started/s);
  app.sql(`insert into posts values (1, 'acme')`);
  await app.receiver.gets('/plain', 'posts/1');
  await serve.readyz(/^503 dispatcher: ROWBELL_SECRET_KEY: it has none/);
  app.run('rowbell subscription pause partner');
  await serve.readyz(/^200/);
  app.sql(`update rowbell.subscriptions set state = 'active' where name = 'partner'`);
  await serve.readyz(/^503 dispatcher: ROWBELL_SECRET_KEY: it has none/);
  await serve.stop();
});

test('readiness: one tenant\'s bad secret fails no dispatcher (G7)', HANG, async t => {
  const { sql, run } = world(t, { migrated: true });
  const check = (...expected) => run(`ROWBELL_SECRET_KEY=${KEY} rowbell check dispatcher`, ...expected);
  const change = (names, columns) => sql(`update rowbell.subscriptions set ${columns} where name = any ('{${names}}')`);
  run('rowbell publish posts --scope title');
  for (const name of ['a', 'b', 'c']) sql(`select rowbell.add_webhook('${name}', 'https://127.0.0.1:1/', '{posts.*}', scope => '${name}')`);

  // Neither an old signing secret nor a text that looks sealed needs a key.
  change('a,b', `secrets = secrets || 'until=4000000000;${FOREIGN}'::text, settings = settings || '{"headers": {"x": "${FOREIGN}"}}'`);
  check(0, NO_WARNING);
  change('a', `secrets = '{${FOREIGN}}'`);
  check(0, /warning, for one tenant: .* such as a /);
  change('b', `settings = settings || '{"headers": {"x": {"sealed": "${FOREIGN}"}}}'`);
  check(5);
  change('a,b', `owner = 'rowbell_subscribe'`);
  check(0, /for one tenant/);
  change('a,b', 'customer = scope');
  check(5);

  // If its key opens the secret of c, the others do not count.
  change('a,b', `secrets = '{plain:x}', settings = settings - 'headers'`);
  run(`ROWBELL_SECRET_KEY=${KEY} rowbell secrets rekey`);
  change('a,b', `secrets = '{${FOREIGN}}'`);
  check(0, NO_WARNING);
});

test('readiness: the check of the keys examines few of many endpoints', HANG, async t => {
  const { sql } = world(t, { migrated: true });
  sql(`insert into rowbell.subscriptions (name, kind, types, scope, settings, secrets)
       select 'w' || i, 'webhook', '{posts.*}', i, '{"url": "https://127.0.0.1:1/"}', '{${FOREIGN}}' from generate_series(1, 1000) i`);
  const lackingAndExamined = keyIds => sql(`set track_functions = pl; select count(*) from rowbell.keys_missing('{webhook}', '{${keyIds}}');
    select coalesce(pg_stat_get_xact_function_calls('rowbell.sealed_parts'::regproc), 0)`).split('\n').map(Number);
  assert.deepEqual(lackingAndExamined('0123456789abcdef'), [0, 1]);
  assert.deepEqual(lackingAndExamined('ffffffffffffffff'), [1, 100]);
  sql(`update rowbell.subscriptions set secrets = '{plain:x}' where kind = 'webhook'`);
  assert.deepEqual(lackingAndExamined(''), [0, 0]);
});

test('readiness: check gateway tries the callout and the JWK Set, and systemd starts it all the same', HANG, async t => {
  const app = await application(t);
  const keys = [{ kid: 'a', ...generateKeyPairSync('ec', { namedCurve: 'P-256' }).publicKey.export({ format: 'jwk' }) }];
  const answers = {
    401: [401], 403: [403], 404: [404], login: [302], page: [200, '<html>'], open: [200, '{"scopes": ["public"]}'],
    keys: [200, JSON.stringify({ keys })],
  };
  const http = createServer((request, response) => {
    const [status, body] = answers[request.url.slice(1)] ?? [];
    if (status) response.writeHead(status, { location: '/sign-in' }).end(body);
  });
  await once(http.listen(0, '127.0.0.1'), 'listening');
  t.after(() => http.close().closeAllConnections());
  const url = `http://127.0.0.1:${http.address().port}`;
  const callout = path => `ROWBELL_AUTH=callout ROWBELL_CALLOUT_TIMEOUT=30s ROWBELL_CALLOUT_URL=${url}/${path}`;
  const jwks = path => `ROWBELL_AUTH=jwt ROWBELL_JWT_AUDIENCE=app ROWBELL_JWT_JWKS=${url}/${path}`;
  const absent = 'ROWBELL_AUTH=callout ROWBELL_CALLOUT_URL=http://127.0.0.1:1/';
  const unit = readFileSync(`${root}/packaging/systemd/process.service.in`, 'utf8');
  const setting = name => new RegExp(`^${name}=(.*)`, 'm').exec(unit)[1].replace('@BIN@', `${bin}/cli`).replace('@PROCESS@', 'gateway');
  writeFileSync(`${app.folder}/unit`, `${setting('ExecStartPre')} || test $? = ${setting('SuccessExitStatus')}`);

  app.run(`${absent} rowbell check gateway`, 4);
  app.run(`${absent} sh unit`, 1);
  app.install();
  app.run(`${absent} sh unit`, 0, /--callout-url/);
  for (const [variables, status, pattern = /is ready/] of [
    [callout(401), 0], [callout(403), 0], [callout('open'), 0], [jwks('keys'), 0],
    [callout(404), 5, /--callout-url: status 404/], [callout('login'), 5, /redirect to .*sign-in.*must get 401/],
    [callout('page'), 5, /scopes in JSON/], [absent, 5, /that your application runs/],
    [`${callout('silent')} ROWBELL_CALLOUT_TIMEOUT=100ms`, 5, /--callout-url/], [jwks(404), 5, /--jwt-jwks: status 404/],
  ]) {
    const check = app.start(`${variables} rowbell check gateway`);
    await check.prints(pattern);
    assert.equal(await check.ended, status, variables);
  }
  for (const variables of [callout('silent'), jwks('silent')]) {
    const check = app.start(`${variables} rowbell check gateway`);
    await once(http, 'request');
    check.kill('SIGINT');
    assert.equal(await check.ended, 1);
  }
});
