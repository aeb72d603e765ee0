// The commands of docs/delivery/portal.md, in order, with the README's login. Only ports and the database's address are replaced.
// page.test.mjs runs the example of the frame, which is in docs/delivery/portal-embedding.md.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { test } from 'node:test';
import { blocks, freePort, psql, until, world } from '../support/world.mjs';
import { inNewFolder, writing } from '../support/declarations.mjs';
import { openReceiver } from '../support/receiver.mjs';

const ports = { 3000: await freePort(), 8090: await freePort() };
const withPorts = text => text.replace(/\b(3000|8090)\b/g, port => ports[port]);
const [FILE] = blocks('docs/delivery/portal.md', 'yaml');
const [START, API, PULL, LIST, REMOVE, SERVE, ...OTHER_SHELL] = blocks('docs/delivery/portal.md', 'sh').map(withPorts);
const [WRITE, VIEW, OWN_BODY, GIVE, REVOKE, ...OTHER_SQL] = blocks('docs/delivery/portal.md', 'sql');
const [LOGIN] = blocks('docs/setup/production.md', 'sql').filter(block => block.includes('create role portal '));

// Reads the endpoints, or adds one, with the token in a command's output.
const endpoints = (output, added) => fetch(withPorts('http://127.0.0.1:8090/api/v1/endpoints'),
  { method: added ? 'POST' : 'GET', headers: { authorization: `Bearer ${output.match(/rbp_\w+/)}`, connection: 'close' },
    body: JSON.stringify(added) });

// Runs a script that leaves a server running, until its output matches each pattern.
async function serve(t, env, script, ...patterns) {
  const bash = spawn('bash', ['-ec', `trap 'kill $(jobs -p); wait' EXIT; exec 2>&1\n${script}\ncat`], { env });
  const closed = once(bash, 'close'), stop = () => (bash.stdin.end(), closed);
  t.after(stop);
  let output = '';
  bash.stdout.on('data', chunk => output += chunk);
  await until(script, () => bash.exitCode !== null || patterns.every(pattern => pattern.test(output)), 3);
  assert.equal(bash.exitCode, null, output);
  return { output, stop };
}

test('docs/delivery/portal.md leads from an empty database to a link, and on to production', { timeout: 600_000 }, async t => {
  assert.deepEqual([...OTHER_SHELL, ...OTHER_SQL], [], 'each block is run here');
  assert.equal(START.match(/^\S/gm).length, 4);
  const { env, sh, sql, url, superuserUrl } = await world(t, 'select', [], { migrated: false, roles: false });
  const received = [];
  await openReceiver(null, ({ body }) => (received.push(JSON.parse(body).data.new), [200, {}, 'thanks']), { port: ports[3000] });

  const start = inNewFolder(t, writing(FILE) + START.replace('rowbell dev', '$& --listen 127.0.0.1:0'));
  const dev = await serve(t, env, start, /#token=/, /customer portal: http/);
  const [link] = dev.output.match(/http\S+#token=\w+/);
  assert.match(await (await fetch(link)).text(), /portal\.js/);
  const hooks = { url: withPorts('http://127.0.0.1:3000/hooks'), types: ['orders.*'], include: ['total'] };
  assert.equal((await endpoints(link, hooks)).status, 201);
  sql(WRITE);
  await until('all is delivered', () => received.length > 0 && sql('select count(*) from rowbell.job_states') === '0');
  assert.deepEqual(received, [{ total: 25 }]);
  const read = async path => (await fetch(withPorts(`http://127.0.0.1:8090/api/v1${path}`),
    { headers: { authorization: `Bearer ${link.match(/rbp_\w+/)}`, connection: 'close' } })).json();
  const attempts = `/endpoints/${(await read('/endpoints')).data[0].id}/attempts`;
  assert.equal((await read(`${attempts}/${(await read(attempts)).data[0].id}`)).answer, 'thanks');
  assert.equal((await endpoints(sql(VIEW), hooks)).status, 403);
  assert.match(sql(OWN_BODY), /#token=/);

  const added = JSON.parse(sh(API));
  assert.match(added.secret, /^whsec_/);
  assert.deepEqual(JSON.parse(sh(API)), { ...added, secret: null });
  assert.deepEqual(JSON.parse(sh(PULL)).data.map(({ body }) => body.scope), ['initech']);
  sql(GIVE);
  assert.match(sh(LIST), /acme-erp/);
  sql(REVOKE);
  assert.equal((await endpoints(link)).status, 401);
  sh(REMOVE);
  await dev.stop();

  psql(superuserUrl, LOGIN);
  const portal = await serve(t, env, `${SERVE.replace('host/app', url.split('@')[1]).trim()} &`, /portal_started/);
  const { data } = await (await endpoints(sql(VIEW))).json();
  assert.deepEqual(data.map(endpoint => endpoint.url), [hooks.url]);
  await portal.stop();

  assert.equal(data[0].expire_after_seconds, 5 * 86400);
  assert.match(sh('rowbell subscription set --all-customers --expire-after 5d'), /^3 subscriptions changed/);
});
