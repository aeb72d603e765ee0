// Refusals and warnings of SQL functions. Each row runs in a transaction that is rolled back.
import { as, asSuperuser, hook, json, printed, sell, source, table } from './site.mjs';

/** @typedef {import('./site.mjs').Step} Step */

/** ann and bob are strangers; blue and green are a team. */
export const ROLES = `create role ann in role rowbell_app, rowbell_publish, rowbell_index; create role bob in role rowbell_app; create role "Mixed";
  create role team in role rowbell_app, rowbell_index; create role blue in role team; create role green in role team;
  create role support in role rowbell_operator; create role outsider; create role narrow in role rowbell_subscribe;
  grant execute on function rowbell.all_scopes() to ann, team`;

export const NOWHERE = 'https://127.0.0.1:1/';
export const call = (/** @type {string} */ text) => `select rowbell.${text}`;
const ann = (/** @type {string} */ text) => as('ann', call(text)), bob = (/** @type {string} */ text) => as('bob', call(text));
export const publish = (/** @type {string} */ name, keys = {}) => call(`publish_table('${name}', ${json(keys)})`);
const webhook = (/** @type {string} */ types, keys = {}) => `add_webhook('w', '${NOWHERE}', '{${types}}', 'a', ${json(keys)})`;
const worker = (/** @type {string} */ types, keys = {}) => `add_worker('w', '{${types}}', 'a', ${json(keys)})`;
export const index = (/** @type {string} */ types, keys = {}) => `add_index('i', '{${types}}', null, ${json({ target: 'postgres', ...keys })}, true)`;
const timer = (/** @type {string} */ key) => `record_at(now() + '1 day', 'order.paid', 'orders/1', key => '${key}')`;
const schedule = (/** @type {string} */ name, cron = '0 0 * * *', more = '') => `add_schedule('${name}', '${cron}', 'order.paid'${more})`;
const limit = (/** @type {number} */ most) => `update rowbell.installation set most_per_owner = ${most}`;
/** Fails unless the query has a row. @type {(query: string) => string} */
export const finds = query => `do $$ begin assert exists (${query}); end $$`;
/** A call that is refused with one argument, and accepted with another. @type {(make: (value: any) => Step, bad: unknown, ...good: unknown[]) => object} */
export const swap = (make, bad, ...good) => ({ refused: make(bad), instead: good.map(value => make(value)) });

const NOTES = 'create table notes (id int primary key, tenant text, body text, gone timestamptz not null, hidden boolean)';
const KEYLESS = `create table notes (id int not null, tenant text default 'a')`;
/** @type {(bad: object, ...good: object[]) => object} */
const notes = (bad, ...good) => ({ cause: [NOTES], ...swap(keys => publish('notes', keys), bad, ...good) });
const SCHEMAS = `create schema t1; create table t1.notes (id int primary key); create schema t2; create table t2.notes (id int primary key);
  ${publish('t1.notes', { schema_scope: true })}`;
const SHARES = publish('t2.notes', { schema_scope: true });
const ANNS_TYPE = ann(`declare_type('a.b', webhook => true)`), READS = 'grant select on orders to ann, bob, team';
const INDEX = call(index('orders.*')), SEARCH = `search_documents('x', 'a')`, JOBS = call('make_jobs()');
const BODY = `set_type_body('a.b', '{"id": "{{id}}"}')`;
const STATUS = '["{{data.object.status}}"]';
const COPIED = call(`environment_adopt('copy')`);
const ACTS = asSuperuser('grant outsider to you');
const LINK = `portal_link('${NOWHERE}', 'a', '{order.paid}'`;

/** @type {[string, import('./refusals.test.mjs').Row][]} */
export const STATEMENTS = [
  // access
  ['caller_of | Leave this argument out', swap(more => call(`declare_type_as('a.b', '', false${more})`), `, ticket => 'x'`, '')],
  ['caller_granted | Use a login that is', {
    refused: as('narrow', call(`declare_type_as('a.b', '', false)`)),
    then: [(_, said) => asSuperuser(`grant ${/a member of (\w+)/.exec(said)?.[1]} to narrow`)] }],
  ['membership_begin | The groups are', {
    refused: call(`grant_group('app', 'outsider')`),
    instead: [(_, said) => call(`grant_group('${/groups are (\w+)/.exec(said)?.[1]}', 'outsider')`)] }],
  ['membership_begin | without SQL quotes', swap(role => call(`grant_group('rowbell_app', '${role}')`), '"Mixed"', 'Mixed')],
  ['membership_begin | Name another login', swap(role => call(`grant_group('rowbell_app', ${role})`),
    `(select pg_get_userbyid(nspowner) from pg_namespace where nspname = 'rowbell')`, `'outsider'`)],
  ['revoke_group | needs REVOKE', {
    warned: call(`revoke_group('rowbell_app', 'ann')`),
    instead: [asSuperuser('revoke rowbell_app from ann'), finds(`select where not has_function_privilege('ann', 'rowbell.record'::regproc::oid, 'execute')`)] }],
  ['trust_role | needs REVOKE', {
    cause: [asSuperuser('grant rowbell_trusted to outsider')], warned: call(`trust_role('outsider', false)`),
    instead: [asSuperuser('revoke rowbell_trusted from outsider'), finds(`select where not pg_has_role('outsider', 'rowbell_trusted', 'member')`)] }],
  ['trust_role | without SQL quotes', swap(role => call(`trust_role('${role}')`), '"Mixed"', 'Mixed')],
  ['subscription_require | see rowbell.set_subscription_owner', {
    refused: ann(`backfill_status('hook')`), then: [call(`set_subscription_owner('hook', 'ann')`)] }],
  ['owner_limit_check | most_per_owner', {
    cause: [limit(1), ann(webhook('order.paid'))], refused: ann(`add_worker('x', '{order.paid}', 'a')`), then: [limit(2)] }],
  ['scope_named | Rowbell reserves *', swap(scope => call(`add_worker('w', '{order.paid}', '${scope}')`), '*', 'a')],
  ['scope_choice_check | pass all_scopes => true', {
    cause: ['grant execute on function rowbell.all_scopes() to narrow'],
    ...swap(more => as('narrow', call(`add_webhook('w', '${NOWHERE}', '{order.paid}'${more})`)), '', ', all_scopes => true') }],
  ['subscription_scope | grant execute on function rowbell.all_scopes()', {
    refused: as('narrow', call(`add_worker('w', '{order.paid}', all_scopes => true)`)), then: [printed(/to run: (.*)\./)] }],
  ['give a scope, or all_scopes, not both', swap(all => call(`add_worker('w', '{order.paid}', 'a', all_scopes => ${all})`), true, false)],
  ['reassign_owned | without SQL quotes', swap(role => call(`reassign_owned('ann', '${role}')`), '"Mixed"', 'Mixed')],
  ['reassign_owned | most_per_owner', {
    cause: [ANNS_TYPE, bob(`declare_type('a.c')`), limit(1), asSuperuser('grant ann, bob to blue')],
    refused: as('blue', call(`reassign_owned('ann', 'bob')`)), then: [limit(2)] }],
  ['reassign_timers | Cancel one of the two', {
    cause: [ann(timer('k')), bob(timer('k')), asSuperuser('grant bob to you')], refused: call(`reassign_owned('ann', 'bob')`), then: [ann(`cancel_timer(key => 'k')`)] }],

  // types
  ['record_check | Declare it once', { refused: call(`record('order.sent', 'orders/1')`), then: [printed(/Declare it once: (.*)/)] }],
  ['record_check | Change the row', {
    cause: [source()], refused: call(`record('order.saved', 'orders/1')`),
    instead: ['insert into orders values (1)', call(`record('order.paid', 'orders/1')`)] }],
  ['record_check_data | raise rowbell.installation.event_bytes', {
    cause: ['update rowbell.installation set event_bytes = 4096'],
    refused: call(`record('order.paid', 'a', jsonb_build_object('a', repeat('x', 5000)))`), then: ['update rowbell.installation set event_bytes = 8192'] }],
  ['declare_type_as | most_per_owner', { cause: [limit(1), ANNS_TYPE], refused: ann(`declare_type('a.c')`), then: [limit(2)] }],
  ['declare_type_as | Choose another name', swap(type => call(`declare_type('${type}')`), 'orders.update', 'orders.changed')],
  ['declare_type_as | Only its owner or an operator', {
    cause: [ANNS_TYPE], ...swap(role => as(role, call(`declare_type('a.b', 'by ${role}')`)), 'bob', 'ann', 'support') }],
  ['set_type_source_as | Call rowbell.declare_type first', {
    refused: source().replace('order.saved', 'order.new'), then: [call(`declare_type('order.new')`)] }],
  ['set_type_source_as | choose another name', swap(type => source().replace('order.saved', type), 'orders.update', 'order.saved')],
  ['set_type_source_as | Only its owner or an operator', {
    cause: [READS, ANNS_TYPE], ...swap(role => as(role, source().replace('order.saved', 'a.b')), 'bob', 'ann') }],
  ['object_type_check | A type reads what its owner may read', {
    cause: [ANNS_TYPE, source()], refused: as('ann', source().replace('order.saved', 'a.b')), then: [printed(/(grant select .*?)\.?$/m)] }],
  ['set_type_schema_as | Call rowbell.declare_type first', { refused: call(`set_type_schema('a.b', '{}')`), then: [call(`declare_type('a.b')`)] }],
  ['set_type_schema_as | Only its owner or an operator', {
    cause: [ANNS_TYPE], ...swap(role => as(role, call(`set_type_schema('a.b', '{"title": "${role}"}')`)), 'bob', 'ann', 'support') }],
  ['set_type_body_as | Call rowbell.declare_type first', { refused: call(BODY), then: [call(`declare_type('a.b')`)] }],
  ['set_type_body_as | give the webhook a template', {
    refused: call(BODY.replace('a.b', 'orders.update')), instead: [hook({ types: ['orders.update'], body: '{"id": "{{id}}"}' })] }],
  ['following_warn | Grant that role to the type', {
    cause: [ANNS_TYPE, ann(BODY)], warned: bob(webhook('a.b')), then: [bob(`remove_subscription('w')`), asSuperuser('grant bob to ann'), ann(BODY)] }],
  ['following_warn | with the format rowbell', {
    cause: [ANNS_TYPE, ann(BODY)], warned: bob(webhook('a.b')), instead: [bob(`remove_subscription('w')`), bob(webhook('a.b', { format: 'rowbell' }))] }],
  ['template_paths_check | see the option bodies', {
    warned: hook({ types: ['orders.update', 'order.saved'], body: STATUS }), cause: [source()],
    instead: [hook({ body: '["{{id}}"]', bodies: { 'order.saved': STATUS } })] }],

  // tables
  ['publish_check_name | a domain event', { ...notes({}, { name: 'memos' }), cause: [NOTES, call(`declare_type('notes.update')`)] }],
  ['publish_check_name | is taken by table', notes({ name: 'orders' }, { name: 'memos' })],
  ['publish_check_name | only if all of them have schema_scope', { cause: [SCHEMAS], refused: publish('t2.notes', { name: 'notes' }), instead: [SHARES] }],
  ['publish_check_name | Publish it again if its schema was renamed', {
    cause: [SCHEMAS, 'alter schema t1 rename to t0; alter schema t2 rename to t1'], refused: publish('t1.notes', { schema_scope: true }),
    then: [publish('t0.notes', { schema_scope: true })] }],
  ['publish_check_name | Only its members and operators', {
    cause: [SCHEMAS, asSuperuser('alter schema t2 owner to ann; alter table t2.notes owner to ann')], refused: as('ann', SHARES),
    then: [asSuperuser('grant rowbell_operator to ann')] }],
  ['publish_check_name | first change it for all of them', {
    cause: [SCHEMAS, table('t1.notes', { webhook: true })], refused: publish('t2.notes', { schema_scope: true, webhook: false }),
    then: [table('t1.notes', { webhook: false })] }],
  ['follow_tables | Call rowbell.set_published', {
    cause: ['create table notes (id int primary key, code int not null unique)', publish('notes', { key: ['code'] }), asSuperuser(call('follow_ddl()'))],
    warned: 'alter table notes alter code drop not null', then: [table('notes', { key: ['id'] })], instead: ['alter table notes add body text'] }],
  ['table_pattern | needs double quotes', {
    cause: ['create table "my notes" (id int primary key)'], ...swap(text => call(`tables_matching(array['${text}'])`), 'my notes', '"my notes"', 'public.*') }],
  ['publish_warn_foreign | Detach them', {
    cause: [asSuperuser('create foreign data wrapper none; create server far foreign data wrapper none; grant usage on foreign server far to you'),
      'create table logs (id int) partition by range (id); create foreign table far_logs partition of logs default server far'],
    warned: publish('logs'), then: ['alter table logs detach partition far_logs'] }],
  ['publish_check_table | the tables that it is made of', { cause: [NOTES, 'create view seen as table notes'], ...swap(publish, 'seen', 'notes') }],
  ['publish_check_table | Publish the partitioned table', {
    cause: ['create table logs (id int primary key) partition by range (id); create table logs_1 partition of logs default'],
    ...swap(publish, 'logs_1', 'logs') }],
  ['publish_check_family | Publish only the parent', {
    cause: [NOTES, 'create table old_notes (primary key (id)) inherits (notes)', publish('old_notes')], refused: publish('notes'),
    then: [call(`unpublish('old_notes')`)] }],
  ['publish_check_options | Pass name =>', { cause: ['create table "my notes" (id int primary key)'], ...swap(more => call(`publish('"my notes"'${more})`), '', `, name => 'notes'`) }],
  ['publish_check_options | Values need a key', {
    cause: [NOTES], warned: publish('notes', { include: ['body'], capture: 'collection' }), instead: [publish('notes', { include: ['body'], capture: 'rows' })] }],
  ['publish_check_options | Pass scope =>', {
    cause: [NOTES], warned: call(`publish('notes', subscope => '{body}')`), instead: [call(`publish('notes', subscope => '{body}', scope => 'tenant')`)] }],
  ['publish_check_net | net needs a key', { cause: [KEYLESS], refused: publish('notes', { net: true, include: ['id'] }), then: ['alter table notes add primary key (id)'] }],
  ['publish_check_net | Include the columns that subscribers read', notes({ net: true }, { net: true, include: ['id'] })],
  ['publish_check_columns | Give it without quotes', notes({ scope: '"Tenant"' }, { scope: 'tenant' })],
  ['publish_check_columns | A soft-delete column is NULL or false', notes({ soft_delete: 'gone' }, { soft_delete: 'hidden' })],
  ['publish_check_key | A key needs a unique constraint', { cause: [KEYLESS], refused: publish('notes', { key: ['id'] }), then: ['alter table notes add unique (id)'] }],
  ['publish_check_key | Set the key columns NOT NULL', {
    cause: ['create table notes (id int unique)'], refused: publish('notes', { key: ['id'] }), then: ['alter table notes alter id set not null'] }],
  ['publish_keep_access | To let every subscriber see', {
    cause: [NOTES, publish('notes', { scope: 'tenant' }), 'alter table notes drop tenant'], ...swap(keys => publish('notes', keys), {}, { scope: '*' }) }],
  ['publish_keep_access | Add that column', {
    cause: [NOTES, publish('notes', { scope: 'tenant' }), 'drop table notes; create table notes (id int primary key)'],
    warned: publish('notes'), then: ['alter table notes add tenant text'],
    instead: [publish('notes'), 'insert into notes values (1, \'a\')', finds(`select from rowbell.recorded_events() where scope = 'a'`)] }],
  ['set_published | call rowbell.publish_table', { cause: [NOTES], refused: table('notes', { webhook: true }), then: [publish('notes')] }],

  // subscriptions
  ['subscription_patterns_check | Types are patterns such as', swap(types => hook({ types }), [], ['orders.update'], ['orders.*'], ['*.delete'], ['*'])],
  ['subscription_patterns_check | stand for many types', swap(types => hook({ types }), Array.from({ length: 1001 }, (_, n) => `order.n${n}`), ['order.*'])],
  ['subscription_patterns_check | is not a type pattern', swap(types => hook({ types }), ['ord*.update'], ['orders.update'], ['*.delete'])],
  ['subscription_types_check | rowbell.set_published', {
    cause: [table('orders', { webhook: false })], refused: hook({ types: ['orders.update'] }), then: [table('orders', { webhook: true })] }],
  ['condition_check | Allowed: paths such as', swap(condition => hook({ condition }), '$.a like_regex "b"', '$.a.b == 1', '$.list[0] starts with "a"',
    'exists($.list[*] ? (@.a == 1))', '$.list.size() > 1 && !($.a.type() == "null")', '($.a < 1) is unknown')],
  ['values_check | Take it out of the subscription', {
    cause: ['alter table orders drop total', publish('orders', { include: ['status'] })],
    ...swap(condition => hook({ types: ['orders.*'], condition }), '$.new.total > 1', '$.new.status == "paid"') }],
  ['worker_checked | Ask a member of that role', {
    cause: [ann(`declare_type('a.b')`)], refused: bob(worker('a.b')),
    instead: [as('support', call(worker('a.b'))), as('support', call(`set_subscription_owner('w', 'bob')`)), ann(`record('a.b', 'a', scope => 'a')`), JOBS,
      as('bob', finds(`select from rowbell.worker_fetch('w')`))] }],
  ['broker_check | grant execute on function rowbell.add_broker', {
    cause: ['grant execute on function rowbell.add_broker to narrow', as('narrow', call(`add_broker('b', 'nats://127.0.0.1:1', '{order.paid}', 'a')`)),
      'revoke execute on function rowbell.add_broker from narrow'],
    refused: as('narrow', call(`set_broker('b', '{"url": "nats://127.0.0.1:2"}')`)), then: [printed(/gives it: (.*)/)] }],
  ['sqs_owner_check | Give it an access key', {
    cause: ['grant execute on function rowbell.add_broker to narrow'],
    ...swap(keys => as('narrow', call(`add_broker('b', 'https://127.0.0.1:1/123456789012/orders', '{order.paid}', 'a', ${json({ region: 'local', ...keys })})`)),
      {}, { user: 'AKIATEST', password: 'test' }) }],
  ['rotate_secret_as | rotate with a grace of 0s', {
    cause: [`${call(`rotate_secret('hook')`)} from generate_series(1, 7)`], ...swap(grace => call(`rotate_secret('hook', '${grace}')`), '1h', '0s') }],
  ['link_warn_of_owner | move them with rowbell.reassign_owned', {
    cause: [as('blue', call(`${webhook('order.paid')}, rowbell.set_subscription_customer('w', 'a')`))],
    warned: as('green', call(`${LINK})`)), then: [call(`reassign_owned('blue', 'green')`)] }],
  ['grant it rowbell_subscribe', {
    cause: [ACTS], refused: call(`${LINK}, owner => 'outsider')`), then: [asSuperuser('grant rowbell_subscribe to outsider')] }],

  // jobs, backfills and workers
  ['replay_counted | Replay them to a subscription', {
    cause: [source()], ...swap(name => call(`replay('${name}', now() - interval '1h')`), 'objects.orders', 'hook') }],
  ['cancel_job_as | Try again when the attempt has ended', {
    cause: [call(worker('order.paid')), sell(), JOBS, `create temp table fetched as select * from rowbell.worker_fetch('w')`],
    refused: call(`cancel_job('w', (select max(seq) from rowbell.events))`), then: [`${call(`worker_fail(token, 'no')`)} from fetched`] }],
  ['set_subscription_state_as | Pause it again', {
    cause: [COPIED], warned: call(`set_subscription_state('hook', 'active')`),
    instead: [call(`set_subscription_state('hook', 'paused')`), finds(`select from rowbell.subscriptions where name = 'hook' and state = 'paused'`)] }],
  ['backfill_start | Or replay the events', {
    cause: [source()], refused: call(`backfill('hook')`), then: [call(`set_type_source('order.saved', null)`), source({ track: true })] }],
  ['backfill_start | it sends only rows and tracked objects', {
    cause: [source(), hook({ types: ['order.saved', 'orders.*'] })], warned: call(`backfill('hook')`),
    then: [call(`cancel_backfill('hook')`), call(`set_type_source('order.saved', null)`), source({ track: true })] }],
  ['backfill_start | Publish the table first', {
    cause: [NOTES, hook({ types: ['notes.*'] })], refused: call(`backfill('hook')`), then: [publish('notes', { scope: 'tenant', webhook: true })] }],
  ['backfill_subscription | Backfill a subscription that gets its types', {
    cause: [source({ track: true })], ...swap(name => call(`backfill('${name}')`), 'tracked.orders', 'hook') }],
  ['backfill_add_walk | Wait for it, or cancel it', {
    cause: [hook({ types: ['orders.*'] }), call(`backfill('hook')`), 'alter table orders rename to sales', NOTES.replace('notes', 'orders'),
      publish('orders', { name: 'notes', scope: 'tenant', webhook: true }), hook({ types: ['orders.*', 'notes.*'] })],
    refused: call(`backfill('hook')`), then: [call(`cancel_backfill('hook')`)] }],
  ['borrowed_backfill_check | Wait for the backfill, or cancel it', {
    cause: [hook({ types: ['orders.*'] }), call(`backfill('hook')`)],
    refused: as('support', hook({ scope: 'b' })), then: [as('support', call(`cancel_backfill('hook')`))] }],
  ['worker_find | rowbell subscription set-owner', {
    cause: [call(worker('order.paid'))], refused: ann(`worker_fetch('w')`), then: [call(`set_subscription_owner('w', 'ann')`)] }],
  ['worker_refused | array(select ...)', swap(tokens => call(`worker_complete(${tokens})`),
    '(select array_agg(gen_random_uuid()) where false)', 'array(select gen_random_uuid() where false)')],
  ['worker_refuse_stale | Roll back, and fetch again', {
    cause: [call(worker('order.paid')), sell(), JOBS, `create temp table fetched as select * from rowbell.worker_fetch('w')`,
      `${call('worker_release(array[token])')} from fetched`],
    ...swap(from => `${call('worker_complete(array[token])')} from ${from}`, 'fetched', `rowbell.worker_fetch('w')`) }],

  // indexes
  ['join_declare | Name only the table whose rows', swap(types => call(index(types, { join: ['lines.sku'] })), '*', 'orders.*')],
  ['index_tables_check | each under a name of its own', {
    cause: [SCHEMAS, SHARES], refused: call(index('notes.*')),
    then: [call(`unpublish('t1.notes'), rowbell.unpublish('t2.notes')`), publish('t1.notes', { name: 'notes', schema_scope: false }), publish('t2.notes', { name: 'memos' })] }],
  ['index_tables_check | publish it with key =>', {
    cause: [KEYLESS, publish('notes')], refused: call(index('notes.*')), then: ['alter table notes add unique (id)', call(`publish('notes', key => '{id}')`)] }],
  ['index_tables_check | An index reads what its owner may read', { refused: ann(index('orders.*')), then: [printed(/(grant select .*?)\.?$/m)] }],
  ['search_warn | let a group of both logins own it', {
    cause: [READS, as('blue', INDEX)], warned: as('green', call(SEARCH)), then: [as('blue', call(`set_subscription_owner('i', 'team')`))] }],
  ['search_warn | must own an index of a published table', { cause: [READS], warned: ann(SEARCH), then: [as('ann', INDEX)] }],
  ['search_for | pass all_scopes => true instead', { cause: [INDEX], ...swap(scope => call(`search_documents('x', ${scope})`), `'*'`, 'all_scopes => true') }],
  ['search_for | goes by its published name', { cause: [INDEX], ...swap(name => call(`search_page('x', 'a', table_name => '${name}')`), 'public.orders', 'orders') }],
  ['search_cursor_parts | NULL for the first page', { cause: [INDEX], ...swap(after => call(`search_page('x', 'a', after => ${after})`), `'2'`, 'null') }],

  // timers
  ['cron_refuse | Give minute, hour', { refused: call(schedule('s', '0 0 0 * * *')), instead: [(_, said) => call(schedule('s', /as in '(.*)'/.exec(said)?.[1]))] }],
  ['cron_zone | such as Europe/Berlin', swap(zone => call(schedule('s', '0 0 * * *', `, '${zone}'`)), 'CEST', 'Europe/Berlin', 'UTC')],
  ['give the zone separately', { refused: call(schedule('s', 'CRON_TZ=UTC 0 0 * * *')), instead: [call(schedule('s', '0 0 * * *', `, 'UTC'`))] }],
  ['write it as two ranges with a comma', swap(hours => call(schedule('s', `0 ${hours} * * *`)), '22-2', '22-23,0-2')],
  ['add_schedule | Choose another name', { cause: [call(timer('k'))], ...swap(name => call(schedule(name)), 'k', 's') }],
  ['add_schedule | most_per_owner', { cause: [limit(1), ann(schedule('r'))], refused: ann(schedule('s')), then: [limit(2)] }],
  ['record_at | Choose another key', { cause: [call(schedule('s'))], ...swap(key => call(timer(key)), 's', 'k') }],
  ['timer_warn | That role or an operator can cancel it', {
    cause: [as('blue', call(timer('k')))], warned: as('green', call(timer('k'))),
    then: [(_, said) => as('support', call(`cancel_timer('${/id ([-\w]+)/.exec(said)?.[1]}')`))] }],
  ['timer_check_owner | It needs the group rowbell_record', {
    cause: [ACTS], refused: call(schedule('s', '0 0 * * *', `, owner => 'outsider'`)), then: [asSuperuser('grant rowbell_record to outsider')] }],
  ['timer_check_owner | EXECUTE on rowbell.record', {
    cause: [ACTS], refused: call(schedule('s', '0 0 * * *', `, owner => 'outsider'`)), then: ['grant execute on function rowbell.record to outsider'] }],
];
