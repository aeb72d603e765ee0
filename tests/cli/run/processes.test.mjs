// `rowbell serve` as a supervisor: what it starts, what each child gets, and how they end.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { blocks } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { freePort } from '../../support/port.mjs';
import { application, HANG, JWT_SECRET, SECRET, STREAM, until } from './world.mjs';

const SLOWER = { ...HANG, ...LONG };
const statOf = pid => { try { return readFileSync(`/proc/${pid}/stat`, 'utf8'); } catch { return ''; } };
const childrenOf = parent => readdirSync('/proc').map(Number).filter(pid => new RegExp(`\\) . ${parent} `).test(statOf(pid)));

test('serve: it installs, applies and delivers, and PORT has only the health check', HANG, async t => {
  const app = await application(t), port = await freePort();
  const serve = await app.serve(`PORT=${port}`, '--apply rowbell.yaml --no-roles');
  assert.deepEqual(Object.keys(serve.pids), ['dispatcher', 'relay', 'health']);
  await serve.readyz(/^200 ok\n$/);
  for (const [path, status] of [['healthz', 200], ['readyz', 200], ['metrics', 404], ['events', 404], ['portal/', 404]]) {
    assert.equal((await fetch(`http://127.0.0.2:${port}/${path}`)).status, status, path);
  }
  app.sql(`insert into posts values (1, 'acme')`);
  const { body, headers } = await app.receiver.gets('/partner', 'posts/1');
  assert.equal(new Webhook(SECRET).verify(body, headers).type, 'posts.create');
  await serve.stop();
});

test('serve: a restart names what a migration has broken, and delivers the rest', SLOWER, async t => {
  const app = await application(t), file = `${app.folder}/rowbell.yaml`;
  app.sql('create table orders (id int primary key, total int)');
  writeFileSync(file, readFileSync(file, 'utf8').replace('tables: {',
    'types: {saved: {from: orders, columns: [total]}}\ntables: {orders: {include: [total], net: true}, '));
  app.install();
  app.sql(`alter table orders drop total; insert into orders values (1); insert into posts values (1, 'acme')`);
  const serve = await app.serve('', '--apply rowbell.yaml');
  assert.match(serve.log, /table public.orders: skipped .*total.*type saved: skipped .*total/s);
  await app.receiver.gets('/partner', 'posts/1');
  await serve.stop();
});

test('serve: it has production\'s defaults, and says what is wrong', SLOWER, async t => {
  const app = await application(t);
  app.run('rowbell serve', 4, /rowbell migrate/);
  app.run('DATABASE_URL= rowbell serve', 2, /set DATABASE_URL/);
  app.run(`rowbell serve --database-url postgres://127.0.0.1:${await freePort()}/x`, 3);
  app.run('PORT=http rowbell serve', 2, /PORT: "http"/);
  app.run('rowbell serve --no-roles', 2, /option of --apply/);
  app.run('rowbell serve --apply missing.yaml', 2, /--apply "missing.yaml": No such file/);
  app.run('PARTNER_SECRET=wrong rowbell serve --apply rowbell.yaml', 2, /secret.*no process was started/s);
  app.install();
  app.run('PORT=0 ROWBELL_AUTH=none rowbell serve', 2, /lets everybody in.*as variables/s);
  app.run('PORT=0 ROWBELL_PORTAL_DATABASE_URL=$DATABASE_URL rowbell serve', 2, /owns the schema.*ROWBELL_PORTAL_DATABASE_URL/s);
  app.run(`rowbell serve --listen ${new URL(app.receiver.url).host}`, 1, /address already in use/);

  const serve = await app.serve(`ROWBELL_ALLOW_EGRESS= REDIS_URL=unix:///run/redis.sock ROWBELL_JWT_SECRET=${JWT_SECRET}`);
  assert.deepEqual(Object.keys(serve.pids), ['dispatcher', 'relay']);
  assert.match(serve.log, /setting_ignored .*REDIS_URL.*ROWBELL_JWT_SECRET .*only if ROWBELL_AUTH/s);
  app.sql(`insert into posts values (1, 'acme')`);
  await until('the refusal', () => app.sql('select count(*) > 0 from rowbell.attempts') === 't');
  assert.deepEqual(app.receiver.requests, []);
  await serve.stop();
});

test('serve: the children that face the internet get only their own settings, and metrics take four private ports', SLOWER, async t => {
  const app = await application(t);
  app.install();
  const gatewayUrl = app.login(), portalUrl = app.login();
  app.sql(`select rowbell.grant_group('rowbell_gateway', '${new URL(gatewayUrl).username}')`);
  writeFileSync(`${app.folder}/portal`, `${portalUrl}\r\n`);
  const shared = 'PORT=0 ROWBELL_ALLOW_CORE_DUMPS=1 STRIPE_KEY=k PGBOUNCER_URL=k ROWBELL_WEBHOOK_SECRET=k PGPASSWORD=x '
    + 'PGSSLMODE=disable DIRECT_DATABASE_URL=$DATABASE_URL ROWBELL_COLOR=#112233 ROWBELL_SECRET_KEY_FILE=key';
  const namesOf = pid => readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0').map(entry => entry.split('=')[0])
    .filter(name => /SECRET|KEY|URL|PASSWORD|SSLMODE|COLOR/.test(name)).sort();
  const host = `127.79.${process.pid >> 8 & 255}.${process.pid % 254 + 1}`;

  const all = await app.serve(`${shared} ${STREAM} ROWBELL_ADMIN_LISTEN=${host}:9410 ROWBELL_GATEWAY_DATABASE_URL=${gatewayUrl} `
    + 'ROWBELL_PORTAL_DATABASE_URL_FILE=portal');
  assert.deepEqual(namesOf(all.pids.gateway), ['PGSSLMODE', 'ROWBELL_DATABASE_URL', 'ROWBELL_JWT_SECRET']);
  assert.deepEqual(namesOf(all.pids.portal), ['PGSSLMODE', 'ROWBELL_COLOR', 'ROWBELL_DATABASE_URL_FILE']);
  for (const [program, url] of [['gateway', gatewayUrl], ['portal', portalUrl]]) {
    assert.equal(app.sql(`select distinct usename from pg_stat_activity
                          where datname = current_database() and application_name like 'rowbell-${program}%'`), new URL(url).username);
  }
  for (const [i, metric] of [/fanout_passes/, /leases_lost/, /stream_gap_fills/, /portal_open_requests/].entries()) {
    assert.match(await (await fetch(`http://${host}:${9410 + i}/metrics`)).text(), metric);
  }
  all.kill('SIGHUP');
  await all.prints(/(signal=SIGHUP.*){4}/s);
  await all.stop();

  const oneLogin = await app.serve(`${shared} ${STREAM}`);
  assert.deepEqual(namesOf(oneLogin.pids.gateway), ['DATABASE_URL', 'DIRECT_DATABASE_URL', 'PGPASSWORD', 'PGSSLMODE', 'ROWBELL_JWT_SECRET']);
  await oneLogin.stop();
  const bare = await app.serve(shared);
  assert.deepEqual(namesOf(bare.pids.health), []);
  await bare.stop();
});

test('serve: a delivery in flight is finished, also if the platform signals every process', SLOWER, async t => {
  const app = await application(t);
  app.install();
  for (const [id, order] of [[1, ['serve']], [2, ['serve', 'dispatcher']], [3, ['dispatcher', 'serve']]]) {
    const serve = await app.serve('PORT=0');
    let answer;
    app.receiver.gate = new Promise(resolve => { answer = resolve; });
    app.sql(`insert into posts values (${id}, 'acme')`);
    await app.receiver.gets('/partner', `posts/${id}`);
    for (const name of order) {
      process.kill(serve.pids[name] ?? serve.pid, 'SIGTERM');
      await serve.prints(name === 'serve' ? /process_stopping process=rowbell-relay/ : /signal_received process=rowbell-dispatcher/);
      await serve.prints(/process_stopping process=rowbell-dispatcher/);
    }
    await until('the port to close', () => fetch(`${serve.url}/healthz`).then(() => false, () => true));
    answer();
    assert.equal(await serve.ended, 0);
    assert.equal(app.sql('select count(*) from rowbell.attempts where status = 200'), String(id));
  }
});

test('serve: it ends with an error if any child ends, even beside one that is stuck', SLOWER, async t => {
  const app = await application(t);
  app.install();
  const variables = `PORT=0 ROWBELL_DRAIN=1s ${STREAM} ROWBELL_PORTAL_DATABASE_URL=${app.login()}`;
  for (const [name, signal] of [['relay', 'SIGTERM'], ['dispatcher', 'SIGKILL'], ['gateway', 'SIGKILL'], ['portal', 'SIGKILL']]) {
    const serve = await app.serve(variables);
    if (name === 'portal') process.kill(serve.pids.relay, 'SIGSTOP');
    process.kill(serve.pids[name], signal);
    assert.equal(await serve.ended, 1); // every child has closed the output
    await serve.prints(new RegExp(`rowbell-${name} ended with`));
  }
  const patient = await app.serve('ROWBELL_DRAIN=1h');
  process.kill(patient.pids.relay, 'SIGSTOP');
  patient.kill('SIGTERM');
  await patient.prints(/process_stopping/);
  patient.kill('SIGTERM');
  assert.equal(await patient.ended, 1);
});

test('serve: as process 1 it reaps orphans, and a signal stops it while it waits to apply', SLOWER, async t => {
  const unshare = `unshare ${process.getuid() === 0 ? '' : '--map-root-user'} --pid --kill-child`;
  if (spawnSync('sh', ['-c', `${unshare} true`]).status !== 0) return t.skip('this user cannot make a PID namespace');
  const app = await application(t);
  const serve = await app.serve(`${unshare} sh -c '(sleep infinity &); exec "$@"' sh`, '--apply rowbell.yaml --no-roles');
  const [first] = childrenOf(serve.pid);
  assert.equal(childrenOf(first).length, 3);
  process.kill(childrenOf(first).find(pid => !statOf(pid).includes('(rowbell')), 'SIGKILL');
  await until('no zombie', () => childrenOf(first).length === 2);
  process.kill(first, 'SIGTERM');
  assert.equal(await serve.ended, 0);

  app.run('mkfifo never');
  const waiting = app.start(`${unshare} rowbell serve --apply never`);
  await waiting.prints(/child_started/);
  process.kill(childrenOf(waiting.pid)[0], 'SIGTERM');
  assert.equal(await waiting.ended, 0);
});

test('docs/setup/production.md, serve.md: the first commands and the Procfile deliver', SLOWER, async t => {
  const [first] = blocks('docs/setup/production.md', 'sh'), [procfile] = blocks('docs/setup/serve.md', 'procfile');
  assert.ok(first.trim().split('\n').length <= 5);
  for (const script of [first, procfile.replace(/^\w+: /gm, '')]) {
    const app = await application(t);
    writeFileSync(`${app.folder}/run`, script.replace('postgres://you@host/app', app.url).replace(/^.*rowbell serve/m, 'exec env $&'));
    const serve = await app.serve('PORT=0 sh -e run');
    app.sql(`insert into posts values (1, 'acme')`);
    await app.receiver.gets('/partner', 'posts/1');
    await serve.stop();
    if (script === first) app.run('rowbell serve', 2, /production/);
  }
});
