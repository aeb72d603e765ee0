// How each finding of doctor is raised and ended. One that has no row here needs one in elsewhere.mjs.
import { psql, until } from '../../../support/world.mjs';
import { answers, asSuperuser, hook, printed, processes, sell, source, stored, table } from './site.mjs';

/**
 * @typedef {import('./site.mjs').Step} Step
 * @typedef {object} Row
 * @property {Step[]} cause
 * @property {Step[]} [first] what the advice asks for before the remedy
 * @property {Step[]} [then] the same after it, as for a remedy that only shows something
 * @property {boolean} [needsSuperuser] the advice says that an administrator runs the remedy
 */

const RELAY = 'rowbell-relay --once';
const older = (/** @type {string} */ age) => `update rowbell.events set occurred_at = occurred_at - interval '${age}'`;
const ofDatabase = (/** @type {string} */ change) => asSuperuser(`begin read write;
  do $$ begin execute format('alter database %I ${change}', current_database()); end $$; commit`);
const MARKS = { compute: { marks: 'select count(*) from stars where order_id = new.id' } };
const COUNTED = { track: true, compute: { n: 'select count(*) from lines where sku = new.tenant' } };
const WORKER = `select rowbell.add_worker('mail', '{order.paid}', 'a')`;
const INDEX = 'rowbell subscription add index find --target postgres --type "orders.*" --columns';

/** Each with the name of its finding. @type {[string, Row][]} */
export const FINDINGS = [
  ['database is read-only', {
    cause: [ofDatabase('set default_transaction_read_only = on')],
    then: [ofDatabase('reset default_transaction_read_only')] }],
  ['process is silent', {
    cause: [async site => {
      const relay = site.start('relay');
      await until('it has a heartbeat', () => site.sql('select count(*) from rowbell.processes') === '1');
      relay.kill('SIGSTOP');
    }, asSuperuser(`update rowbell.heartbeats set seen_at = seen_at - interval '1 minute'`)],
    then: [site => site.stops.pop()?.(), processes] }],
  ['pages are behind', {
    cause: [asSuperuser(`select rowbell.heartbeat('rowbell-gateway', 1, 'h', 7, '1', -1, 0, '')`), 'insert into orders values (1)', RELAY,
      'rowbell subscription pause stream', asSuperuser(older('1 hour'))] }],

  ['many customers fail', {
    cause: [answers(500), site => `select rowbell.add_webhook('ep' || n, '${site.receiver.url}', '{order.paid}', 'a',
      '{"allow_http": true, "retry": [3600000]}') from generate_series(1, 6) n`,
    asSuperuser(`update rowbell.subscriptions set customer = name where name ^@ 'ep'`), sell(), processes],
    then: [answers(200), printed(/`(rowbell job requeue .*?)`/)] }],
  ['failing', { // its jobs are ready, and wait for the end of the back-off
    cause: [sell(3), RELAY, asSuperuser(`update rowbell.subscription_state
      set failing_since = now() - interval '1 hour', not_before = now() + interval '1 hour'`), processes] }],
  ['disabled', { cause: [answers(410), sell(), processes], first: [answers(200)] }],
  ['waits for its rate', {
    cause: [WORKER, 'rowbell subscription set mail --rate 1/h', sell(5), RELAY, `select from rowbell.worker_fetch('mail', 9)`],
    then: ['rowbell subscription set mail --rate 100'] }],
  ['customer has paused', {
    cause: [asSuperuser(`update rowbell.subscriptions set customer = 'c' where name = 'hook'`),
      sell(), RELAY, 'rowbell subscription pause hook', asSuperuser(older('8 days'))],
    then: ['rowbell subscription resume hook'] }],
  ['keeps old events', {
    cause: [hook({ expire_after_ms: null }), sell(), RELAY, 'rowbell subscription pause hook', asSuperuser(older('8 days'))],
    then: [printed(/`(rowbell subscription set .*?)`/)] }],

  ['condition cannot match', {
    cause: [hook({ types: ['orders.update'], condition: '$.new.status == "paid"' }), `alter type state rename value 'paid' to 'settled'`],
    then: [hook({ condition: '$.new.status == "settled"' }), 'rowbell subscription replay hook --since 1h'] }],
  ['type never arrives', {
    cause: [stored(hook({ types: ['order.paidd'] })), sell(), RELAY],
    then: ['rowbell subscription set hook --type order.paid', 'rowbell subscription replay hook --since 1h', processes,
      site => until('the missed event arrives', () => site.receiver.requests.length === 1)] }],
  ['template cannot send deletes', {
    cause: [source(MARKS), stored(hook({ types: ['order.saved'], body: '["{{data.object.marks}}"]' }))],
    then: [source({ ...MARKS, operations: ['create', 'update'] })] }],
  ['column is not included', {
    cause: [stored(hook({ types: ['orders.update'], condition: '$.new.views > 5' }))],
    then: ['rowbell table set orders --include status,total,views'] }],
  ['table has no scope', { cause: [stored(hook({ types: ['lines.*'] }))], then: ['rowbell table set lines --scope sku'] }],
  ['scopes of two kinds', {
    cause: ['rowbell stream off', `create table teams (id text primary key); create table shops (id text primary key);
      ${hook({ types: ['orders.*'] })}; ${table('lines', { scope: 'sku' })}; ${hook({ types: ['orders.*', 'lines.*'] })};
      alter table orders add foreign key (tenant) references teams; alter table lines add foreign key (sku) references shops`],
    then: ['rowbell subscription set hook --type "orders.*"'] }],
  ['column is not watched', {
    cause: [`${INDEX} views`, stored(table('orders', { watch: ['status', 'total'] }))],
    then: ['rowbell table set orders --watch status,total,views'] }],
  ['copy is out of date', {
    cause: [hook({ types: ['orders.*'], include: ['total'], condition: '$.new.total > 1' }), processes,
      'insert into orders (id, total) values (1, 1)', 'alter table orders alter total type bigint using total * 2'] }],
  ['secret has blanks', { cause: [asSuperuser(`update rowbell.subscriptions set secrets = '{"plain:old "}' where name = 'hook'`)] }],

  ['index cannot work', {
    cause: [`${INDEX} views`, 'alter table orders drop views'],
    then: ['rowbell subscription remove find', `${INDEX} total`] }],
  ['tracking has not begun', { cause: ['insert into orders values (1)', source({ track: true })], then: [processes] }],
  ['expression is not followed', {
    cause: [stored(source({ ...COUNTED, join: ['lines.sku'] }))], then: [source({ ...COUNTED, join: ['lines.sku', 'n=lines.id'] })] }],
  ['object type misses updates', {
    cause: [source(), stored(table('orders', { watch: ['total'] }))], then: ['rowbell table set orders --watch status,total'] }],
  ['object type misses its change', {
    cause: [source({ becomes: { status: 'paid' } }), stored(table('orders', { watch: ['total'] }))],
    then: ['rowbell table set orders --watch status,total'] }],
  ['object type cannot match', {
    cause: [source({ becomes: { status: 'paid' } }), `alter type state rename value 'paid' to 'settled'`],
    then: [source({ becomes: { status: 'settled' } })] }],
  ['tracked type misses steps', {
    cause: [stored(source({ track: true, becomes: { status: 'paid' } }))],
    then: [(_, { detail }) => source({ track: true, condition: /the condition: (.*)/.exec(detail)?.[1] })] }],
  ['time has no zone', {
    cause: [stored(source({ track: true, columns: ['due'] }))], then: [source({ track: true, columns: ['due'], timestamps: 'UTC' })] }],
  ['join has no index', {
    cause: [`set rowbell.capture = off; insert into orders values (1); insert into lines select generate_series(1, 5000), 1;
      drop index lines_order_id_idx; analyze lines`, source({ join: ['lines.sku'] })] }],
  ['object type lacks values', { // no file has the type, so `rowbell apply` would not help
    cause: [source({ join: ['lines.sku'] }), asSuperuser(`update rowbell.published set include = '{order_id}' where name = 'lines'`)],
    then: [printed(/(rowbell table set \S+ --include [\w,]+)/)] }],
  ['object type may be misread', {
    cause: [stored(source({ compute: { object: 'user' } }))], then: [source({ compute: { object: "'user'::text" } })] }],
  ['example contradicts its type', {
    cause: [`rowbell type declare order.saved --from orders --columns total --example '{"total": 1}'`, 'alter table orders alter total type text'],
    then: [`rowbell type declare order.saved --example '{"total": "1"}'`] }],
  ['set by two roles', {
    cause: [asSuperuser(`create role team in role rowbell_app; create role blue in role team; create role green in role team;
      select rowbell.declare_type('night.fell'); update rowbell.event_types set owner = 'team' where type = 'night.fell'`),
    ...['blue', 'green'].map(role => asSuperuser(`set role ${role}; select rowbell.add_schedule('nightly', '0 3 * * *', 'night.fell')`))],
    then: ['rowbell schedule remove nightly --owner green'] }],

  ['not captured', { cause: ['alter table orders disable trigger user'] }],
  ['not published', { cause: [asSuperuser(`set session_replication_role = replica; delete from rowbell.routes where type_id in
    (select id from rowbell.event_types where type ^@ 'lines.'); delete from rowbell.event_types where type ^@ 'lines.';
    delete from rowbell.published where name = 'lines'`)] }],
  ['column is gone', { cause: ['alter table orders drop tenant'], first: ['alter table orders add tenant text, add spare int'] }],
  ['every row counts as deleted', { cause: [table('orders', { soft_delete: 'due' }), 'alter table orders alter due set not null'] }],
  ['role writes quietly', { cause: [ofDatabase('set rowbell.capture = off')], needsSuperuser: true }],
  ['some statements are captured in part', {
    cause: [`create table logs (id int primary key) partition by range (id); create table logs_1 partition of logs for values from (0) to (9);
      select rowbell.publish('logs'); create table logs_2 partition of logs default`] }],
  ['lastval() is not kept', { cause: [table('orders', { lastval: true }), 'alter table orders disable trigger "~rowbell"'] }],
  ['follows some changes only', {
    cause: [asSuperuser('select rowbell.follow_ddl(); drop event trigger rowbell_follow_drop')], needsSuperuser: true }],
  ['column is not captured', { cause: ['alter table orders drop total'] }],
  ['column was renamed', { cause: ['alter table orders rename total to amount'] }],

  ['sequence is behind', { cause: [sell(3), asSuperuser(`select setval(pg_get_serial_sequence('rowbell.events', 'seq'), 1)`)] }],
  ['lock in other hands', {
    cause: [asSuperuser(`create role stranger login password 'loopback'`),
      site => site.hold('select pg_advisory_lock(1919907688, 0)', site.url.replace(/\/\/.*@/, '//stranger:loopback@'))],
    needsSuperuser: true }],
  ['old snapshot', {
    cause: [sell(20), site => site.hold('begin; select pg_current_xact_id()'), sell(20), asSuperuser(older('2 hours')), sell(20)],
    needsSuperuser: true }],
  ['long worker transaction', {
    cause: [WORKER, sell(), RELAY, site => site.hold(`begin; select rowbell.worker_fetch('mail')`), sell(20),
      asSuperuser(older('2 minutes')), sell(20)],
    needsSuperuser: true }],
  ['attempts are missed', {
    cause: ['create view mine as select event_seq from rowbell.attempts_stored'],
    then: ['create or replace view mine as select event_seq from rowbell.attempts'] }],
  ['table index is missing', { // its build was interrupted
    cause: [asSuperuser(`update pg_index set indisvalid = false where indexrelid = 'rowbell.events_subject'::regclass`)] }],
  ['table index is unused', { cause: ['create index attempts_started on rowbell.attempts_stored using brin (started_at)'] }],
  ['applied without triggers', { // it never connects
    cause: [asSuperuser(`create subscription copy connection '' publication shop with (connect = false, slot_name = none);
      insert into pg_subscription_rel select oid, 'lines'::regclass, 'r' from pg_subscription where subname = 'copy'`),
    site => site.stops.push(() => psql(site.superuserUrl, 'drop subscription copy'))] }],
];
