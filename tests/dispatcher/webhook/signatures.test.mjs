// Signatures of one's own, checked by the receivers of other senders, and URLs that are secrets.
import assert from 'node:assert/strict';
import { exec } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { verify as verifyGitHub } from '@octokit/webhooks-methods';
import { Webhook as Standard } from 'standardwebhooks';
import Stripe from 'stripe';
import { Webhook as Svix } from 'svix';
import { root, until } from '../../support/world.mjs';
import { key, sender, serve } from './oauth/parties.mjs';

/** @typedef {{ name: string, body: string, headers: any }} Request */

const SECRET = 'whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw'; // Svix decodes it, and the others take its text
const TYPE = 'orders/paid:ü';
/** @param {string} secret @param {string} content @param {'hex' | 'base64'} encoding */
const hmac = (secret, content, encoding = 'hex', digest = 'sha256') =>
  createHmac(digest, secret).update(content).digest(encoding);
const isRecent = (/** @type {number} */ ms) => assert.ok(Math.abs(Date.now() - ms) < 300_000, String(ms));

/** Each reads only its sender's headers, and throws unless they verify.
 * The names are those of docs/delivery/signatures.md.
 * @type {Record<string, (request: Request, secret: string) => unknown>} */
const RECEIVERS = {
  'Svix': ({ body, headers }, secret) => new Svix(secret).verify(body,
    { 'svix-id': headers['svix-id'], 'svix-timestamp': headers['svix-timestamp'],
      'svix-signature': headers['svix-signature'] }),
  'Stripe': ({ body, headers }, secret) => Stripe.webhooks.constructEvent(body, headers['stripe-signature'], secret),
  'GitHub': async ({ body, headers }, secret) => {
    assert.ok(await verifyGitHub(secret, body, headers['x-hub-signature-256']));
    assert.deepEqual([headers['x-github-delivery'], headers['x-github-event']], [JSON.parse(body).id, encodeURI(TYPE)]);
  },
  'GitHub with SHA-1': ({ body, headers }, secret) =>
    assert.equal(headers['x-hub-signature'], `sha1=${hmac(secret, body, 'hex', 'sha1')}`),
  'Shopify': ({ body, headers }, secret) =>
    assert.equal(headers['x-shopify-hmac-sha256'], hmac(secret, body, 'base64')),
  'Slack': ({ body, headers: { 'x-slack-signature': signature, 'x-slack-request-timestamp': time } }, secret) => {
    isRecent(time * 1000);
    assert.equal(signature, `v0=${hmac(secret, `v0:${time}:${body}`)}`);
  },
  'a sender with `Date.now()`': ({ body, headers: { 'x-signature': signature, 'x-timestamp': time } }, secret) => {
    isRecent(Number(time));
    assert.equal(signature, hmac(secret, `${time}.${body}`));
  },
};

test('receivers of other senders verify the requests, also during a rotation', async t => {
  /** @type {Request[]} */
  const requests = [];
  const s = await sender(t), url = await serve(t, async (request, response) => {
    requests.push({ name: String(request.url).slice(1), body: await text(request), headers: request.headers });
    response.end();
  });
  /** Returns the request that each webhook gets for a new event. */
  const send = async () => {
    requests.length = 0;
    await s.row(`select rowbell.record($1, 'é', '{"note": "{id} {timestamp} ✓"}', scope => 'a')`, TYPE);
    await s.exits(0, 'deliver', '--allow-egress', '127.0.0.1');
    return Object.fromEntries(requests.map(request => [request.name, request]));
  };
  /** @param {string} name @param {object} options */
  const add = (name, options, secret = SECRET) => s.row(`select rowbell.add_webhook($1, $2, array[$3], 'a', $4)`,
    name, `${url}/${name}`, TYPE, { allow_http: true, secret: `plain:${secret}`, ...options });
  await s.row('select rowbell.declare_type($1, webhook => true)', TYPE);
  const manual = readFileSync(`${root}docs/delivery/signatures.md`, 'utf8').split('\n');
  const senders = Object.keys(RECEIVERS);
  const keysOf = (/** @type {string} */ name) =>
    manual.find(line => line.startsWith(`| ${name} |`))?.split('|')[2].replaceAll('`', '');
  s.write(SECRET, 'secret');
  await s.apply('subscriptions:\n' + senders.map((name, i) => `  s${i}: {kind: webhook, url: '${url}/s${i}',
    types: ['${TYPE}'], allow_http: true, secret_file: secret, ${keysOf(name)}}\n`).join(''));
  await add('both-svix', { signature_header: 'svix-signature', id_header: 'svix-id',
    timestamp_header: 'svix-timestamp', standard_headers: true });
  await add('both-stripe', { signature: 'timestamp', signature_header: 'Stripe-Signature', standard_headers: true });
  await add('both-own', { signature: 'body', signature_header: ' Authorization ',
    signature_prefix: 'HMAC {timestamp} ', signature_digest: 'SHA512',
    signature_encoding: 'base64', signature_content: '{id}\n{body}\n{timestamp}',
      timestamp_format: 'iso8601', standard_headers: true }, 'any text');
  await add('batch', { signature: 'body', id_header: 'X-Id', batch_size: 2 });

  const first = await send();
  for (const [i, name] of senders.entries()) await RECEIVERS[name](first[`s${i}`], SECRET);
  assert.deepEqual(Object.keys(first.s0.headers).filter(name => /^webhook-(id|timestamp|signature)/.test(name)), []);
  const { body, headers } = first['both-own'], [word, time, signature] = headers.authorization.split(' ');
  assert.deepEqual([word, time, signature],
    ['HMAC', new Date(headers['webhook-timestamp'] * 1000).toISOString().replace('.000', ''),
    hmac('any text', `${headers['webhook-id']}\n${body}\n${time}`, 'base64', 'sha512')]);
  assert.match(first.batch.headers['x-id'], /^batch_/);
  assert.ok(await verifyGitHub(SECRET, first.batch.body, first.batch.headers['x-hub-signature-256']));

  const next = `whsec_${key(7)}`;
  await s.row(`select count(rowbell.rotate_secret(name, secret => $1)) from rowbell.subscriptions
    where name ~ '^(s[01]|both-.*)$'`, next);
  const rotation = s.sh(`echo ${next} | rowbell subscription rotate-secret s2 --secret-file - 2>&1`);
  assert.match(rotation, /x-hub-signature-256 has room for one signature[^]*the old one no longer signs/);
  const second = await send();
  for (const secret of [SECRET, next]) {
    for (const name of ['s0', 'both-svix']) RECEIVERS.Svix(second[name], secret);
    for (const name of ['s1', 'both-stripe']) RECEIVERS.Stripe(second[name], secret);
    for (const name of ['both-svix', 'both-stripe'])
      new Standard(secret).verify(second[name].body, second[name].headers);
  }
  for (const secret of [`whsec_${btoa('any text')}`, next])
    new Standard(secret).verify(second['both-own'].body, second['both-own'].headers);
  await RECEIVERS.GitHub(second.s2, next);

  await s.row(`select rowbell.set_subscription_customer('batch', 'a')`);
  const rotate = (/** @type {number} */ seconds) => s.row(`select r.*
    from rowbell.portal_link('https://127.0.0.1', 'a', '{*}') l,
    rowbell.portal_request(l.token, 'rotate_secret', '{"endpoint": "batch"}', $1, null) r`, { grace_seconds: seconds });
  assert.match((await rotate(3600)).answer, /only one signature/);
  assert.equal((await rotate(0)).status, 200);

  await t.test('options that no receiver could verify are refused', async () => {
    const own = { signature: 'body' }, oauth = { oauth_token_url: url, oauth_client_id: 'a', oauth_client_secret: 'b' };
    /** @type {[object, RegExp][]} */
    const cases = [
      [{ signature_header: 'X-Sig\r\nX-Evil' }, /signature_header: .* is not a header name/s],
      [{ id_header: 'webhook-a\nb' }, /id_header: .* is not a header name/s],
      [{ type_header: '' }, /type_header: '' is not a header name/],
      [{ type_header: 'x'.repeat(101) }, /at most 100/],
      [{ timestamp_header: 'Content-Length' }, /Content-Length is reserved/],
      [{ id_header: 'X-A', type_header: 'x-a' }, /another header x-a, from (id|type)_header/i],
      [{ id_header: 'X-A', headers: { 'x-a': 'b' } }, /among its custom headers/],
      [{ id_header: 'Webhook-Timestamp' }, /of Rowbell's own/],
      [{ ...own, id_header: 'X-Hub-Signature-256' }, /of Rowbell's own/],
      [{ ...own, signature_header: 'webhook-signature', standard_headers: true }, /of Rowbell's own/],
      [{ ...oauth, signature_header: 'Authorization' }, /of Rowbell's own/],
      [{ signature: 'timestamp', standard_headers: true }, /name another header/],
      [{ signature_encoding: 'hex' }, /signature_encoding needs the signature body or timestamp/],
      [{ ...own, signature_prefix: 'a\r\nX-Evil: ' }, /printable ASCII/],
      [{ ...own, signature_prefix: '{body}' }, /only the placeholders/],
      [{ ...own, signature_content: '{{body}}' }, /only the placeholders/],
      [{ ...own, signature_content: '{timestamp}' }, /needs \{body\} once/],
      [{ ...own, signature_content: '' }, /needs \{body\} once/],
      [{ ...own, timestamp_format: 'milliseconds' }, /needs timestamp_header/],
      [{ type_header: 'X-Type', batch_size: 2 }, /several types/],
    ];
    for (const [options, message] of cases)
      await assert.rejects(add('bad', options), { code: '22023', message }, JSON.stringify(options));
    await assert.rejects(s.set('s0', { add_headers: { 'SVIX-ID': '1' } }), /among its custom headers/);
  });

  await t.test('an export keeps each signature', async () => {
    s.write((await s.exits(0, 'export')).out);
    assert.deepEqual(await s.plan(), []);
  });
});

const MARKER = 'Zq7Marker9xK2';

test('nothing shows the path of a secret URL', async t => {
  /** @type {string[]} */
  const paths = [], shown = [];
  const s = await sender(t), origin = await serve(t, (request, response) => {
    const path = String(request.url);
    paths.push(path);
    response.writeHead(path.includes('/moved/') ? 301 : 404, { location: `https://new.example${path}` })
      .end(`Cannot POST ${path} or ${encodeURIComponent(path).toLowerCase()} or ${path.slice(0, -3)}`);
  });
  const urlOf = (/** @type {string} */ name) => `${origin}/${name}/${MARKER}?key=${MARKER}`,
    owner = s.url, support = s.url.replace('//you:', '//support:');
  /** Runs a command line, and keeps what it prints. @param {string} line */
  const run = async (line, url = owner) => {
    const env = { ...s.env, DATABASE_URL: url, ROWBELL_ALLOW_EGRESS: '127.0.0.1', ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1',
      HOOK: urlOf('variable'), S: SECRET };
    const { stdout, stderr } = await promisify(exec)(`${line}; true`, { cwd: s.folder, env });
    shown.push(stdout + stderr);
    return stdout + stderr;
  };
  s.sql(`create role support login password '${new URL(s.url).password}' in role rowbell_operator`);
  const entry = { kind: 'webhook', types: ['ping'], scope: 'a', allow_http: true, secret_url: true, secret: '${S}',
    statuses: { 404: 'reject' } };
  const subscriptions = {
    variable: { ...entry, url: `\${HOOK:-${urlOf('default')}}` }, literal: { ...entry, url: urlOf('literal') },
    half: { ...entry, url: `\${ORIGIN:-${origin}}/half/${MARKER}` },
  };
  await run(`echo '${JSON.stringify({ subscriptions })}' > rowbell.yaml
    rowbell plan; rowbell plan --json; rowbell apply --json`);
  for (const name of ['typed', 'moved'])
    await run(`rowbell subscription add webhook ${name} '${urlOf(name)}' --type ping --scope a \
      --allow-http --secret-url --status 301=reject,404=reject`);
  await s.row(`select rowbell.set_subscription_customer('moved', 'a')`);

  const processes = [s.dispatcher(), s.start('rowbell-relay', '--log-level', 'debug')];
  await s.ping('a');
  await until('all have failed', async () =>
    (await s.row(`select count(*) from rowbell.job_states where state = 'poisoned'`)).count === '5');
  for (const running of processes) await running.stop();
  assert.deepEqual(paths.sort(), ['half', 'literal', 'moved', 'typed', 'variable'].map(name =>
    `/${name}/${MARKER}${name === 'half' ? '' : `?key=${MARKER}`}`));

  const { id } = await s.row(`select id from rowbell.recorded_events() where type = 'ping'`);
  for (const command of ['subscription show typed', 'subscription test typed', 'subscription test moved',
    'attempt list', 'attempt errors', 'job list',
    `job show typed ${id}`, `event show ${id}`, 'status', 'doctor', 'history']) {
    assert.match(await run(`rowbell ${command} --json`), /^[[{]/);
  }
  assert.ok((await run('rowbell subscription list')).includes(`${origin}/...`));
  assert.match(shown.join(), /Cannot POST \/\*+ or /);
  assert.match(await run('rowbell subscription test typed', support), /its URL is a secret/);
  assert.doesNotMatch(await run(`rowbell subscription list --search ${MARKER.slice(0, 4)}`, support), /typed/);
  shown.push(JSON.stringify(await s.row(`select r.* from rowbell.portal_link('https://127.0.0.1', 'a', '{ping}') l,
    rowbell.portal_request(l.token, 'get_endpoint', '{"endpoint": "moved"}', '{}', null) r`)),
      s.sql('select rowbell.export()'));
  assert.equal(s.sql(`select count(*) from rowbell.plan(rowbell.export()) p where p.action <> 'none'`), '0');

  // Neither a mistake nor an operator's change reveals it.
  for (const url of [urlOf('a b'), urlOf('x').slice('http://'.length), urlOf('x').replace('/x/', '\\')]) {
    assert.match(await run(`rowbell subscription set typed --url '${url}'`), /is not a URL/);
  }
  assert.match(await run('rowbell subscription set typed --unset allow-http'), /is not https/);
  assert.match(await run(`rowbell subscription set typed --url ${origin}/...`), /give the whole URL/);
  assert.match(await run('rowbell subscription set typed --unset secret-url', support), /give the URL again/);
  const exported = await run('rowbell export > rowbell.yaml; cat rowbell.yaml');
  assert.deepEqual(exported.match(/ url: .*/g)?.map(line => line.replace(/["']/g, '')),
    [' url: null', ' url: null', ' url: null', ' url: ${HOOK}']);
  assert.doesNotMatch(await run('rowbell plan; rowbell apply --adopt'), /url|rror/i);
  assert.match(await run('sed -i /secret_url/d rowbell.yaml; rowbell apply', support), /give the URL again/);
  assert.equal((await s.stored('literal')).settings.url, urlOf('literal'));

  // Only one column has it.
  shown.push(s.sql(`select query_to_xml(format('select to_jsonb(t) - %L from %s t',
    case relname when 'subscriptions' then 'settings' else '' end,
    oid::regclass), true, false, '') from pg_class
      where relnamespace = 'rowbell'::regnamespace and relkind in ('r', 'p', 'v')`));
  const lines = [...shown, ...processes.map(({ log }) => log)].join('\n').split('\n');
  assert.deepEqual(lines.filter(line => /marker/i.test(line)), []);
});
