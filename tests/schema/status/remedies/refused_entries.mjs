// Refused options of subscriptions, types and files, whose message has the remedy. Each row is rolled back.
import { call, index, NOWHERE, publish, swap } from './refused_statements.mjs';
import { as, asSuperuser, hook, json, printed, source, table } from './site.mjs';

/** @type {(bad: object, ...good: object[]) => object} */
const webhook = (bad, ...good) => swap(hook, bad, ...good);
/** @type {(bad: object, ...good: object[]) => object} */
const type = (bad, ...good) => swap(source, bad, ...good);
/** @type {(bad: string, good: string) => object} */
const url = (bad, good) => webhook({ url: bad }, { url: good });
/** @type {(scheme: string, bad: object, good: object) => object} */
const broker = (scheme, bad, good) => swap(({ url = `${scheme}://127.0.0.1:1`, ...keys }) =>
  call(`add_broker('b', '${url}', '{orders.*}', null, ${json(keys)}, true)`), bad, good);
/** @type {(bad: object, good: object) => object} */
const indexed = (bad, good) => swap(keys => call(index('orders.*', keys)), bad, good);
const apply = (/** @type {object} */ document, more = '') => call(`apply(${json({ name: 'shop', ...document })}${more})`);
/** @type {(document: object) => object} */
const adopts = document => swap(more => apply(document, more), '', ', adopt => true');
const WORKER = { kind: 'worker', types: ['order.paid'], scope: 'a' };
const OAUTH = { oauth_token_url: NOWHERE, oauth_client_id: 'id', oauth_client_secret: 'secret' };
const ENGINE = { target: 'opensearch', url: NOWHERE }, QUEUE = { url: 'https://127.0.0.1:1/123456789012/orders', region: 'local' };
const TRACK = { track: true }, SUM = { n: 'select count(*) from lines l where l.order_id = new.id' };
const UNLINKED = { n: 'select count(*) from lines where sku = new.tenant' }, LEADER = { from: 'orders', columns: ['total'], ...TRACK };
const ANNS = [as('ann', call(`declare_type('a.b')`))], ANNS_SOURCE = as('ann', call(`set_type_source('a.b', '{"from": "orders", "columns": ["total"]}')`));
const STEP = 'alter table orders add step text';
const AUTHORS = ['create table users (id int primary key, name text); alter table orders add buyer int', publish('users', { webhook: true })];
const view = (/** @type {string} */ name, /** @type {object} */ keys) => call(`set_type_source('${name}', ${json(keys)})`);

/** @type {[string, import('./refusals.test.mjs').Row][]} */
export const ENTRIES = [
  // webhooks
  ['write a space as %20', url(`${NOWHERE}a b`, `${NOWHERE}a%20b`)],
  ['write / instead, or %5C', url(`${NOWHERE}a\\b`, `${NOWHERE}a%5Cb`)],
  ['which a server never gets; remove it', url(`${NOWHERE}#a`, NOWHERE)],
  ['use its Punycode form', url('https://bücher.example/', 'https://xn--bcher-kva.example/')],
  ['its host reads as an address', url('https://127.1/', 'https://127.0.0.1/')],
  ['give headers again, or remove them', {
    cause: [hook({ headers: { 'X-Key': 'a' } })], ...webhook({ url: NOWHERE }, { url: NOWHERE, headers: { 'X-Key': 'a' } }) }],
  ['would be shown: give the URL again', { cause: [hook({ url: `${NOWHERE}a`, secret_url: true })], ...webhook({ secret_url: false }, { secret_url: false, url: `${NOWHERE}a` }) }],
  ['give the whole URL', webhook({ url: `${NOWHERE}...`, secret_url: true }, { url: `${NOWHERE}a`, secret_url: true })],
  ['use --id-header or --type-header', webhook({ headers: { 'X-Type': '{{type}}' } }, { type_header: 'X-Type', id_header: 'X-Id' })],
  ['choose another name', webhook({ headers: { 'X-Id': '1' }, id_header: 'X-Id' }, { headers: { 'X-Id': '1' }, id_header: 'X-Event' })],
  ['give them as oauth_client_id and oauth_client_secret', webhook({ ...OAUTH, oauth_token_url: 'https://id:secret@127.0.0.1:1/' }, OAUTH)],
  ['remove one of them', webhook({ ...OAUTH, headers: { Authorization: 'a' } }, OAUTH)],
  ['name the scope instead', webhook({ all_scopes: false }, { scope: 'b' })],
  ['name their columns with include', webhook({ types: ['orders.*'], format: 'supabase' }, { types: ['orders.*'], format: 'supabase', include: ['total'] })],
  ['for each item; use @', webhook({ condition: 'exists($.a[*] ? ($.b == 1))' }, { condition: 'exists($.a[*] ? (@.b == 1))' })],
  ['Publish the table with a scope', { refused: hook({ types: ['lines.update'] }), then: ['alter table lines add tenant text', table('lines', { scope: 'tenant' })] }],
  [`Publish the type's root with a scope, or give the type the scope of a parent`, {
    cause: [call(`remove_subscription('hook')`), view('order.paid', { from: 'lines', columns: ['order_id'] })],
    refused: call(`add_worker('w', '{order.paid}', 'a')`), then: [view('order.paid', { from: 'lines', columns: ['order_id'], scope: 'orders.tenant' })] }],
  ['Add it to the table\'s option watch', {
    cause: [table('orders', { watch: ['status'] })], refused: hook({ types: ['orders.update'], condition: '$.changed[*] == "total"' }),
    then: [table('orders', { watch: ['status', 'total'] })] }],
  ['to ann', { refused: as('ann', call(`add_worker('w', '{orders.*}', 'a', '{"include": ["total"]}')`)), then: [printed(/(grant select .*?)\.?$/m)] }],
  ['give the subscription to a role that is exempt', {
    cause: ['grant select on orders to ann; alter table orders enable row level security'], refused: as('ann', call(index('orders.*'))),
    then: [asSuperuser('alter role ann bypassrls')] }],

  ['send them in an Authorization header', webhook({ url: 'https://a:b@127.0.0.1:1/' }, { url: NOWHERE, headers: { Authorization: 'Basic YTpi' } })],
  ['give body or bodies', webhook({ format: 'template' }, { format: 'template', body: '["{{id}}"]' })],
  ['write "{{scope}}" in it instead', webhook({ body: '["{{id}}"]', scope_in_body: true }, { body: '["{{scope}}"]' })],
  ['send {{endpoint.id}} instead', webhook(...['url', 'id'].map(key => ({ url: `${NOWHERE}a`, secret_url: true, body: `["{{endpoint.${key}}}"]` })))],
  ['unset that too', { cause: [hook({ scope_in_body: true })], ...webhook({ follow_types: true }, { follow_types: true, scope_in_body: null }) }],
  ['or set or unset body or bodies in the same change', {
    cause: [hook({ types: ['order.paid'], body: '["{{id}}"]' })], refused: hook({ follow_types: true }), then: [call(`set_type_body('order.paid', '["{{id}}"]')`)] }],
  ['name another header for that with signature_header', webhook(...[{}, { signature_header: 'X-Signature' }].map(keys => ({ signature: 'timestamp', standard_headers: true, ...keys })))],
  ['give a new one with this change', webhook(...[{}, { secret: 'plain:a-new-secret-of-some-length' }].map(keys => ({ url: NOWHERE, signature: 'secret', signature_header: 'X-Token', ...keys })))],
  ['If not, declare or publish it first', { refused: hook({ types: ['order.paidd'] }), then: [call(`declare_type('order.paidd', webhook => true)`)] }],
  ['Add it to the table\'s option include', {
    refused: hook({ types: ['orders.update'], condition: '$.new.views > 1' }), then: [table('orders', { include: ['status', 'total', 'views'] })] }],
  ['Or choose the types of one kind', {
    cause: [call('set_stream(false)'), `create table teams (id text primary key); create table shops (id text primary key);
      alter table orders add foreign key (tenant) references teams; alter table lines add foreign key (sku) references shops`, table('lines', { scope: 'sku' })],
    ...webhook({ types: ['orders.*', 'lines.*'] }, { types: ['orders.*'] }) }],
  ['declare it with --example', {
    warned: call(`preview_body('hook', type => 'order.paid')`), then: [call(`set_type_schema('order.paid', null, '{"total": 1}')`)] }],
  ['leave out seconds, years and commands', swap(cron => call(`add_schedule('s', '${cron}', 'order.paid')`), '0 0 3 * * *', '0 3 * * *')],
  ['give the zone separately', swap(more => call(`add_schedule('s', ${more}, type => 'order.paid')`), `'TZ=Europe/Oslo 0 3 * * *'`, `'0 3 * * *', zone => 'Europe/Oslo'`)],

  // brokers and indexes
  ['set the analyzer in the search engine', indexed({ ...ENGINE, language: 'german' }, ENGINE)],
  ['run rowbell table set public.stars --include', {
    cause: [publish('stars')], refused: call(index('orders.*', { join: ['stars.id'] })),
    then: [(_, said) => table('stars', { include: /--include ([\w,]+)/.exec(said)?.[1].split(',') })] }],
  ['as the options user and password', broker('nats', { url: 'nats://a:b@127.0.0.1:1' }, { user: 'a', password: 'b' })],
  ['a user needs a password', broker('nats', { user: 'a' }, { user: 'a', password: 'b' })],
  ['put a dot between {scope} and other placeholders', broker('kafka', { topic: 'app.{scope}{table}' }, { topic: 'app.{scope}.{table}' })],
  ['make {scope} the first or the last placeholder', broker('kafka', { topic: '{table}.{scope}.{type}' }, { topic: 'app.{scope}.{table}' })],
  ['or no tombstones', broker('kafka', { tombstones: true, key: '{scope}' }, { tombstones: true, key: '{scope}/{aggregate}/{key}' })],
  ['is an instruction to the broker', broker('nats', { headers: { 'Nats-Rollup': 'all' } }, { headers: { Rollup: 'all' } })],
  ['give the password again, or unset it', {
    cause: [call(`add_broker('b', 'nats://127.0.0.1:1', '{order.paid}', 'a', '{"user": "a", "password": "b"}')`)],
    ...swap(keys => call(`set_broker('b', ${json({ url: 'nats://127.0.0.1:2', ...keys })})`), {}, { password: 'b' }) }],
  ['do not begin with AWS.', broker('sqs', { ...QUEUE, headers: { 'AWS.a': '1' } }, { ...QUEUE, headers: { 'a.b_c-d': '1' } })],
  ['end the URL after the account', broker('sqs', { ...QUEUE, topic: 'a' }, { ...QUEUE, url: QUEUE.url.replace('/orders', ''), topic: 'a' })],
  ['give a lasting one, or none', broker('sqs', { ...QUEUE, user: 'ASIATESTTESTTESTTEST', password: 'b' }, QUEUE)],
  ['or the option authorization', indexed({ ...ENGINE, url: 'https://a:b@127.0.0.1:1' }, { ...ENGINE, authorization: 'Basic YTpi' })],
  ['such as simple, english or german', indexed({ language: 'de' }, { language: 'german' })],
  ['give lowercase letters', indexed({ ...ENGINE, index: 'Shop' }, { ...ENGINE, index: 'shop_1.a-{table}' })],
  ['add a second index', {
    cause: [call(index('orders.*'))], refused: call(`set_index('i', ${json(ENGINE)})`),
    instead: [call(index('orders.*', ENGINE).replace(`'i'`, `'j'`)), call(`remove_subscription('i')`)] }],

  // object types
  ['name the published table whose rows', swap(keys => view('order.saved', keys), { columns: ['status'] }, { columns: ['status'], from: 'orders' })],
  ['can follow: name the columns', type({ columns: ['*'] }, { columns: ['status'] })],
  ['has whole rows, which only a type with `track` can follow', type({ join: ['lines.*'] }, { join: ['lines.sku'] })],
  ['needs no scope here', type({ scope: 'tenant' }, {})],
  ['declare the type without webhook', { refused: source({ ...TRACK, columns: ['*'], timestamps: 'utc' }), then: [call(`declare_type('order.saved')`)] }],
  ['is private: declare the type without webhook', { cause: [table('lines', { webhook: false })], refused: source({ join: ['lines.sku'] }), then: [call(`declare_type('order.saved')`)] }],
  ['as $.new.NAME or $.old.NAME', type({ condition: '$.status == "paid"' }, { condition: '$.new.status == "paid"' })],
  ['is not a path of one to five tables', type({ join: ['lines'] }, { join: ['lines.sku'] })],
  ['write users[COLUMN]', { cause: AUTHORS, ...type({ join: ['users.name'] }, { join: ['users(buyer).name'] }) }],
  ['name the join, as in other=', { cause: ['alter table orders add lines int'], ...type({ columns: ['lines'], join: ['lines.sku'] }, { columns: ['lines'], join: ['other=lines.sku'] }) }],
  ['ways from', {
    cause: [...AUTHORS, 'alter table orders add foreign key (buyer) references users, add seller int references users'], refused: source({ join: ['users.name'] }),
    instead: [(_, said) => source({ join: [`${/write (users\(\w+\))/.exec(said)?.[1]}.name`] })] }],
  ['leave out becomes or operations', type({ becomes: { status: 'paid' }, operations: ['delete'] }, { becomes: { status: 'paid' } })],
  ['Write several values as [a, b]', { cause: [STEP], ...type({ becomes: { step: 'a, b' } }, { becomes: { step: ['a', 'b'] } }, { becomes: { step: ['a, b'] } }) }],
  ['use operations instead', {
    cause: ['alter table orders add gone boolean', table('orders', { soft_delete: 'gone' })], ...type({ becomes: { gone: true } }, { operations: ['delete'] }) }],
  ['`timestamps: utc`', type({ columns: ['due'] }, { columns: ['due'], timestamps: 'utc' }, { columns: ['due'], timestamps: 'local' })],
  ['put several in jsonb_build_object', type({ compute: { a: '(1, 2)' } }, { compute: { a: `select jsonb_build_object('a', 1, 'b', 2)` } })],
  ['write a column of the root as new.NAME', type({ compute: { a: 'total + 1' } }, { compute: { a: 'new.total + 1' } })],
  [`write a table's name in the database`, {
    cause: [table('lines', { name: 'items' })], ...type({ compute: { n: SUM.n.replace('lines', 'items') } }, { compute: SUM }) }],
  ['name the tables themselves', { cause: ['create view items as table lines'], ...type({ compute: { n: SUM.n.replace('lines', 'items') } }, { compute: SUM }) }],
  ['is not immutable', {
    cause: [`create function twice(n int) returns int language plpgsql as 'begin return 2 * n; end'`], refused: source({ compute: { a: 'public.twice(new.total)' } }),
    then: ['alter function twice immutable'] }],
  ['leave it out of `columns` or `join`', type({ compute: { status: 'new.total' } }, { compute: { status: 'new.total' }, columns: [] })],
  ['If you mean the text, write', type({ compute: { v: '2024-01-01' } }, { compute: { v: `'2024-01-01'` } }, { compute: { v: '(2024-01-01)' } })],
  ['it has where and settle', type({ track: { filter: 'true' } }, { track: { where: 'new.total > 0' } })],
  ['add it to `columns`', type({ ...TRACK, condition: '$.new.total > 1' }, { ...TRACK, condition: '$.new.total > 1', columns: ['status', 'total'] })],
  ['would make no event: publish it', {
    refused: source({ ...TRACK, compute: { n: SUM.n.replace('lines', 'stars') } }), then: [publish('stars', { webhook: true })] }],
  ['name one that has `from` and `track`', { cause: [source()], refused: view('order.paid', { of: 'order.saved' }), then: [call(`set_type_source('order.saved', null)`), source(TRACK)] }],
  ['use a $ref such as #/$defs/name', swap(schema => call(`set_type_schema('order.paid', ${json(schema)})`),
    { $defs: { name: { $anchor: 'name' } }, $ref: '#name' }, { $defs: { name: {} }, $ref: '#/$defs/name' })],
  ['name them in `columns`, or write `columns: []`', {
    cause: [publish('stars', { webhook: true })], warned: view('order.saved', { from: 'stars' }),
    instead: [view('order.saved', { from: 'stars', columns: [] }), view('order.saved', { from: 'stars', columns: ['order_id'] })] }],
  ['put it in a list', { cause: [STEP], ...type({ becomes: { step: 'not null' } }, { becomes: { step: { not: null } } }, { becomes: { step: ['not null'] } }) }],
  ['Use a condition', { cause: ['alter table orders add tags text[]'], ...type({ becomes: { tags: 'a' } }, { condition: '$.new.tags[*] == "a"' }, { becomes: { tags: { not: null } } }) }],
  ['write users(COLUMN) if a column of orders refers to users. A type', {
    cause: [...AUTHORS, table('users', { scope: 'name' }), call(`remove_subscription('hook')`), table('orders', { scope: null })], ...type({ scope: 'users.name' }, { scope: 'users(buyer).name' }) }],
  ['name this one, as in other=users', {
    cause: [...AUTHORS, 'alter table orders add seller int'], ...type({ join: ['who=users(buyer).name', 'who=users(seller).name'] }, { join: ['who=users(buyer).name', 'other=users(seller).name'] }) }],
  ['add a foreign key', {
    cause: ['create table users (id int unique, org int, name text, primary key (org, id)); alter table orders add buyer int', AUTHORS[1]],
    refused: source({ join: ['users(buyer).name'] }), then: ['alter table orders add foreign key (buyer) references users (id)'] }],
  ['if every value does', {
    cause: ['create table notes (id int primary key, owner_id int, owner_type text)', publish('notes', { webhook: true })], refused: source({ join: ['notes[owner_id].id'] }),
    instead: [(_, said) => source({ join: [`${/write (\S+) with the value/.exec(said)?.[1]}.id`] }), (_, said) => source({ join: [`${/or (\S+) if every/.exec(said)?.[1]}.id`] })] }],
  ['give it `shared: true` instead', {
    cause: [`create table teams (id text primary key); alter table orders add foreign key (tenant) references teams;
      create table notes (id int primary key, order_id int references orders, a text references teams, b text references teams)`, publish('notes', { webhook: true })],
    refused: source({ join: ['notes.id'] }), then: [table('notes', { shared: true })] }],
  ...['only lines', 'only public.lines'].map(read => ['without ONLY', type({ compute: { n: SUM.n.replace('lines', read) } }, { compute: SUM })]),
  ['use tables and immutable functions', type({ compute: { n: 'random() + new.total' } }, { compute: { n: 'abs(new.total)' } })],
  ['or cast both sides', {
    cause: [asSuperuser('create extension citext'), 'alter table orders add mail citext'],
    ...type(...[`new.mail = 'a'`, `new.mail operator(public.=) 'a'`, `new.mail::text = 'a'::text`].map(a => ({ compute: { a } }))) }],
  ['give its root a scope', {
    refused: view('order.paid', { from: 'lines', columns: [], compute: { n: 'select count(*) from orders where id = new.order_id' } }),
    cause: [call(`remove_subscription('hook')`)], then: ['alter table lines add tenant text', table('lines', { scope: 'tenant' })] }],
  ['use it for one', type(...['lines', 'own'].map(name => ({ compute: { n: `(with ${name} as (select 1) select count(*) from ${name}) + (${SUM.n.replace('lines', 'public.lines')})` } })))],
  ['grant create on schema', {
    cause: [asSuperuser('create schema shop; grant usage on schema shop to you; alter table orders set schema shop')],
    refused: source({ compute: { a: 'new.total + 1' } }), then: [(_, said) => asSuperuser(/grant create .*/.exec(said)?.[0] ?? '')] }],
  ['begin a comment with --', type({ compute: { a: 'new.total /* net */' } }, { compute: { a: 'new.total -- net' } })],
  ['write a text in single quotes', type({ compute: { a: 'new.tenant || $$x$$' } }, { compute: { a: `new.tenant || 'x'` } })],
  ['write one expression or one query, without it', type({ compute: { n: `${SUM.n};` } }, { compute: SUM })],
  ['name each column, as in new.total', type({ compute: { a: 'to_jsonb(new)' } }, { compute: { a: 'to_jsonb(new.total)' } })],
  ['write a backslash at the end of a text as chr(92)', type({ compute: { a: `new.tenant || 'a\\'` } }, { compute: { a: `new.tenant || 'a' || chr(92)` } })],
  ['Write a text as', { refused: source({ compute: { a: 'user' } }), instead: [(_, said) => source({ compute: { a: /text as "(.*?)",/.exec(said)?.[1] } })] }],
  ['send the time itself', type({ ...TRACK, compute: { late: 'new.due < now()' } }, { ...TRACK, columns: ['due'], timestamps: 'utc' })],
  ['is only a text, write', {
    refused: source({ ...TRACK, compute: { a: `new.tenant = 'today'` } }),
    instead: [(_, said) => source({ ...TRACK, compute: { a: `new.tenant = ${/write (\S+::text)/.exec(said)?.[1]}` } })] }],
  ['add a join with this name that leads to them', {
    refused: source({ ...TRACK, compute: UNLINKED }), instead: [(_, said) => source({ ...TRACK, compute: UNLINKED, join: [/as in (\S+?=\w+\.id)/.exec(said)?.[1]] })] }],
  ['add that to the table\'s option watch', {
    cause: [table('orders', { watch: ['total'] })], refused: call(`set_type_source_as('order.saved', ${json({ from: 'orders', columns: ['status'], ...TRACK })})`),
    then: [table('orders', { watch: ['total', 'status'] })] }],
  ['name another one, which has `from` and `track`', { cause: [source(TRACK)], ...swap(of => view('order.paid', { of }), 'order.paid', 'order.saved') }],
  ['name order.saved instead', {
    cause: [source(TRACK), view('order.paid', { of: 'order.saved' }), call(`declare_type('a.b')`)], ...swap(of => view('a.b', { of }), 'order.paid', 'order.saved') }],
  ['give this type a `from` and a `track` of its own', {
    cause: [source(TRACK), as('ann', call(`declare_type('a.b')`)), 'grant select on orders to ann'],
    ...swap(keys => as('ann', view('a.b', keys)), { of: 'order.saved' }, { from: 'orders', columns: ['status'], ...TRACK }) }],
  ['replace becomes with the condition', {
    refused: source({ ...TRACK, becomes: { status: 'paid' } }),
    instead: [(_, said) => source({ ...TRACK, condition: /the condition: (.*)/.exec(said)?.[1] }), call(`set_type_source('order.saved', null)`), source({ becomes: { status: 'paid' } })] }],
  ['Give the type an `example`', {
    warned: source({ compute: { a: `jsonb_build_object('n', new.total)` } }),
    instead: [call(`set_type_schema('order.saved', null, '{"status": "open", "a": {"n": 1}}')`), source({ compute: { a: `jsonb_build_object('n', new.total + 1)` } })] }],
  ['grant select on public.orders to ann', { cause: ANNS, refused: ANNS_SOURCE, then: [printed(/(grant select .*)/)] }],
  ['give the type to a role that is exempt', {
    cause: [...ANNS, 'grant select on orders to ann; alter table orders enable row level security'], refused: ANNS_SOURCE, then: [asSuperuser('alter role ann bypassrls')] }],
  ['publish it with the columns that it has now', {
    cause: ['alter table orders add gone boolean', table('orders', { soft_delete: 'gone' }), 'alter table orders drop gone'], refused: source(), then: [table('orders', { soft_delete: null })] }],

  // tables
  ['To publish one, name it', {
    cause: ['create table schema_migrations (version text primary key)'], warned: apply({ tables: { 's*': {} } }), instead: [apply({ tables: { 's*': {}, schema_migrations: {} } })] }],
  ['To publish that table, name it by itself', swap(tables => apply({ tables }),
    { 's*': { exclude: ['star'] } }, { 's*': { exclude: ['star'] }, stars: {} }, { 's*': { exclude: ['stars'] } })],

  // files
  ['the name is taken: choose another', {
    cause: [as('ann', call(`declare_type('a.b')`))], ...swap(name => as('ann', apply({ subscriptions: { [name]: { ...WORKER, types: ['a.b'] } } })), 'hook', 'w') }],
  ['and none is stored: give one', swap(value => apply({ subscriptions: { w: { ...WORKER, kind: 'webhook', url: NOWHERE, headers: { 'X-Key': value } } } }), null, 'a')],
  ['name a type that has `from` and `track`', {
    cause: [apply({ types: { 'a.b': LEADER, 'a.c': { of: 'a.b' } } })],
    ...swap(types => apply({ types: { ...types, 'a.c': { of: 'a.b' } } }, ', prune => true'), {}, { 'a.b': LEADER }) }],
  ['add it to types', swap(types => apply({ types, schedules: { s: { cron: '0 0 * * *', type: 'a.b' } } }), {}, { 'a.b': {} })],
  ['a timer has this key: choose another name', {
    cause: [call(`record_at(now() + '1 day', 'order.paid', 'a', key => 'k')`)], ...swap(name => apply({ schedules: { [name]: { cron: '0 0 * * *', type: 'order.paid' } } }), 'k', 's') }],
  ['apply this one with adopt', { cause: [apply({ name: 'other', subscriptions: { w: WORKER } })], ...adopts({ subscriptions: { w: WORKER } }) }],
  ['Declare these options, or apply with adopt', adopts({ tables: { orders: { webhook: true, include: ['status'] } } })],
  ['declare the condition, or apply with adopt', { cause: [call(`add_worker('w', '{order.paid}', 'a', '{"condition": "$.a == 1"}')`)], ...adopts({ subscriptions: { w: WORKER } }) }],
  ['apply with adopt to end it', { cause: [source()], ...adopts({ types: { 'order.saved': { webhook: true } } }) }],
  ['remove one, or leave renamed_from out', {
    cause: [apply({ subscriptions: { v: WORKER, w: WORKER } })], refused: apply({ subscriptions: { w: { ...WORKER, renamed_from: 'v' } } }), then: [call(`remove_subscription('w')`)] }],
  ['take it back with rowbell.set_subscription_customer', {
    cause: [call(`add_webhook('w', '${NOWHERE}', '{order.paid}', 'a'), rowbell.set_subscription_customer('w', 'a')`)],
    refused: apply({ subscriptions: { w: { ...WORKER, kind: 'webhook', url: NOWHERE } } }), then: [call(`set_subscription_customer('w', null)`)] }],
  ['apply it as that role', {
    cause: [as('ann', call(`declare_type('a.b')`))], ...swap(role => as(role, apply({ types: { 'a.b': { description: 'x' } } })), 'bob', 'ann') }],
  ['it is a row change of a published table: choose another name', swap(name => apply({ types: { [name]: {} } }), 'orders.update', 'orders.changed')],
  ['scope must be a column: leave it out', swap(keys => apply({ tables: { stars: keys } }), { scope: null }, {})],
  ['give each a name', {
    cause: ['create table notes (id int primary key)'], ...swap(name => apply({ tables: { stars: {}, notes: { name } } }), 'stars', 'notes') }],
];
