// A database password that changes under `rowbell serve`. All cases share one wait for the 30 seconds.
import assert from 'node:assert/strict';
import { chmodSync, writeFileSync } from 'node:fs';
import { test } from 'node:test';
import { freePort } from '../../support/port.mjs';
import { application, HANG, STREAM, until } from './world.mjs';

function changePassword(app, login = app.name) {
  app.admin(`alter role ${login} password 'new'`);
  app.admin(`select pg_terminate_backend(pid) from pg_stat_activity where usename = '${login}'`);
}

// Like RDS, it requires TLS. After a refused password, libpq tries without TLS, and gets another error.
async function startPooler(app, port, password) {
  const direct = new URL(app.url);
  chmodSync(app.folder, 0o755);
  writeFileSync(`${app.folder}/users`, `"${app.name}" "${password}"\n`);
  writeFileSync(`${app.folder}/ini`, ['[databases]', `* = host=${direct.hostname} port=${direct.port}`, '[pgbouncer]',
    'listen_addr = 127.0.0.1', `listen_port = ${port}`, 'unix_socket_dir =', 'auth_type = scram-sha-256', 'auth_file = users',
    'client_tls_sslmode = require', 'client_tls_key_file = key', 'client_tls_cert_file = certificate', ''].join('\n'));
  app.run('openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=pooler -keyout key -out certificate');
  app.run('chmod a+r ini users key certificate');
  const pooler = app.start(`pgbouncer ${process.getuid() === 0 ? '-u postgres' : ''} ini`);
  await pooler.prints(/process up/);
  return async () => {
    pooler.kill('SIGKILL');
    await pooler.ended;
  };
}

test('serve: it ends after 30 s of a refused password, but only if nothing else can help', HANG, async t => {
  const [files, fixed, away] = [await application(t), await application(t), await application(t)];
  for (const app of [files, fixed, away]) app.install();
  const bare = app => `DATABASE_URL=${app.url.replace(':x@', '@')}`;
  const through = (app, port) => ['', 'DIRECT_'].map(way => `${way}DATABASE_URL=${app.url.replace(/:\d+\//, `:${port}/`)}`).join(' ');
  const writePassword = password => {
    writeFileSync(`${files.folder}/url`, files.url.replace(':x@', `:${password}@`));
    writeFileSync(`${files.folder}/pgpass`, `*:*:*:*:${password}\n`, { mode: 0o600 });
  };
  writePassword('x');
  const awayPort = await freePort(), stopAway = await startPooler(away, awayPort, 'x');
  const fixedPort = await freePort(), stopFixed = await startPooler(fixed, fixedPort, 'x');
  const gatewayUrl = new URL(away.login());
  away.sql(`select rowbell.grant_group('rowbell_gateway', '${gatewayUrl.username}')`);

  const waiting = [
    await files.serve('PORT=0 DATABASE_URL= DATABASE_URL_FILE=url'),
    await files.serve(`PORT=0 ${bare(files)} PGPASSWORD= PGPASSFILE=pgpass`),
    await away.serve(`PORT=0 ${through(away, awayPort)}`),
  ];
  const withGateway = await away.serve(`PORT=0 ${STREAM} ROWBELL_GATEWAY_DATABASE_URL=${gatewayUrl}`);
  const alone = fixed.start('rowbell-relay');
  await alone.prints(/relay_started/);
  const ending = [await fixed.serve(), await fixed.serve(`${bare(fixed)} PGPASSWORD=x`), await fixed.serve(through(fixed, fixedPort))];

  changePassword(files);
  changePassword(away, gatewayUrl.username);
  await stopAway();
  for (const serve of waiting) await serve.readyz(/^503 relay: database: not connected\ndispatcher: database: not connected\n$/);
  const changedMs = performance.now();
  await stopFixed();
  changePassword(fixed);
  await startPooler(fixed, fixedPort, 'new');
  await until('the first end', () => ending.some(serve => serve.exitCode !== null));
  assert.ok(performance.now() - changedMs >= 30_000);
  await until('every end', () => ending.every(serve => serve.exitCode !== null));
  for (const serve of ending) {
    assert.equal(await serve.ended, 3);
    await serve.prints(/authentication failed.*has refused the password of rowbell-(relay|dispatcher) for 30 s/s);
  }
  await withGateway.prints(/password_refused process=rowbell-gateway/);
  await alone.prints(/password_refused/);

  fixed.admin(`alter role ${fixed.name} password 'x'`);
  writePassword('new');
  await startPooler(away, awayPort, 'x');
  await alone.prints(/password_refused.*database_connected/s);
  for (const serve of [...waiting, withGateway]) {
    await serve.readyz(/^200/);
    await serve.stop();
  }
});
