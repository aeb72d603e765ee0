// What a link shows and allows (schema/portal).
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { HANG, shop } from './shop.mjs';

test('only a member of the owner makes a link, and bad arguments are named', { ...HANG, ...LONG }, async t => {
  const { as, admin, link, warnings } = await shop(t);
  for (const [given, message] of [
    [{ by: await as('stranger'), owner: 'shop' }, /must be a member of role shop/],
    [{ by: await as('support'), owner: 'shop' }, /must be a member of role shop/],
    [{ by: await as('stranger') }, /stranger.*orders/],
    [{ by: await as('portal') }, /permission denied/],
    [{ types: ['audit.private'] }, /may not leave/], [{ types: [] }, /at least one type/],
    [{ scope: '*' }, /scope may not be/], [{ customer: null }, /1 to 200/], [{ rights: 'admin' }, /manage or view/],
    [{ expires_in: '31 days' }, /30 days/], [{ url: 'hooks.example' }, /address of the portal/], [{ include: ['*'] }, /no \*/],
    [{ options: { endpoints: 1 } }, /no option 'endpoints'.*max_endpoints/], [{ options: { max_endpoints: -1 } }, /0 to 10000/],
    [{ options: { private_answers: true } }, /operator/],
  ]) await assert.rejects(link('acme', given), message);

  const acme = await link('acme', { url: ' https://hooks.example/p/ ', include: ['total', 'totl'] });
  assert.equal(acme.link, `https://hooks.example/p/#token=${acme.token}`);
  assert.match(warnings.pop(), /includes the column totl$/);
  assert.equal(Math.round((acme.expires_at - Date.now()) / 600_000), 6);
  assert.ok(!(await admin('select l::text from rowbell.portal_links l'))[0].l.includes(acme.token.slice(4)));
});

test('a link ends when it expires, is revoked, or its owner loses the right', HANG, async t => {
  const { as, admin, app, link } = await shop(t);
  const links = [await link('acme'), await link('acme'), await link('acme', { expires_in: '1 microsecond' }), await link('globex')];
  const statuses = async () => {
    const result = [];
    for (const one of links) result.push((await one.call('get_session')).status);
    return result;
  };
  await (await as('stranger'))("select rowbell.revoke_portal_links('acme')");
  assert.deepEqual(await statuses(), [200, 200, 401, 200]);
  await app("select rowbell.revoke_portal_links('acme', $1)", links[0].id);
  assert.deepEqual(await statuses(), [401, 200, 401, 200]);
  assert.deepEqual(await app("select rowbell.revoke_portal_links('acme') as n"), [{ n: 1 }]);
  assert.deepEqual(await admin('select rowbell.prune_portal() as n'), [{ n: '1' }]);
  assert.deepEqual(await statuses(), [401, 401, 401, 200]);

  const globex = links[3];
  await admin('revoke select on orders from shop');
  assert.deepEqual((await globex.ok('list_types')).data.map(({ columns }) => columns), [[], [], []]);
  const refused = await globex.call('add_endpoint', {}, { ...globex.usual, include: ['total'] });
  assert.equal(refused.answer.code, 'not_allowed');
  assert.match(refused.reason, /shop/);
  assert.doesNotMatch(refused.answer.detail, /shop|orders/);
  await admin('revoke execute on function rowbell.add_webhook from rowbell_subscribe');
  assert.equal(await globex.code('add_endpoint', {}, globex.usual), 'not_allowed');
  await admin('revoke execute on function rowbell.portal_link from rowbell_subscribe');
  assert.equal(await globex.code('get_session'), 'invalid_token');
});

test('a customer is a name within one owner and one scope', { ...HANG, ...LONG }, async t => {
  const { as, admin, app, link, warnings } = await shop(t);
  const acme = await link('acme'), at = await acme.add(), blue = await as('blue');
  await app("select rowbell.add_webhook('own', 'https://crm.example', '{orders.*}', 'acme')");
  assert.deepEqual(await acme.ids(), [at.endpoint]);
  assert.equal(await acme.code('remove_endpoint', { endpoint: 'own' }), 'not_found');
  for (const other of [await link('branch', { scope: 'acme' }), await link('acme', { scope: 'globex' }),
    await link('acme', { by: await as('stranger'), include: [] })]) {
    assert.deepEqual(await other.ids(), []);
    assert.equal(await other.code('rotate_secret', at), 'not_found');
  }
  assert.deepEqual(warnings, []);
  assert.deepEqual(await (await link('acme', { by: blue, owner: 'shop' })).ids(), [at.endpoint]);
  for (const by of [blue, admin]) {
    assert.deepEqual(await (await link('acme', { by })).ids(), []);
    assert.match(warnings.pop(), /under role shop/);
  }

  const give = (by, customer) => by("select rowbell.set_subscription_customer('own', $1)", customer);
  await assert.rejects(give(await as('support'), 'acme'), /must be a member/);
  await give(app, 'acme');
  assert.deepEqual(await acme.ids(), [at.endpoint, 'own']);
  await give(app, null);
  assert.deepEqual(await acme.ids(), [at.endpoint]);
  await assert.rejects(admin("select rowbell.set_subscription_customer('stream', 'acme')"), /not a webhook with a scope/);
});

test('an endpoint stays within the offer, and bad input names its field', HANG, async t => {
  const { link } = await shop(t);
  const acme = await link('acme', { options: { allow_http: false } }), usual = { url: 'https://acme.example', types: ['orders.update'] };
  const at = await acme.add({ ...usual, condition: '$.new.total > 5', headers: { 'x-key': 'hunter2' } });
  assert.doesNotMatch(JSON.stringify([await acme.ok('list_types'), await acme.ok('get_endpoint', at)]), /margin|audit|hunter2|public/);
  for (const [code, field, ...values] of [
    ['not_offered', 'types', ['*'], ['*.update'], ['audit.seen'], ['orders.upsert'], ['rowbell.test']],
    ['not_offered', 'include', ['margin']],
    ['not_offered', 'condition', '$.new.margin > 5', '$.changed == "margin"', '$.new.* > 5', '$.*.margin > 5', 'exists($ ? (@.old.margin > 5))'],
    ['invalid', 'condition', 'total >', '$.new.total', 'strict $.new.total', '$', '$.key like_regex "a"'],
    ['invalid', 'condition', '$.new.total == "1"', '$.total > 5', '$.op == "insert"', '$.op == "create"', '$.key == 1'],
    ['invalid', 'types', [], null, [1], [['a']], 'orders.*', ['a b']],
    ['invalid', 'url', null, ' HTTP://acme.example', 'https://u:p@acme.example', 'ftp://acme.example'],
    ['invalid', 'headers', { host: 'a' }, { a: 'b\r\nc: d' }, { a: null }],
    ['invalid', 'batch_size', 0], ['invalid', 'oauth_scope', 'read'],
    ['invalid', 'oauth_token_url', 'ftp://id.example', 'https://id.example'],
    ['invalid', 'description', 'x'.repeat(501)], ['invalid', 'state', 'disabled'],
    ['invalid', 'scope', 'globex'], ['invalid', 'all_scopes', true], ['invalid', 'context', true], ['invalid', 'allow_http', true],
  ]) {
    for (const value of values) {
      for (const request of [['add_endpoint', {}, { ...usual, [field]: value }], ['change_endpoint', at, { [field]: value }]]) {
        const { answer } = await acme.call(...request);
        assert.deepEqual([answer.code, answer.field], [code, field], JSON.stringify([request, answer]));
      }
    }
  }
  assert.match((await acme.call('change_endpoint', at, { types: ['orders.delete'] })).answer.detail, /true for no event of its types/);
  for (const body of ['{', '[]', '{"url": "\\u0000"}', '['.repeat(60_000)]) assert.equal(await acme.code('add_endpoint', {}, body), 'malformed');
  assert.match((await acme.call('change_endpoint', at, { url: 'https://other.example' })).answer.detail, /Enter the headers again/);
  assert.match((await acme.call('change_endpoint', at, { oauth_client_id: 'id' })).answer.detail, /Enter a token URL too/);

  const oauth = await acme.add({ ...usual, oauth_token_url: 'https://id.example',
    oauth_client_id: 'id', oauth_client_secret: 's' });
  for (const [field, value, sentence] of [
    ['oauth_client_id', null, /also need the client ID\.$/], ['oauth_client_secret', null, /also need the client secret/],
    ['oauth_client_secret', 'x'.repeat(8193), /^The client secret must/], ['oauth_audience', 'é', /^The audience must/],
    ['headers', { authorization: 'a' }, /Remove your own header/], ['headers', { host: 'a' }, /valid: host is reserved/],
    ['batch_size', 0, /^The batch size must be 1 to/], ['oauth_token_url', 'https://u:p@id.example', /as the client ID/],
    ['oauth_token_url', 'https://other.example', /token URL has changed/], ['oauth_token_url', 'id', /^The token URL is not/],
    ['url', 'https://other.example', /Enter the client secret again/], ['url', 'http://a.example', /not encrypted/],
    ['url', 'a.example', /does not begin with/], ['url', 'https:///a', /no host/], ['url', 'https://a.example/a b', /space/],
    ['url', 'https://a.example/#a', /fragment/], ['url', 'https://a.example\\a', /backslash/],
    ['url', 'https://ä.example', /Punycode/], ['url', 'https://a.example/ä', /percent-encode/],
    ['url', `https://a.example/${'a'.repeat(2048)}`, /at most 2048/], ['url', 'https://a.example:0', /port/],
    ['url', 'https://a,example', /only letters/], ['url', 'https://a..example', /two dots in a row/],
    ['url', 'https://https://a.example', /twice/],
  ]) {
    const { answer } = await acme.call('change_endpoint', oauth, { url: 'https://acme.example/new', [field]: value });
    assert.equal(answer.field, field, JSON.stringify(answer));
    assert.match(answer.detail, sentence);
  }

  const narrow = await link('acme', { include: [] });
  assert.equal(await narrow.code('change_endpoint', at, { url: 'https://acme.example/mine' }), 'not_offered');
  assert.equal((await narrow.ok('change_endpoint', at, { ...usual, state: 'paused' })).state, 'paused');
});

test('a condition as people type it is refused with a corrected form that is accepted', { ...HANG, ...LONG }, async t => {
  const { admin, app, link, warnings } = await shop(t);
  const acme = await link('acme'), at = await acme.add();
  const meant = message => message.split('Did you mean: ')[1];
  const told = async condition => (await acme.call('change_endpoint', at, { condition })).answer.detail;
  for (const [typed, corrected] of [
    ['Total > 5 AND op = ‘update’;', '$.new.total > 5 && $.op == "update"'],
    ['total <> +05 or not total is null', '$.new.total != 5 || !($.new.total == null)'],
    ['orders.total in (1, 2) and "total" not in (3)', '($.new.total == 1 || $.new.total == 2) && ($.new.total != 3)'],
    ['$.data.new.total > 5', '$.new.total > 5'], ['$.total > 5', '$.new.total > 5'],
    ['OLD.total is distinct from NEW.total', '$.changed[*] == "total"'],
    [`key = 'it''s "a" or b'`, '$.key == "it\'s \\"a\\" or b"'],
  ]) {
    assert.equal(meant(await told(typed)), corrected);
    await acme.ok('change_endpoint', at, { condition: corrected });
  }
  assert.equal(await told('margin > 5'), 'The column "margin" is not on offer.');
  for (const typed of ["total = 'many'", 'total + 1 > 5', "key like '%a'", 'total is empty', `total in (${[...Array(17).keys()]})`]) {
    assert.equal(meant(await told(typed)), undefined, typed);
  }

  const add = (condition, type) => app("select rowbell.add_worker('w', $1, 'acme', $2)", [type], { condition });
  await assert.rejects(add('plan = “pro”', 'audit.seen'), error => meant(error.message) === '$.plan == "pro"');
  const file = { subscriptions: { w: { kind: 'worker', types: ['later.update'], condition: 'n between 1 and 2' } } };
  await assert.rejects(admin('select rowbell.apply($1)', file), /Did you mean: \$.new.n >= 1 && \$.new.n <= 2/);
  await add('$.data.new.total > 5', '*');
  assert.deepEqual(warnings.map(meant).filter(Boolean), ['$.new.total > 5']);

  // A flaw that the application causes later is its own alarm, and no customer can store one.
  await acme.ok('change_endpoint', at, { condition: '$.changed[*] == "total"' });
  await assert.rejects(admin(`select rowbell.set_published('orders', '{"watch": ["margin"]}')`), /does not watch total/);
  await admin(`update rowbell.published set watch = '{margin}' where name = 'orders'`);   // as an earlier release could
  assert.deepEqual(await admin("select of_customers from rowbell.doctor_rows() where problem = 'column is not watched'"),
    [{ of_customers: false }]);
  assert.match(await told('$.old.total != $.new.total'), /waits for a change that makes no event/);
});

test('limits and keys hold across links and sessions', { ...HANG, ...LONG }, async t => {
  const { as, admin, link } = await shop(t);
  const options = { max_endpoints: 3, tests_per_hour: 2, replays_per_hour: 0 };
  const acme = await link('acme', { options }), sessions = await Promise.all([1, 2, 3, 4].map(() => as('portal')));
  const addAll = key => Promise.all(sessions.map(session => acme.call('add_endpoint', {}, acme.usual, { key, session })));
  const same = (await addAll('k')).map(({ answer }) => answer), at = { endpoint: same[0].id };
  assert.deepEqual([...new Set(same.map(({ id }) => id))], await acme.ids());
  assert.equal(same.filter(({ secret }) => secret).length, 1);
  assert.equal(await acme.code('rotate_secret', at, {}, { key: 'k' }), 'key_reused');
  assert.match((await acme.ok('rotate_secret', at, {}, { key: 'r' })).secret, /^whsec_/);
  assert.deepEqual(await admin("select from rowbell.portal_requests r where r::text ~ 'whsec'"), []);
  assert.deepEqual((await addAll()).map(({ status }) => status).sort(), [201, 201, 409, 409]);

  await acme.ok('send_test', at);
  await acme.ok('send_test', at);
  const third = await (await link('acme', { options })).call('send_test', at);
  assert.ok(third.status === 429 && third.retry_after > 3000 && third.retry_after <= 3600, JSON.stringify(third));
  assert.equal(await acme.code('replay', at, { since: '2020-01-01T00:00:00Z' }), 'not_offered');
  const globex = await link('globex', { options });
  await globex.ok('send_test', await globex.add(), null, { key: 'k' });
  await admin("update rowbell.portal_requests set made_at = made_at - interval '25 hours'");
  await acme.ok('send_test', at);
  await admin('select rowbell.prune_portal()');
  assert.equal((await admin('select from rowbell.portal_requests')).length, 1);
});

test('export and prune leave the endpoints of customers alone, with one login', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const acme = await link('acme', { by: admin }), at = await acme.add();
  const file = { subscriptions: { filed: { kind: 'webhook', url: 'https://acme.example', types: ['orders.*'], scope: 'acme' } } };
  await admin('select rowbell.apply($1)', file);
  await admin("select rowbell.set_subscription_customer('filed', 'acme')");
  await assert.rejects(admin('select rowbell.apply($1)', file), /a customer manages it/);
  const [{ document }] = await admin('select rowbell.export() as document');
  assert.deepEqual(document.subscriptions, {});
  await admin('select rowbell.apply($1, prune => true)', document);
  assert.deepEqual(await acme.ids(), [at.endpoint, 'filed']);
});

test('a scope that is stored as a digest has its endpoints', { ...HANG, ...LONG }, async t => {
  const { link } = await shop(t);
  const acme = await link('acme', { scope: 'x'.repeat(300) }), at = await acme.add();
  assert.deepEqual(await acme.ids(), [at.endpoint]);
});

test('a new owner gets the endpoints, and the links of the old one end', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const acme = await link('acme'), at = await acme.add();
  await admin("select rowbell.reassign_owned('shop', 'you')");
  assert.equal(await acme.code('list_endpoints'), 'invalid_token');
  assert.deepEqual(await (await link('acme', { by: admin })).ids(), [at.endpoint]);
});

test('a condition that has lost its column, or was too slow, must be changed', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const acme = await link('acme', { types: ['orders.*', 'audit.*'] }), at = await acme.add({ condition: 'strict $.new.total > 5' });
  assert.equal(await acme.code('change_endpoint', at, { types: ['audit.seen'] }), 'invalid');
  await admin("update rowbell.subscriptions set state = 'disabled', condition_aside = true where customer = 'acme'");
  assert.equal(await acme.code('change_endpoint', at, { state: 'active' }), 'conflict');
  await acme.ok('change_endpoint', at, { condition: null });
  assert.equal((await acme.ok('change_endpoint', at, { state: 'active' })).state, 'active');
});

test('an endpoint keeps the old name of a column that links offer under its new name', { ...HANG, ...LONG }, async t => {
  const { admin, app, link } = await shop(t, { delivers: true });
  const at = await (await link('acme')).add({ include: ['total'], condition: '$.new.total > 5' });
  await admin("alter table orders rename total to amount; insert into orders values (1, 'acme', 7)");
  await admin(`select rowbell.set_published('orders', '{"include": ["total=amount", "margin"]}')`);
  const acme = await link('acme', { include: ['amount'] }), moved = path => ({ url: acme.usual.url + path });
  const [{ id: attempt }] = await acme.attempts(at, 1);
  assert.deepEqual(JSON.parse((await acme.ok('get_attempt', { ...at, attempt })).body).data.new, { total: 7 });
  assert.deepEqual((await acme.ok('change_endpoint', at, moved('/a'))).include, ['total']);
  await acme.ok('replay', at, { since: '2020-01-01T00:00:00Z' });
  assert.equal((await acme.ok('list_types')).data[0].description, 'A record of orders was created.');

  assert.equal(await (await link('acme', { include: ['margin'] })).code('change_endpoint', at, moved('/b')), 'not_offered');
  const wide = await link('acme', { types: ['*'], include: ['amount'] });
  assert.equal(await wide.code('change_endpoint', at, { types: ['*'] }), 'not_offered', 'a later table may have that name');
  await admin(`create table costs (id int primary key, tenant text, total int); grant select on costs to shop;
    select rowbell.publish_table('costs', '{"scope": "tenant", "include": ["total"], "webhook": true}')`);
  await app(`select rowbell.set_webhook($1, '{"types": ["*"]}')`, at.endpoint);
  assert.equal(await wide.code('change_endpoint', at, moved('/b')), 'not_offered');
});

test('nobody changes the scope of an endpoint while a customer has it', { ...HANG, ...LONG }, async t => {
  const { admin, link } = await shop(t);
  const { endpoint } = await (await link('acme')).add(), set = options => admin('select rowbell.set_webhook($1, $2)', endpoint, options);
  for (const options of [{ scope: 'globex' }, { scope: null, all_scopes: true }]) await assert.rejects(set(options), /customer 'acme' would get/);
  await set({ scope: 'acme', rate: 5 });
  await admin('select rowbell.set_subscription_customer($1, null)', endpoint);
  await set({ scope: 'globex' });
});

test('a table that loses a column, a grant or its scope leaves the rest of the offer alone', { ...HANG, ...LONG }, async t => {
  const { admin, link, warnings } = await shop(t);
  await admin(`create table costs (id int primary key, tenant text, total int); create table plans (id int primary key);
    select rowbell.publish_table('costs', '{"scope": "tenant", "include": ["total"], "webhook": true}'),
           rowbell.publish_table('plans', '{"webhook": true}')`);
  const acme = await link('acme', { types: ['costs.create', 'orders.create', 'plans.*'] });
  assert.match(warnings.join(), /shop.*costs.*table plans has no scope/);
  const columns = async () => (await acme.ok('list_types')).data.map(type => [type.columns, Object.keys(type.example.new ?? {})]);
  const add = () => acme.code('add_endpoint', {}, { ...acme.usual, types: ['costs.create'], condition: '$.new.total > 1' });
  assert.deepEqual(await columns(), [[[], []], [['total'], ['total']]]);
  assert.equal(await add(), 'not_allowed');
  await admin('grant select on costs to shop; alter table costs drop total');
  assert.deepEqual(await columns(), [[[], []], [['total'], ['total']]]);
  assert.equal(await add(), 'invalid');
});

test("only the application's own webhooks can have a deadline above 20 s", { ...HANG, ...LONG }, async t => {
  const { app, link, receiver } = await shop(t), tooLong = /the deadline of a customer's endpoint is at most 20s/;
  await assert.rejects(link('acme', { options: { defaults: { deadline_ms: 20001 } } }), tooLong);
  const { endpoint } = await (await link('acme', { options: { defaults: { deadline_ms: 20000 } } })).add();
  await assert.rejects(app('select rowbell.set_webhook($1, $2)', endpoint, { deadline_ms: 20001 }), tooLong);
  await app("select rowbell.add_webhook('own', $1, '{orders.*}', 'acme', $2)", receiver.url, { allow_http: true, deadline_ms: 120000 });
  await assert.rejects(app("select rowbell.set_subscription_customer('own', 'acme')"), tooLong);
});
