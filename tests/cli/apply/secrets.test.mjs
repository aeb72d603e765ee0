// The database cannot check a sealed secret. Each command must refuse the same secrets with a key as without one.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { psql, server } from '../../support/world.mjs';
import { LONG } from '../../support/long.mjs';
import { HANG, project, secret } from './project.mjs';

const KEY = Buffer.alloc(32, 'k').toString('base64');
const SITE = 'https://a.example/';
const WEBHOOK = ['webhook', 'new', SITE, '--type', '*'];
const ENGINE = ['index', 'new', '--target', 'meilisearch', '--url', SITE, '--type', 'posts.*'];
const OAUTH = ['--oauth-token-url', SITE, '--oauth-client-id', 'a', '--oauth-client-secret-file'];
const SEALED = 'sealed:2:0123456789abcdef:hunter2A';
const NOT_UTF8 = Buffer.from('hunter2\xe4', 'latin1');

const file = (changes = {}) => JSON.stringify({ tables: { posts: {} }, subscriptions: {
  standard: { kind: 'webhook', url: SITE, types: '*', secret: '${GOOD}', ...changes.standard },
  body: { kind: 'webhook', url: SITE, types: '*', signature: 'body', secret: '${WORDS}', ...changes.body },
  engine: { kind: 'index', target: 'meilisearch', url: SITE, types: 'posts.*', authorization: '${WORDS}',
    ...changes.engine },
  bus: { kind: 'redis', url: 'redis://a.example', types: '*', password: '${WORDS}' },
  ...changes.added && { new: changes.added } } });

async function setUp(t, key) {
  const p = await project(t);
  Object.assign(p.env, { ROWBELL_SECRET_KEY: key, GOOD: secret('A'), WORDS: 'two words' });
  await p.apply(file());
  return p;
}
const stored = p => psql(p.superuserUrl, 'select (name, settings, secrets) from rowbell.subscriptions order by id');

for (const [way, key] of [['with a key', KEY], ['without a key', '']]) {
  test(`unusable secrets: add, set and rotate-secret refuse them ${way}`, HANG, async t => {
    const p = await setUp(t, key), before = stored(p);
    for (const [text, message, ...words] of [
      ['hunter2', /whsec_/, 'add', ...WEBHOOK, '--secret-file'],
      ['whsec_hunter2A', /24 to 64 bytes/, 'add', ...WEBHOOK, '--secret-file'],
      [`whsk_${'A'.repeat(86)}==`, /public part/, 'add', ...WEBHOOK, '--secret-file'],
      [SEALED, /is sealed/, 'add', ...WEBHOOK, '--signature', 'body', '--secret-file'],
      [NOT_UTF8, /UTF-8/, 'add', ...WEBHOOK, ...OAUTH],
      ['Bearer hunter2ä', /header's value/, 'add', ...ENGINE, '--authorization-file'],
      [NOT_UTF8, /UTF-8/, 'add', 'redis', 'new', 'a.example', '--type', '*', '--password-file'],
      [NOT_UTF8, /UTF-8/, 'set', 'bus', '--password-file'],
      [SEALED, /is sealed/, 'set', 'standard', ...OAUTH],
      ['hunter2', /whsec_/, 'rotate-secret', 'standard', '--secret-file'],
      [NOT_UTF8, /UTF-8/, 'rotate-secret', 'body', '--secret-file'],
      ['Bearer\thunter2', /header's value/, 'rotate-secret', 'engine', '--secret-file'],
    ]) {
      p.write(text, 'secret.txt');
      const { error } = await p.exits(2, 'subscription', ...words, 'secret.txt');
      assert.match(error, message, words.join(' '));
      assert.doesNotMatch(error, /hunter2/);
    }
    for (const words of [['--signature', 'standard'], ['--unset', 'signature']]) {
      assert.match((await p.exits(2, 'subscription', 'set', 'body', ...words)).error, /standard signature/);
    }
    assert.equal(stored(p), before);

    p.write('other words', 'secret.txt');
    const { old_until } = JSON.parse(
      (await p.exits(0, 'subscription', 'rotate-secret', 'body', '--secret-file', 'secret.txt', '--json')).out);
    assert.equal(psql(p.superuserUrl, `select '${old_until}' <= now()`), 't', 'its header has room for one signature');
    assert.equal(psql(p.superuserUrl, `select cardinality(secrets) || ' ' || (secrets::text ~ 'trial')
                                         from rowbell.subscriptions where name = 'body'`), '1 false');
    await p.exits(0, 'subscription', 'rotate-secret', 'body', '--grace', '0s');
    await p.exits(0, 'subscription', 'set', 'body', '--signature', 'standard');
  });

  test(`unusable secrets: plan and apply refuse them ${way}`, HANG, async t => {
    const p = await setUp(t, key), before = stored(p);
    for (const [text, message, changes] of [
      ['hunter2', /subscription new: .*whsec_/,
        { added: { kind: 'webhook', url: SITE, types: '*', secret: '${BAD}' } }],
      ['hunter2', /subscription standard: .*whsec_/, { standard: { secret: '${BAD}' } }],
      ['ä'.repeat(300), /subscription body: .*512 bytes/, { body: { secret: '${BAD}' } }],
      ['plain:', /subscription body: /, { body: { secret: '${BAD}' } }],
      ['Bearer\nhunter2', /subscription engine: .*header's value/, { engine: { authorization: '${BAD}' } }],
      ['', /subscription body: .*standard signature/, { body: { signature: undefined, secret: '${GOOD}' } }],
    ]) {
      p.env.BAD = text;
      p.write(file(changes));
      for (const command of ['plan', 'apply']) {
        const { error } = await p.exits(2, command);
        assert.match(error, message);
        assert.doesNotMatch(error, /hunter2/);
      }
    }
    assert.equal(stored(p), before);

    p.env.GOOD = `plain:${secret('B')}`;
    await p.apply(file());
    await p.exits(0, 'subscription', 'set', 'standard', '--signature', 'standard');   // checks what is stored
  });
}

test('unusable secrets: an owner who is no operator is refused too, or warned', HANG, async t => {
  const p = await setUp(t, KEY);
  psql(`${server}/postgres`, 'create role hook_owner login password \'test\' in role rowbell_app');
  psql(p.superuserUrl, `update rowbell.subscriptions set owner = 'hook_owner' where kind = 'webhook';
                        grant select on rowbell.migrations to hook_owner`);
  const url = Object.assign(new URL(p.url), { username: 'hook_owner', password: 'test' });
  const asOwner = (status, ...words) => p.exits(status, 'subscription', ...words, '--database-url', url.href);
  p.write('other words', 'secret.txt');
  assert.match((await asOwner(2, 'rotate-secret', 'standard', '--secret-file', 'secret.txt')).error, /whsec_/);
  await asOwner(0, 'rotate-secret', 'body', '--secret-file', 'secret.txt');
  assert.match((await asOwner(0, 'set', 'body', '--signature', 'standard')).error, /cannot check .* sealed secrets/);
});

test('sealing: applied secrets open, also if a name is taken meanwhile', { ...HANG, ...LONG }, async t => {
  const p = await project(t), hook = { kind: 'webhook', url: SITE, types: '*' };
  Object.assign(p.env, { ROWBELL_SECRET_KEY: KEY, GOOD: secret('A') });
  // The plan adds b, but the step before it does that already.
  psql(p.superuserUrl, `
    create function race() returns trigger language plpgsql as $$ begin
      update rowbell.subscriptions set name = 'b' where name = 'other'; return null; end $$;
    create trigger race after insert on rowbell.managed execute function race()`);
  p.sql(`select rowbell.add_webhook('other', '${SITE}', '{*}', all_scopes => true)`);
  p.write(JSON.stringify({ subscriptions: { a: hook, b: { ...hook, secret: '${GOOD}' } } }));
  assert.match((await p.exits(1, 'apply')).error, /subscription b: it was changed meanwhile/);
  await p.exits(0, 'apply');
  assert.deepEqual(await p.plan(), []);
  p.env.ROWBELL_SECRET_KEY = `${Buffer.alloc(32, 'n').toString('base64')},${KEY}`;
  assert.match((await p.exits(0, 'secrets', 'rekey')).out, /secrets of 2 subscriptions sealed/); // it opens each
});
