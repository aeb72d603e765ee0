// Dispatchers seal the secrets that were stored plain.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Webhook } from 'standardwebhooks';
import { until } from '../../support/world.mjs';
import { CLIENT_SECRET, key, partner, sender } from '../../dispatcher/webhook/oauth/parties.mjs';

const GIVE = `select rowbell.set_subscription_customer(name, name) from rowbell.subscriptions where name like 'customer%'`;

test('a dispatcher seals what customers and SQL have stored, and passes locked endpoints by', async t => {
  const s = await sender(t), to = await partner(t), holder = await s.connect();
  const isPlain = async (/** @type {string} */ name) => JSON.stringify(await s.stored(name)).includes('plain:');
  // They fill a whole step.
  await s.row(`select rowbell.add_webhook('customer-' || n, $1, '{ping}', 'other', '{"allow_http": true}')
                 from generate_series(1, 100) n`, to.url);
  await s.add('own', to);
  const secrets = [await s.add('customer', to), s.sql(`select rowbell.rotate_secret('customer')`)];
  await s.row(GIVE);
  await holder('begin');
  await holder(`select from rowbell.subscriptions where name like 'customer-%' for update`);

  s.sql(`create role sender login password '${new URL(s.url).password}' in role rowbell_dispatcher`);
  Object.assign(s.env, { ROWBELL_SECRET_KEY: key(1), DATABASE_URL: s.url.replace('//you:', '//sender:') });
  const dispatcher = s.dispatcher();
  await until('it is sealed', async () => !await isPlain('customer'));
  assert.match((await s.stored('customer')).secrets[1], /^until=\d+;sealed:2:/);

  // A secret under a key that this dispatcher lacks stays as it is.
  const foreign = 'sealed:2:0123456789abcdef:AAAA';
  await holder(`select rowbell.rotate_secret('customer-1', secret => $1)`, foreign);
  await holder('commit');
  const { status } = await s.row(`select r.status
    from rowbell.portal_link('https://127.0.0.1', 'customer', '{ping}', options => '{"allow_http": true}') l,
         rowbell.portal_request(l.token, 'change_endpoint', '{"endpoint": "customer"}', $1, null) r`, { oauth_client_secret: CLIENT_SECRET });
  assert.equal(status, 200);
  for (const name of ['customer', 'customer-1', 'customer-100']) await until(`${name} is sealed`, async () => !await isPlain(name));
  assert.equal((await s.stored('customer-1')).secrets[0], foreign);
  assert.equal(await isPlain('own'), false);
  assert.equal(await s.row('select * from rowbell.sealing_due(0, 1)'), undefined);

  await s.ping('customer');
  s.sh('rowbell-relay --once');
  await until('the delivery', () => to.accepted().length === 1);
  for (const secret of secrets) new Webhook(secret).verify(to.requests[0].body, to.requests[0].headers);
  assert.doesNotMatch(dispatcher.log, /sealing_failed|hush|whsec_/);
});

test('sealing undoes no change that was made since the secrets were read', async t => {
  const s = await sender(t);
  await s.add('customer', await partner(t));
  await s.row(GIVE);
  const after = { signing: ['sealed:2:0123456789abcdef:AAAA'], oauth_client_secret: ['sealed:2:0123456789abcdef:BBBB'] };
  const isStoredDespite = async (/** @type {() => Promise<unknown>} */ change) => {
    const { id, digest } = await s.row('select * from rowbell.sealing_due(0, 1)');
    await change();
    return (await s.row('select rowbell.sealing_store($1, $2, $3) as stored', id, digest, after)).stored;
  };
  assert.equal(await isStoredDespite(() => s.row(`select rowbell.rotate_secret('customer', '0s')`)), false);
  assert.equal(await isStoredDespite(() => s.set('customer', { oauth_client_secret: 'new' })), false);
  assert.equal(await isStoredDespite(() => s.set('customer', { oauth_scope: 'read' })), true);
  assert.equal((await s.stored('customer')).settings.oauth_scope, 'read');
});
