// A command or a dispatcher with a wrong or missing ROWBELL_SECRET_KEY stores nothing (docs/setup/secrets.md).
// Neither does a deploy with a wrong ROWBELL_ENVIRONMENT.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../support/world.mjs';
import { key, sender, serve } from '../../dispatcher/webhook/oauth/parties.mjs';
import { LONG } from '../../support/long.mjs';
import { secret } from '../../cli/apply/project.mjs';

const [RIGHT, OTHER, NONE] = [key(1), key(2), ''];
const LACKS = /stored secrets are sealed under key \w{16}, which ROWBELL_SECRET_KEY lacks/;
const UNSEALS = /plain text would replace what is sealed.*--unsealed/;

/** An installation whose webhook `chat` is sealed under RIGHT. @param {import('node:test').TestContext} t */
async function sealed(t) {
  const s = await sender(t);
  /** @type {string[]} */
  const requests = [];
  const url = await serve(t, ({ url, headers }, response) => {
    requests.push(`${url} ${headers['x-a']}`);
    response.end();
  });
  /** Returns all output. @param {string} keys @param {string} line */
  const cli = async (keys, line, status = 0) => {
    s.env.ROWBELL_SECRET_KEY = keys;
    const { out, error } = await s.exits(status, ...line.split(' '));
    return out + error;
  };
  const all = () => s.sql(`select (select json_agg(s order by id) from rowbell.subscriptions s),
    (select json_agg(m) from rowbell.managed m), (select count(*) from rowbell.event_types)`);
  const file = `subscriptions:
    chat: {kind: webhook, url: '${url}/hush', secret_url: true, allow_http: true, types: ping,
           secret: '\${SECRET}', headers: {X-A: hush}}\n`;
  Object.assign(s.env, { SECRET: secret('A'), ROWBELL_ALLOW_EGRESS: '127.0.0.1', ROWBELL_ALLOW_CUSTOMER_EGRESS: '127.0.0.1' });
  s.write(file);
  s.write('hush\n', 'password');
  await cli(RIGHT, 'apply');
  return {
    ...s, url, file, cli, all,
    /** @param {string} keys @param {string} line @param {RegExp} message */
    refused: async (keys, line, message, status = 2) => {
      const before = all();
      assert.match(await cli(keys, line, status), message, line);
      assert.equal(all(), before, line);
    },
    delivers: async (/** @type {string} */ keys) => {
      await s.ping('acme');
      const log = await cli(keys, 'deliver');
      assert.deepEqual([...new Set(requests.splice(0))], ['/hush hush'], log);
      return log;
    },
    /** Starts a dispatcher, and waits for its first attempt. */
    running: async (/** @type {string} */ keys) => {
      s.env.ROWBELL_SECRET_KEY = keys;
      const dispatcher = s.dispatcher(), count = () => s.sql('select count(*) from rowbell.attempts'), before = count();
      await s.ping('acme');
      s.sh('rowbell-relay --once');
      await until('an attempt', () => count() !== before);
      return dispatcher;
    },
  };
}

test('keys: an apply with another key or none changes nothing', async t => {
  const s = await sealed(t);
  s.write(`${s.file}types: {pong: {}}`);
  for (const command of ['plan', 'apply']) {
    await s.refused(OTHER, command, LACKS);
    await s.refused(NONE, command, UNSEALS);
  }
  await s.delivers(RIGHT);
});

test('keys: every command that stores a secret is checked, and no other', LONG, async t => {
  const s = await sealed(t), add = `subscription add webhook new ${s.url} --type ping --allow-http`;
  await s.cli(RIGHT, 'subscription add redis bus 127.0.0.1:1 --type ping --password-file password');
  for (const line of [
    'serve --apply rowbell.yaml', 'subscription rotate-secret chat', 'subscription set chat --add-header x-a:b',
    `subscription set chat --url ${s.url}/next`, 'subscription set bus --password-file password',
    'subscription rotate-secret bus --secret-file password',
  ]) {
    await s.refused(OTHER, line, LACKS);
    await s.refused(NONE, line, UNSEALS);
  }
  s.write(`customer,url\nacme,${s.url}\n`, 'endpoints.csv');
  await s.refused(OTHER, 'endpoint import endpoints.csv --new-secrets --type ping --allow-http', LACKS);
  await s.refused(OTHER, 'subscription set --all --add-header X-B:b', LACKS, 1);
  await s.refused(OTHER, add, LACKS);
  await s.refused(NONE, 'subscription rotate-secret chat --grace 0s', UNSEALS);
  await s.refused(RIGHT, 'subscription rotate-secret chat --unsealed', /exclude each other/);

  assert.doesNotMatch(await s.cli(NONE, 'subscription set chat --rate 5'), /KEY/);
  assert.match(await s.cli(OTHER, 'subscription set chat --rate 6'), /the secret of chat is sealed under key/);
  assert.match(await s.cli(NONE, add), /stored as plain text, until a dispatcher/);

  // The first subscription is now plain, so a rekey would seal it before it meets the other key.
  await s.cli(NONE, 'apply --unsealed');
  await s.refused(OTHER, 'secrets rekey', LACKS, 1);
  assert.match(await s.cli(OTHER, 'secrets rekey --replace-key'), /subscription bus: .*left as it is/);
  await s.refused(OTHER, 'subscription set bus --password-file password', LACKS);
  await s.running(OTHER);
  await s.cli(OTHER, 'subscription set bus --password-file password');
});

for (const [keys, flag] of [[OTHER, '--replace-key'], [NONE, '--unsealed']]) {
  test(`keys: apply ${flag} stores all secrets of the file again`, LONG, async t => {
    const s = await sealed(t);
    assert.doesNotMatch(await s.cli(keys, `apply ${flag}`), /lacks/);
    await s.cli(keys, 'plan');
    assert.match(await s.delivers(keys), /old_secret_skipped/);
    await s.tested(0, 'chat');
    await s.cli(`${key(3)},${OTHER}`, 'secrets rekey');
    await s.delivers(key(3));
  });
}

test('keys: a rotation without grace replaces a lost key, and names what is left', LONG, async t => {
  const s = await sealed(t);
  assert.match(await s.cli(OTHER, 'subscription rotate-secret chat --grace 0s'), /the url of chat.*the header x-a of/s);
  assert.doesNotMatch(await s.cli(OTHER, `subscription set chat --url ${s.url}/hush --header X-A:hush`), /sealed/);
  await s.delivers(OTHER);
});

test('keys: an adopted copy takes a new key, and then keeps it', LONG, async t => {
  const s = await sealed(t);
  await s.cli(RIGHT, `subscription add webhook left ${s.url} --type ping --allow-http`);
  s.env.ROWBELL_ENVIRONMENT = 'staging';
  for (const line of ['environment adopt staging', 'apply', 'subscription resume chat']) await s.cli(OTHER, line);
  await s.delivers(OTHER);
  await s.refused(RIGHT, 'apply', LACKS);
});

test('keys: a new key seals only when the dispatchers have it', LONG, async t => {
  const s = await sealed(t), both = `${OTHER},${RIGHT}`, old = await s.running(RIGHT);
  await s.refused(both, 'secrets rekey', /the running dispatchers lack key/, 1);
  await s.refused(OTHER, 'subscription rotate-secret chat --grace 0s', /the running dispatchers lack key/);
  await old.stop();
  await s.running(`${RIGHT},${OTHER}`);
  for (const line of ['plan', 'apply', 'subscription rotate-secret chat', 'secrets rekey']) await s.cli(both, line);
  await s.cli(OTHER, 'plan');
  await s.tested(0, 'chat');
});

test('keys: the first key draws a warning while the dispatchers have none', LONG, async t => {
  const s = await sealed(t);
  await s.cli(NONE, 'apply --unsealed');
  await s.cli(NONE, 'subscription rotate-secret chat --grace 0s');
  await s.running(NONE);
  assert.match(await s.cli(OTHER, 'apply'), /the running dispatchers have no ROWBELL_SECRET_KEY/);
});

test('keys: a dispatcher with another key leaves the secrets of customers to one with the right key', LONG, async t => {
  const s = await sealed(t);
  await s.add('acme', { url: s.url, options: { allow_http: true } });
  s.sql(`select rowbell.set_subscription_customer('acme', 'acme')`);
  s.env.ROWBELL_SECRET_KEY = OTHER;
  const wrong = s.dispatcher();
  await until('its decision', () => /sealing_failed|secrets_sealed/.test(wrong.log));
  assert.match(wrong.log, LACKS);
  s.env.ROWBELL_SECRET_KEY = RIGHT;
  s.dispatcher();
  await until('it is sealed', async () => !(await s.stored('acme')).awaits_sealing);
  await s.tested(0, 'acme');
});

test('keys: a deploy of another environment neither migrates nor applies', LONG, async t => {
  const s = await sealed(t), MARKED = /marked as "production", but ROWBELL_ENVIRONMENT is .* nothing was changed/;
  const outdated = () => s.sql(`select count(*) from rowbell.migrations where checksum = 'outdated'`);
  await s.cli(RIGHT, 'environment set production');
  s.sql(`update rowbell.migrations set checksum = 'outdated' where name like '%reseal%'`);
  s.write(s.file.replace('/hush', '/preview'));
  for (const line of ['serve --apply rowbell.yaml', 'apply --check-environment']) await s.refused(RIGHT, line, MARKED);
  s.env.ROWBELL_ENVIRONMENT = 'preview';
  for (const line of ['serve --apply rowbell.yaml', 'apply', 'apply --migrate']) await s.refused(RIGHT, line, MARKED);
  assert.equal(outdated(), '1');
  await s.cli(RIGHT, 'plan', 5);
  for (s.env.ROWBELL_ENVIRONMENT of [' Production\r', '']) await s.cli(RIGHT, 'apply --migrate');
  assert.equal(outdated(), '0');

  const login = new URL(String(s.env.DATABASE_URL));
  login.username = `deployer_${process.pid}`;
  s.sql(`create role ${login.username} login password '${login.password}' in role rowbell_record`);
  s.write('types: {pong: {}}');
  Object.assign(s.env, { DATABASE_URL: login.href, ROWBELL_ENVIRONMENT: 'preview' });
  await s.refused(RIGHT, 'apply', MARKED);
  s.env.ROWBELL_ENVIRONMENT = 'production';
  await s.cli(RIGHT, 'apply');
});
