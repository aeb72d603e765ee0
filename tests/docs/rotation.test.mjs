// docs/setup/rotation.md: running programs follow their files.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createHmac, generateKeyPairSync, sign } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, get } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect } from 'node:net';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import { bin, blocks, freePort, psql, until, world } from '../support/world.mjs';

/** @typedef {import('node:test').TestContext} TestContext */
/** @typedef {import('node:net').AddressInfo} AddressInfo */

const HANG = { timeout: 600_000 };
const [WRITE_URL, WRITE_SECRETS, WRITE_TOKEN] = blocks('docs/setup/rotation.md', 'sh');
const LISTEN = ['--listen', '127.0.0.1:0'];

/** A database, a folder for the files, and programs that run in it. @param {TestContext} t */
async function place(t) {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-rotation-`);
  /** @type {(() => Promise<unknown>)[]} */
  const stops = [];
  t.after(async () => {
    await Promise.all(stops.map(stop => stop()));
    rmSync(folder, { recursive: true });
  });
  const live = await world(t, 'select');
  /** @type {(ready: RegExp, words: string[], variables?: object) => Promise<Program>} */
  const start = async (ready, [name, ...words], variables) => {
    const child = spawn(name, words, { cwd: folder, env: { ...live.env, ...variables } });
    const closed = once(child, 'close');
    stops.push(() => (child.kill('SIGKILL'), closed));
    const program = new Program(child, closed);
    await program.logs(ready);
    return program;
  };
  /** @type {(name: string, text: string) => void} */
  const write = (name, text) => writeFileSync(`${folder}/${name}`, text);
  /** @param {string} script */
  const sh = script => live.sh(`cd ${folder}\n${script}`);
  return { ...live, folder, start, write, sh };
}

class Program {
  log = '';

  /** @param {import('node:child_process').ChildProcessWithoutNullStreams} child @param {Promise<unknown[]>} closed */
  constructor(child, closed) {
    this.child = child;
    this.closed = closed;
    for (const stream of [child.stdout, child.stderr]) stream.on('data', bytes => { this.log += bytes; });
  }

  /** @param {RegExp} pattern */
  count(pattern) {
    return this.log.match(new RegExp(pattern, 'g'))?.length ?? 0;
  }

  /** @param {RegExp} pattern */
  logs(pattern, times = 1) {
    return until('a line', () => this.count(pattern) >= times).catch(() => assert.fail(`no ${pattern} in ${this.log}`));
  }

  /** Changes files, and waits for one more such line. @param {RegExp} pattern @param {() => unknown} change */
  async after(pattern, change, signal = true) {
    const before = this.count(pattern);
    change();
    if (signal) this.child.kill('SIGHUP');
    await this.logs(pattern, before + 1);
  }

  /** The status with which a gateway answers. @returns {Promise<number | undefined>} */
  async status(token = '') {
    const url = `http://${this.log.match(/gateway_started.* listen=(\S+)/)?.[1]}/events`;
    const request = get(url, { agent: false, headers: { authorization: `Bearer ${token}` } });
    const [response] = await once(request, 'response');
    response.destroy();
    return response.statusCode;
  }
}

/** @param {string | import('node:crypto').KeyObject} key */
function token(key, kid = 'none') {
  const claims = { scopes: ['a'], exp: Date.now() / 1000 + 900 };
  const text = [{ alg: typeof key === 'string' ? 'HS256' : 'EdDSA', kid }, claims]
    .map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  const signature = typeof key === 'string' ? createHmac('sha256', key).update(text).digest()
    : sign(null, Buffer.from(text), key);
  return `${text}.${signature.toString('base64url')}`;
}

test('docs/setup/rotation.md: every program reconnects with the new passwords of PostgreSQL and Redis', HANG, async t => {
  const { url, superuserUrl, start, write, sh } = await place(t);
  /** @param {string} password */
  const urlWith = password => url.replace(/you:[^@]*/, `rotating${password && ':'}${password}`);
  psql(superuserUrl, `create role rotating login password 'first-password' in role you`);
  sh(`rowbell subscription add worker jobs --type '*'`);
  const port = String(await freePort());
  await start(/Ready to accept/,
    ['redis-server', '--bind', '127.0.0.1', '--port', port, '--requirepass', 'first-password']);
  for (const name of ['database-url', 'direct-url']) write(name, urlWith('first-password'));
  write('redis-url', `redis://:first-password@127.0.0.1:${port}`);
  write('token', 'the-first-password-of-the-console\n');
  write('key', Buffer.alloc(32, 1).toString('base64'));
  const aws = (/** @type {string} */ password) => sh(`aws() { printf '%s\\n' '${password}'; }\n${WRITE_TOKEN}`);
  aws('first-password');

  const files = { DATABASE_URL: '', PGPASSWORD: '', DATABASE_URL_FILE: 'database-url',
    DIRECT_DATABASE_URL_FILE: 'direct-url', REDIS_URL: '', REDIS_URL_FILE: 'redis-url' };
  const programs = await Promise.all([
    start(/dispatcher_started/, ['rowbell-dispatcher', '--lanes', 'sse'], { ...files, ROWBELL_SECRET_KEY_FILE: 'key' }),
    start(/gateway_started/, ['rowbell-gateway', '--auth', 'none', ...LISTEN], files),
    start(/relay_started/, ['rowbell-relay'], files),
    start(/portal_started/, [`${bin}/portal/rowbell-portal`, '--allow-privileged-login',
      '--database-connections=2', ...LISTEN], files),
    start(/worker_listening/, ['rowbell', 'worker', 'jobs', '--', 'true'], files),
    start(/http:/, ['rowbell', 'console', '--token-file', 'token', ...LISTEN], files),
    start(/relay_started/, ['rowbell-relay'], { DATABASE_URL: `${urlWith('')}?passfile=pgpass`, PGPASSWORD: '' }),
  ]);
  const [dispatcher, gateway, relay, portal, worker, page, withToken] = programs;
  await Promise.all([dispatcher, gateway].map(program => program.logs(/redis_connected/)));
  /** @param {string} bearer */
  const run = bearer => fetch(`${page.log.match(/http:\S+/)}run`,
    { method: 'POST', headers: { authorization: `Bearer ${bearer}` }, body: '{"command": "subscription list"}' });

  await dispatcher.after(/file_refused.*SECRET_KEY_FILE.*restart/,
    () => write('key', Buffer.alloc(32, 2).toString('base64')));
  await relay.after(/file_refused.*cut off/, () => write('database-url', 'postgres://rotat'));
  await page.after(/file_refused.*malformed/, () => write('database-url', 'second-password'));
  assert.equal((await (await run('the-first-password-of-the-console')).json()).exit, 0, 'a command gets the old URL');

  const second = String.raw`second-password:5432/?a=%2F\b`, redisCli = `redis-cli -p ${port} --no-auth-warning`;
  psql(superuserUrl, `alter role rotating password '${second}'`);
  sh(`NEW_URL='${urlWith(encodeURIComponent(second))}'\n${WRITE_URL}cat database-url >direct-url`);
  aws(second);
  write('redis-url', `redis://:second-password@127.0.0.1:${port}\r\n`);
  write('token', 'the-second-password-of-the-console\n');
  await Promise.all(programs.slice(0, -1).map(program => program.logs(/file_reloaded.* name=DATABASE_URL_FILE/)));
  await page.logs(/file_reloaded.*token-file/);
  assert.equal((await run('the-first-password-of-the-console')).status, 401);
  assert.equal((await (await run('the-second-password-of-the-console')).json()).exit, 0);

  /** @type {[Program, RegExp][]} */
  const lines = [[dispatcher, /redis_connected/], [gateway, /redis_connected/], [worker, /worker_listening/],
    [relay, /db_connected.*relay-listen/], [relay, /db_connected.*application=rowbell-relay /],
    [dispatcher, /db_connected/], [gateway, /db_connected/], [portal, /db_connected/], [withToken, /db_connected/],
    [worker, /database_connected/]];
  const before = lines.map(([program, line]) => program.count(line));
  sh(`${redisCli} -a first-password config set requirepass second-password
    for type in normal pubsub; do ${redisCli} -a second-password client kill type $type; done`);
  psql(superuserUrl, `select pg_terminate_backend(pid, 60000) from pg_stat_activity where usename = 'rotating'`);
  await Promise.all(lines.map(([program, line], i) => program.logs(line, before[i] + 1)));

  for (const program of programs) {
    await program.after(/signal=SIGHUP/, () => {});
    program.child.kill('SIGTERM');
    assert.deepEqual(await program.closed, [0, null], program.log);
    assert.doesNotMatch(program.log, /(first|second)-password/);
  }
});

test('docs/setup/rotation.md: JWT secrets overlap, can be removed, and outlast a bad file', HANG, async t => {
  const { folder, start, write, sh } = await place(t);
  const [old, next, third] = ['1', '2', '3'].map(digit => `secret, with spaces ${digit.repeat(20)}`);
  const variable = `${'a'.repeat(32)}\n${'b'.repeat(32)}`;
  write('jwt-secret', old);
  const gateway = await start(/gateway_started/, ['rowbell-gateway', '--auth', 'jwt', ...LISTEN],
    { ROWBELL_JWT_SECRET_FILE: 'jwt-secret', ROWBELL_JWT_SECOND_SECRET: variable });
  const admitted = async () =>
    (await Promise.all([old, next, third, variable].map(secret => gateway.status(token(secret))))).join();
  assert.equal(await admitted(), '200,401,401,200');
  await gateway.after(/file_reloaded/, () => sh(`OLD_SECRET='${old}' NEW_SECRET='${next}'\n${WRITE_SECRETS}`));
  assert.equal(await admitted(), '200,200,401,200');

  const bad = ['', `${third}\nsecret, short`, `${third}\n${third}\n${third}`, '\0']
    .map(text => () => write('jwt-secret', text));
  for (const change of [...bad, () => rmSync(`${folder}/jwt-secret`), () => sh('mkfifo jwt-secret')]) {
    await gateway.after(/file_refused/, change);
    const refusals = gateway.count(/file_refused/);
    await gateway.after(/signal=SIGHUP/, () => {});
    assert.equal(await admitted(), '200,200,401,200');
    assert.equal(gateway.count(/file_refused/), refusals);
  }

  // As Kubernetes does it, and without a signal.
  for (const [version, secret, expected] of [['a', third, '401,401,200,200'], ['b', next, '401,200,401,200']]) {
    await gateway.after(/file_reloaded/, () => {
      mkdirSync(`${folder}/${version}`);
      write(`${version}/secret`, `${secret}\r\n`);
      for (const [target, name] of [[version, '..data'], ['..data/secret', 'jwt-secret']]) {
        symlinkSync(target, `${folder}/link`);
        renameSync(`${folder}/link`, `${folder}/${name}`);
      }
    }, false);
    assert.equal(await admitted(), expected);
  }
  await gateway.after(/file_reloaded/,
    () => sh(`touch -r b/secret time; printf '${old}\\r\\n' >b/secret; touch -r time b/secret`), false);
  assert.equal(await admitted(), '200,401,401,200');
  assert.doesNotMatch(gateway.log, /secret, /);

  const plain = await start(/gateway_started/, ['rowbell-gateway', '--auth', 'jwt', ...LISTEN],
    { ROWBELL_JWT_SECRET: variable });
  assert.deepEqual([await plain.status(token(variable)), await plain.status(token('a'.repeat(32)))], [200, 401]);
});

test('docs/setup/rotation.md: the files of --jwt-key and --jwt-jwks are followed', HANG, async t => {
  const { start, write } = await place(t);
  const pairs = [0, 1].map(() => generateKeyPairSync('ed25519'));
  /** @type {Record<string, (i: number) => string>} */
  const texts = {
    '--jwt-key': i => String(pairs[i].publicKey.export({ type: 'spki', format: 'pem' })),
    '--jwt-jwks': i => JSON.stringify({ keys: [{ ...pairs[i].publicKey.export({ format: 'jwk' }), kid: `k${i}` }] }),
  };
  for (const [flag, text] of Object.entries(texts)) {
    write('keys', text(0));
    const gateway = await start(/gateway_started/, ['rowbell-gateway', '--auth', 'jwt', flag, 'keys', ...LISTEN]);
    const status = (/** @type {number} */ i) => gateway.status(token(pairs[i].privateKey, `k${i}`));
    await gateway.after(/file_refused/, () => write('keys', text(1).slice(0, 50)));
    assert.equal(await status(0), 200);
    if (flag === '--jwt-key') await gateway.after(/file_reloaded/, () => write('keys', text(1)));
    else write('keys', text(1)); // an unknown kid makes the gateway read it
    assert.deepEqual([await status(1), await status(0)], [200, 401]);
  }
});

test('docs/setup/rotation.md: the proxy, the callout URL and the authorities are followed', HANG, async t => {
  const { folder, start, write, sh } = await place(t);
  sh(`for name in right other; do openssl req -x509 -newkey ed25519 -nodes -keyout $name.key -out $name.pem \
    -subj /CN=$name -addext subjectAltName=IP:127.0.0.1; done; cp right.pem ca.pem`);
  let path = '', login = '';
  const [key, cert] = ['key', 'pem'].map(end => readFileSync(`${folder}/right.${end}`));
  const application = createTlsServer({ key, cert }, (request, response) => {
    path = String(request.url);
    response.writeHead(403, { connection: 'close' }).end();
  });
  const proxy = createServer().on('connect', (request, client) => {
    login = atob(String(request.headers['proxy-authorization']).slice('Basic '.length));
    const server = connect(port, '127.0.0.1', () => client.write('HTTP/1.1 200 OK\r\n\r\n'));
    client.on('error', () => server.destroy()).pipe(server).on('error', () => client.destroy()).pipe(client);
  });
  const [port, proxyPort] = await Promise.all([application, proxy].map(async server => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => server.close());
    return /** @type {AddressInfo} */ (server.address()).port;
  }));
  /** @param {string} word */
  const writeUrls = word => {
    write('proxy', `http://user:${word}@127.0.0.1:${proxyPort}\n`);
    write('callout', `https://127.0.0.1:${port}/${word}\n`);
  };
  writeUrls('first');
  const gateway = await start(/gateway_started/, ['rowbell-gateway', '--auth', 'callout', '--callout-timeout', '60s',
    '--auth-ca', 'ca.pem', '--auth-ca-only', ...LISTEN],
    { ROWBELL_PROXY_FILE: 'proxy', ROWBELL_CALLOUT_URL_FILE: 'callout' });
  await gateway.after(/file_refused.*PROXY_FILE/, () => write('proxy', 'http://user'));
  await gateway.after(/file_refused.*auth-ca/, () => write('ca.pem', String(cert).slice(0, 100)));
  assert.deepEqual([await gateway.status(), path, login], [403, '/first', 'user:first']);
  await gateway.after(/file_reloaded.*CALLOUT/, () => writeUrls('second'));
  await gateway.logs(/file_reloaded.*PROXY/);
  assert.deepEqual([await gateway.status(), path, login], [403, '/second', 'user:second']);
  await gateway.after(/file_reloaded.*auth-ca/, () => sh('cp other.pem ca.pem'));
  path = '';
  assert.deepEqual([await gateway.status(), path], [200, ''], 'the client is told to come again');
  await gateway.after(/file_reloaded.*auth-ca/, () => sh('cp right.pem ca.pem'));
  assert.equal(await gateway.status(), 403);
});
