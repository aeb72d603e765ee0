// The options that a link gives to new endpoints (schema/portal/defaults.sql).
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { test } from 'node:test';
import { promisify } from 'node:util';
import Ajv from 'ajv/dist/2020.js';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

const BODY = '{"total": "{{data.new.total}}", "event": "{{type}}"}';
const DEFAULTS = { body: BODY, signature: 'body', signature_header: 'X-Shop-Signature', retry: [1000, 2000] };

test('a new endpoint gets the body and the signature of its link, as the catalog shows them', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver, settled } = await shop(t, { delivers: true });
  const acme = await link('acme', { options: { defaults: DEFAULTS, expire_after: '2 days' } });
  assert.equal((await acme.ok('get_session')).has_fixed_body, true);
  const added = await acme.ok('add_endpoint', {}, acme.usual);
  assert.deepEqual([added.include, added.expire_after_seconds, added.secrets_overlap], [['total'], 2 * 86400, false]);
  assert.deepEqual(await admin(`select settings -> 'retry' as retry from rowbell.subscriptions where name = $1`, added.id),
    [{ retry: [1000, 2000] }]);

  await admin("insert into orders values (1, 'acme', 25, 5)");
  await settled();
  const { body, headers } = receiver.last;
  assert.equal(body, '{"total": 25, "event": "orders.create"}');
  assert.equal(headers['x-shop-signature'], `sha256=${createHmac('sha256', added.secret).update(body).digest('hex')}`);

  const shown = (await acme.ok('list_types')).data.find(({ type }) => type === 'orders.create');
  assert.match(shown.body_example, /^\{"total": \d+, "event": "orders.create"\}$/);
  const fits = new Ajv({ strict: false }).compile(shown.body_schema);
  assert.deepEqual([body, shown.body_example, '{"total": "25", "event": "orders.create"}'].map(it => fits(JSON.parse(it))),
    [true, true, false]);
});

test('a customer changes no default, and a fixed body keeps its columns whatever the types', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  await admin(`create table notes (id int primary key, tenant text);
    select rowbell.publish_table('notes', '{"scope": "tenant", "webhook": true}')`);
  const types = ['orders.*', 'notes.*'], plain = await link('acme', { types });
  const acme = await link('acme', { types, options: { defaults: { ...DEFAULTS, type_header: 'X-Shop-Event' } } });
  const included = async (at, changes, by = acme) => (await by.ok('change_endpoint', at, changes)).include;
  const at = await acme.add({ types: ['notes.*'] }), earlier = await plain.add();
  assert.deepEqual(await included(at, { types }), ['total']);
  assert.deepEqual(await included(at, { include: null }), ['total']);
  const narrow = await link('acme', { types, include: [] });
  assert.equal(await narrow.code('change_endpoint', at, { include: null }), 'not_offered', 'the template would send null');
  assert.deepEqual(await included(at, { types: ['notes.create'] }), []);
  assert.deepEqual(await included(earlier, { types }), []);
  assert.equal((await plain.ok('list_types')).data[0].body_schema, null);

  for (const [changes, code, detail] of [
    [{ body: '{}' }, 'invalid', /body/], [{ signature_header: 'X-Mine' }, 'invalid', /signature_header/],
    [{ include: ['margin'] }, 'not_offered', /margin/], [{ types: [5] }, 'invalid', /types/],
    [{ headers: { 'x-shop-signature': 'forged' } }, 'invalid', /We set the header X-Shop-Signature/],
    [{ batch_size: 5 }, 'invalid', /Batches are not available/],
  ]) {
    for (const { answer } of [await acme.call('change_endpoint', at, changes), await acme.call('add_endpoint', {}, { ...acme.usual, ...changes })]) {
      assert.equal(answer.code, code, JSON.stringify(answer));
      assert.match(answer.detail, detail);
    }
  }
  await assert.rejects(admin('select rowbell.set_webhook($1, $2)', at.endpoint, { body: '{"a": "{{data.nope}}"}' }), /has no data.nope/);
  await admin('update rowbell.installation set most_per_owner = 2');
  assert.match((await acme.call('add_endpoint', {}, acme.usual)).reason, /which is the limit/);
});

test('a link refuses defaults that are wrong, or that read more than it offers', { ...HANG, ...LONG }, async t => {
  const { link } = await shop(t);
  for (const [defaults, message, more] of [
    ['body', /must be a JSON object/], [{ retry: '5s' }, /retry must be an array/],
    [{ body: { total: 1 } }, /body must be/], [{ body: '{"a": {{type}}}' }, /not JSON/],
    [{ body: '{"a": "{{data.new.totl}}"}' }, /the nearest is data.new.total/],
    [{ body: '{"a": "{{data.new.margin}}"}' }, /has no data.new.margin/],
    [{ signature_digest: 'sha1' }, /standard signature is fixed/], [{ format: 'supabase' }, /offer their columns/, { include: [] }],
    [{ expire_after_ms: 60000 }, /not both/, { options: { expire_after: '1 day', defaults: { expire_after_ms: 60000 } } }],
    [{ headers: 'x' }, /headers must be/], [{ headers: { Host: 'x' } }, /Host is reserved/], [{ headers: { A: 'x\ny' } }, /line break/],
    [{ headers: { A: 'x', a: 'y' } }, /another header/], [{ headers: { A: 'x' }, type_header: 'a' }, /another header/],
    [{ headers: { A: 'x' }, fixed_headers: { B: 'y' } }, /not both/],
    ...['url', 'include', 'scope', 'all_scopes', 'secret', 'allow_http', 'client_key', 'oauth_scope', 'topic']
      .map(key => [{ [key]: 'x' }, /cannot be a default: these can: .*signature/]),
  ]) await assert.rejects(link('acme', { options: { defaults }, ...more }), message, JSON.stringify(defaults));
});

test('the headers of a link stay, whatever the customer does with its own', HANG, async t => {
  const { admin, env, link, receiver } = await shop(t);
  const acme = await link('acme', { options: { defaults: { headers: { 'X-Algorithm': 'hmac', 'User-Agent': 'Shop/2' } } } });
  const at = await acme.add({ url: 'https://former.example/', headers: { 'X-Key': 'first' } });
  let id = 0;
  for (const [changes, own] of [[{ ...acme.usual, headers: { 'X-Key': 'second' } }, 'second'], [{ headers: null }, undefined]]) {
    assert.deepEqual((await acme.ok('change_endpoint', at, changes)).header_names, own ? ['X-Key'] : []);
    await admin("insert into orders values ($1, 'acme', 25, 5)", ++id);
    await promisify(execFile)('rowbell', ['deliver', '--allow-egress', '127.0.0.1'], { env });
    const { headers } = receiver.last;
    assert.deepEqual([headers['x-algorithm'], headers['user-agent'], headers['x-key']], ['hmac', 'Shop/2', own]);
  }
  await acme.ok('change_endpoint', at, { url: 'https://next.example/' });
  const clash = { headers: { 'x-algorithm': 'none' } };
  for (const { answer } of [await acme.call('change_endpoint', at, clash), await acme.call('add_endpoint', {}, { ...acme.usual, ...clash })]) {
    assert.deepEqual([answer.field, answer.detail], ['headers', 'We set the header X-Algorithm ourselves. Remove it from your headers.']);
  }
});

test('an import and a file give fixed headers, which stay readable when others are sealed', { ...HANG, ...LONG }, async t => {
  const { admin, sh } = await shop(t);
  const run = script => sh(`export ROWBELL_SECRET_KEY=${'k'.repeat(42)}A=; cd "$(mktemp -d)"; trap 'rm -r "$PWD"' EXIT; ${script}`);
  const imported = header => run(`echo '{"customer": "acme", "url": "https://acme.example/", "headers": {"${header}": "own"}}' |
    rowbell endpoint import - --type orders.create --new-secrets --fixed-header 'X-Algorithm: hmac'`);
  assert.throws(() => imported('x-algorithm'), /another header X-Algorithm, among its custom headers/);
  imported('X-Key');
  const [{ settings }] = await admin("select settings from rowbell.subscriptions where customer = 'acme'");
  assert.deepEqual([settings.fixed_headers, Object.keys(settings.headers['X-Key'])], [{ 'X-Algorithm': 'hmac' }, ['sealed']]);

  const exported = run(`export VERSION=2
    echo 'subscriptions: {own: {kind: webhook, url: "https://own.example/", types: [orders.create],
      fixed_headers: {X-Algorithm: hmac, X-Version: "\${VERSION}"}}}' >rowbell.yaml
    rowbell apply >log; rowbell export >again.yaml; rowbell plan -f again.yaml >log; cat again.yaml`);
  assert.match(exported, /X-Version: \$\{VERSION\}\s+X-Algorithm: hmac/);
});

test('a template sends the id and the URL of each endpoint, but no URL that is a secret', HANG, async t => {
  const { admin, app, link, receiver, settled } = await shop(t, { delivers: true });
  const body = '{"id": "{{endpoint.id}}", "to": "{{endpoint.url}}"}';
  const acme = await link('acme', { options: { defaults: { body } } });
  const urls = ['first', 'second?x=1'].map(path => `${receiver.url}/${path}`);
  const [first, second] = [await acme.add({ url: urls[0] }), await acme.add({ url: urls[1] })];
  await admin("insert into orders values (1, 'acme', 25, 5)");
  await acme.ok('send_test', first);
  await settled();
  assert.deepEqual(receiver.got.map(({ path, id, to }) => [path, id, to]).sort(),
    [['/first', first.endpoint, urls[0]], ['/first', first.endpoint, urls[0]], ['/second?x=1', second.endpoint, urls[1]]]);
  const [shown] = (await acme.ok('list_types')).data, fits = new Ajv({ strict: false }).compile(shown.body_schema);
  assert.deepEqual([JSON.parse(shown.body_example), { id: 1, to: '' }].map(it => fits(it)), [true, false]);

  const set = changes => app('select rowbell.set_webhook($1, $2)', first.endpoint, changes), refusal = /cannot send the URL/;
  await assert.rejects(set({ body: '"{{endpoint.secret}}"' }), /has no endpoint.secret/);
  await assert.rejects(set({ secret_url: true }), refusal);
  await set({ secret_url: true, body: '"{{endpoint.id}}"' });
  await assert.rejects(set({ bodies: { 'orders.*': '"{{ endpoint }}"' } }), refusal);
  await assert.rejects(link('acme', { options: { defaults: { body, secret_url: true } } }), refusal);
  await assert.rejects(admin("select rowbell.add_webhook('w', 'https://w.example/', '{*}', 'acme', $1)",
    { body: '"{{previous_object}}"' }), /has no previous_object/);

  // The renderer does not rely on these checks.
  for (const [url, sent] of [[urls[0], `${receiver.url}/...`], ['https://ann:pass@w.example/', null]]) {
    await admin('update rowbell.subscriptions set settings = settings || $2 where name = $1', first.endpoint, { body, url });
    assert.equal(JSON.parse((await app('select rowbell.preview_body($1) as body', first.endpoint))[0].body).to, sent);
  }
});
