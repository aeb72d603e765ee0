// An application's database without Rowbell, its rowbell.yaml, a receiver, and ways to run `rowbell serve` on them.
import assert from 'node:assert/strict';
import { createHmac } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { get } from 'node:http';
import { tmpdir } from 'node:os';
import { output, server, world } from '../../release/package/world.mjs';
import { openReceiver } from '../../support/receiver.mjs';
import { until } from '../../release/surface/build.mjs';

export { until };
export const HANG = { timeout: 600_000 };
export const SECRET = `whsec_${Buffer.alloc(32, 1).toString('base64')}`;
export const JWT_SECRET = 'a-secret-of-the-stream-with-32-bytes';
export const STREAM = `ROWBELL_AUTH=jwt ROWBELL_JWT_SECRET=${JWT_SECRET}`;

export function tokenOf(scope) {
  const signed = [{ alg: 'HS256' }, { scopes: [scope], exp: Math.floor(Date.now() / 1000) + 3000 }]
    .map(part => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', JWT_SECRET).update(signed).digest('base64url')}`;
}

// Unlike fetch, it can choose its Host and its own address.
export const open = async (url, options) => (await once(get(url, { agent: false, ...options }), 'response'))[0];

let logins = 0;
export async function application(t) {
  const shell = world(t), folder = mkdtempSync(`${tmpdir()}/rowbell-serve-`), name = shell.sql('select current_user');
  t.after(() => rmSync(folder, { recursive: true }));
  const admin = statement => output('psql', '-qXAt', `${server}/postgres`, '-c', statement);
  const urlOf = login => `postgres://${login}:x@${new URL(server).host}/${name}`;

  // A request is answered when `gate` resolves.
  const receiver = { requests: [], gate: null };
  const hooks = await openReceiver(t, async request => {
    if (request.body) receiver.requests.push({ ...request, subject: JSON.parse(request.body).subject });
    await receiver.gate;
  });
  receiver.url = hooks.url;
  receiver.gets = (path, subject) =>
    until(`${subject} at ${path}`, () => receiver.requests.find(request => request.path === path && request.subject === subject));

  writeFileSync(`${folder}/rowbell.yaml`, `tables: {posts: {scope: title}}
subscriptions:
  partner: {kind: webhook, url: "${receiver.url}/partner", allow_http: true, deadline: 20s, types: [posts.*], secret: "\${PARTNER_SECRET}"}
`);
  const env = `env -C ${folder} -u REDIS_URL ROWBELL_LISTEN= PORT= ROWBELL_ALLOW_EGRESS=127.0.0.1 ROWBELL_ALLOW_CUSTOMER_EGRESS=127.0.0.1 `
    + `PARTNER_SECRET=${SECRET} `
    + `ROWBELL_SECRET_KEY=${Buffer.alloc(32, 2).toString('base64')}`;
  const start = command => shell.start(`${env} ${command}`);
  const run = (command, ...expected) => shell.run(`${env} ${command}`, ...expected);
  return {
    sql: shell.sql, admin, name, url: urlOf(name), folder, receiver, start, run,
    install: () => run('rowbell apply --migrate --no-roles'),
    // Returns the URL of a new login that may only use the schema.
    login() {
      const login = `t_serve_${process.pid}_${logins++}`;
      admin(`create role ${login} login password 'x'`);
      t.after(() => admin(`drop role ${login}`));
      shell.sql(`grant usage on schema rowbell to ${login}`);
      return urlOf(login);
    },
    link: (base, customer) =>
      shell.sql(`select link from rowbell.portal_link('${base}', '${customer}', '{posts.*}', options => '{"allow_http": true}')`),
    async serve(variables = '', flags = '') {
      const serve = start(`${variables} rowbell serve ${flags}`);
      const { 1: listen, input: log } = await serve.prints(/event=serve_started .*listen="?([^\s"]+)"? .*\n/);
      const children = [...log.matchAll(/child_started .*program=(?:rowbell-|"the )(\w+).* pid=(\d+)/g)];
      return Object.assign(serve, {
        log, url: `http://127.0.0.1:${listen.split(':').at(-1)}`,
        pids: Object.fromEntries(children.map(([, program, pid]) => [program, Number(pid)])),
        // Waits until the status and the body of /readyz match, as in "200 ok".
        readyz: pattern => until(`/readyz to match ${pattern}`, async () => {
          const answer = await fetch(`${serve.url}/readyz`);
          return pattern.test(`${answer.status} ${await answer.text()}`);
        }),
        async stop() {
          serve.kill('SIGTERM');
          assert.equal(await serve.ended, 0, (await serve.prints(/^/)).input);
        },
      });
    },
  };
}
