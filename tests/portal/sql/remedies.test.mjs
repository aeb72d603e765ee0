// Each refusal that tells a customer what to do is followed, from the state that raised it. links.test.mjs follows "Did you mean".
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { until } from '../../support/world.mjs';
import { HANG, shop } from './shop.mjs';

const OAUTH = { oauth_token_url: 'https://127.0.0.1:1/token', oauth_client_id: 'me', oauth_client_secret: 'hush' };
const HERE = 'https://127.0.0.1:1/', THERE = 'https://127.0.0.1:2/';
const KEYS = { headers: { 'X-Key': 'a', 'X-Team': 'b' } };

/** @param {Promise<{ answer: { detail?: string } }>} call @param {RegExp} words */
const refused = async (call, words) => assert.match((await call).answer?.detail ?? 'it was accepted', words);

/**
 * What the endpoint has, the refused change, the words of the refusal, and each way of following them.
 * @type {[object, object, RegExp, ...object[]][]}
 */
const CHANGES = [
  [KEYS, { url: THERE }, /Enter the headers again, or remove them: X-Key, X-Team\.$/, { headers: { 'X-New': 'c' } }, { headers: null },
    { add_headers: { 'x-key': 'c', 'X-Team': 'd' } }, { remove_headers: ['x-key', 'X-Team'] }],
  [KEYS, { url: THERE, add_headers: { 'x-key': 'c', 'X-New': 'd' } }, /remove them: X-Team\.$/, { remove_headers: ['X-Team'] }],
  [OAUTH, { url: THERE }, /Enter the client secret again/, { oauth_client_secret: 'hush' }, { oauth_token_url: null }],
  [{ ...OAUTH, ...KEYS }, { url: THERE }, /X-Key, X-Team\. Also enter the client secret again/,
    { add_headers: KEYS.headers, oauth_client_secret: 'hush' }],
  [{ ...OAUTH, ...KEYS }, { url: THERE, add_headers: KEYS.headers }, /would get your tokens\. Enter the client secret again/,
    { oauth_client_secret: 'hush' }],
  [{ ...OAUTH, ...KEYS }, { oauth_token_url: THERE }, /token URL has changed\. Enter the client secret again/, { oauth_client_secret: 'hush' }],
  [{}, { ...OAUTH, oauth_token_url: 'https://me:hush@127.0.0.1:1/' }, /Enter them as the client ID and the client secret/, OAUTH],
  [{}, { oauth_token_url: THERE }, /we also need the client ID and the client secret/, OAUTH],
  [{}, { oauth_scope: 'write' }, /Enter a token URL too, or leave the OAuth2 fields empty/, OAUTH, { oauth_scope: '' }],
  [{ headers: { Authorization: 'a' } }, OAUTH, /Remove your own header of that name/, { remove_headers: ['Authorization'] }],
  [OAUTH, { add_headers: { authorization: 'a' } }, /of that name, or the token URL/, { oauth_token_url: null }, { add_headers: {} }],
  [KEYS, { add_headers: { 'x-shop': 'a' } }, /^We set the header X-Shop ourselves\. Remove it/, { add_headers: {} }],
  [KEYS, { add_headers: { host: 'a' } }, /^The headers are not valid.*host/, { add_headers: { 'x-host': 'a' } }],
  [KEYS, { header_names: ['X-Key'] }, /Set headers instead/, { headers: { 'X-Key': 'a' } }],
  [{}, { url: 'http://127.0.0.1:1/' }, /must begin with https:/, { url: THERE }],
  [{}, { url: `${HERE}{{type}}` }, /^Placeholders are not allowed here: the endpoint URL/, { url: `${HERE}type` }],
  [KEYS, { add_headers: { 'X-Id': '{{id}}' } }, /^Placeholders are not allowed here: the headers/, { add_headers: { 'X-Id': 'id' } }],
  [OAUTH, { ...OAUTH, oauth_token_url: `${HERE}{{scope}}` }, /^Placeholders are not allowed here: the token URL/, OAUTH],
  [{}, { condition: '$.new.total' }, /must be a comparison, such as \$\.new\.total > 100\./, { condition: '$.new.total > 100' }],
  [{}, { condition: '$.new.* > 1' }, /name each column, as in \$\.new\.total\./, { condition: '$.new.total > 1' }],
];

test('a refused change is accepted once the customer does what the refusal says', { ...HANG, ...LONG }, async t => {
  const { link } = await shop(t);
  const acme = await link('acme', { options: { allow_http: false, max_endpoints: 100, defaults: { headers: { 'X-Shop': '1' } } } });
  for (const [has, change, words, ...remedies] of CHANGES) {
    for (const remedy of remedies) {
      const at = await acme.add({ url: HERE, ...has });
      await refused(acme.call('change_endpoint', at, change), words);
      const saved = await acme.ok('change_endpoint', at, { ...change, ...remedy });
      assert.equal(saved.url, remedy.url ?? change.url ?? HERE);
    }
  }
  const { answer } = await acme.call('add_endpoint', {}, { ...acme.usual, url: HERE, headers: { 'X-Id': '{{id}}' } });
  assert.deepEqual([answer.status, answer.field], [422, 'headers']);
});

test('the refusals of limits and secrets can be followed', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const acme = await link('acme', { options: { max_endpoints: 2, allow_pull: true, tests_per_hour: 1 } });
  const hook = await acme.add(), pull = await acme.add({ kind: 'pull', url: null });
  for (const at of [hook, pull]) {
    assert.equal((await acme.ok('get_endpoint', at)).old_secret_ends_at, null);
    const { old_secret_ends_at } = await acme.ok('rotate_secret', at, { grace_seconds: 3600 });
    assert.deepEqual(await admin("select round(extract(epoch from $1::timestamptz - now()) / 600) as tenths", old_secret_ends_at), [{ tenths: '6' }]);
    assert.equal((await acme.ok('get_endpoint', at)).old_secret_ends_at, old_secret_ends_at);
    for (let old = 2; old <= 7; old++) await acme.ok('rotate_secret', at);
    await refused(acme.call('rotate_secret', at), /Rotate without a grace period/);
    assert.equal((await acme.ok('rotate_secret', at, { grace_seconds: 0 })).old_secret_ends_at, null);
    await acme.ok('rotate_secret', at);
  }
  await acme.ok('send_test', hook);
  const { retry_after } = await acme.call('send_test', hook);
  await admin('update rowbell.portal_requests set made_at = made_at - make_interval(secs => $1)', retry_after);
  await acme.ok('send_test', hook);

  await refused(acme.call('add_endpoint', {}, acme.usual), /Remove one first/);
  await acme.ok('remove_endpoint', pull);
  await acme.add();

  const plain = await link('plain', { options: { defaults: { signature: 'secret', signature_header: 'X-Token' } } }), at = await plain.add({ url: HERE, ...KEYS });
  await refused(plain.call('rotate_secret', at, { grace_seconds: 60 }), /the old secret must end now/);
  await plain.ok('rotate_secret', at, { grace_seconds: 0 });
  await refused(plain.call('change_endpoint', at, { url: THERE, add_headers: KEYS.headers }), /Send allow_new_secret too/);
  assert.ok((await plain.ok('change_endpoint', at, { url: THERE, add_headers: KEYS.headers, allow_new_secret: true })).secret);
});

test('the refusals to send can be followed, and the events then arrive', { ...HANG, ...LONG }, async t => {
  const { admin, link, receiver, settled } = await shop(t, { delivers: true });
  const options = { defaults: { statuses: { 400: 'reject' } } }, types = ['orders.*', 'audit.seen'];
  const acme = await link('acme', { types, options }), at = await acme.add({ types, ordered: true });
  /** @param {string} path @param {string} type */
  const arrives = (path, type) => until(`${type} at ${path}`, () => receiver.got.some(it => it.path === path && it.type === type));
  receiver.status = 400;
  await admin("insert into orders values (1, 'acme', 1)");
  await admin('update orders set total = 2');
  const [first] = await acme.attempts(at, 1), attempt = { ...at, attempt: first.id };
  await settled();
  receiver.status = 200;

  for (const state of ['paused', 'disabled']) {
    await admin('update rowbell.subscriptions set state = $1 where name = $2', state, at.endpoint);
    await refused(acme.call('retry_attempt', attempt), new RegExp(`is ${state}. Resume it first`));
    await refused(acme.call('replay', at), /Resume it first/);
    await acme.ok('change_endpoint', at, { state: 'active' });
    await acme.ok('replay', at, { dry_run: true });
  }
  await acme.ok('retry_attempt', attempt);
  await arrives('/acme', 'orders.update');
  await settled();

  // The update is held behind a repeat of the create that has failed.
  const [update] = await acme.attempts(at, 3);
  receiver.status = 400;
  await acme.ok('retry_attempt', attempt);
  await until('the repeat has failed', async () => (await acme.ok('get_endpoint', at)).failed_events === 1);
  await acme.ok('retry_attempt', { ...at, attempt: update.id });
  await until('the update is held', async () => (await acme.ok('list_events')).data[0].deliveries[0].wait?.reason === 'order');
  await refused(acme.call('retry_attempt', { ...at, attempt: update.id }), /Retry that one/);
  receiver.status = 200;
  receiver.got.length = 0;
  await acme.ok('retry_attempt', attempt);
  await arrives('/acme', 'orders.update');

  await acme.ok('change_endpoint', at, { state: 'paused', condition: '$.new.total > 1' });
  await admin('update rowbell.subscriptions set condition_aside = true where name = $1', at.endpoint);
  await refused(acme.call('change_endpoint', at, { state: 'active' }), /too slow\. Change it first/);
  await acme.ok('change_endpoint', at, { condition: null });
  await acme.ok('change_endpoint', at, { state: 'active' });
  await admin("insert into orders values (2, 'acme', 1)");
  await arrives('/acme', 'orders.create');

  await acme.ok('change_endpoint', at, { state: 'paused' });
  await admin("select rowbell.record('audit.seen', 'a', '{}', 'acme')");
  await settled();
  const narrow = await link('acme');
  await refused(narrow.call('change_endpoint', at, { types: ['orders.*'] }), /does not offer\. Add a new endpoint/);
  await admin("insert into rowbell.copied_subscriptions select id, false from rowbell.subscriptions where name = $1", at.endpoint);
  await refused(acme.call('send_test', at), /another environment\. Add a new one/);
  const added = await narrow.add({ url: `${receiver.url}/added` });
  await refused(narrow.call('replay', added, { again: true }), /need the time since/);
  await narrow.ok('replay', added, { again: true, since: '2020-01-01T00:00:00Z' });
  await arrives('/added', 'orders.update');

  await admin(`select rowbell.set_type_schema('audit.seen', '{"type": "object", "required": ["a"]}')`);
  const audit = await acme.add({ url: `${receiver.url}/audit`, types });
  await refused(acme.call('send_test', audit, { type: 'audit.seen' }), /Choose another type, or none/);
  await acme.ok('send_test', audit, { type: 'orders.delete' });
  await acme.ok('send_test', audit);
  await Promise.all([arrives('/audit', 'orders.delete'), arrives('/audit', 'rowbell.test')]);
});
