// Refusals whose remedy needs a command, a process or a commit.
import assert from 'node:assert/strict';
import { until } from '../../../support/world.mjs';
import { call, finds, index, NOWHERE, publish, swap } from './refused_statements.mjs';
import { as, asSuperuser, printed, processes, sell, source } from './site.mjs';

/** @typedef {import('./site.mjs').Step} Step @typedef {[string, import('./refusals.test.mjs').Row][]} Rows */

const RELAY = 'rowbell-relay --once';
const LAST = `$(psql -qAtc "select max(seq) from rowbell.events where subject = 'orders/1'")`, FIRST = LAST.replace('max', 'min');
/** @type {(text: string, command: string) => Step} */
export const withFile = (text, command) => site => {
  site.write(text);
  return command;
};
const applied = (/** @type {string} */ subscriptions, flags = '') => withFile(`name: shop\nsubscriptions: {${subscriptions}}`, `rowbell apply ${flags}`);
const KEPT = 'kept: {kind: worker, types: [order.paid], scope: a}', MAIL = KEPT.replace('kept', 'mail');
const UNSET = printed(/(rowbell table set \S+ --unset key)/);
/** Runs the command that a refusal names, which must show a name. @type {(name: string) => Step} */
const lists = name => async (site, said) => {
  const output = await site.take([printed(/[Ss]ee (rowbell [a-z]+ [-\w ]+)/)], said);
  assert.ok(output.includes(name), output);
};
/** A command with a mistyped name, which the list shows. @type {(line: string, name: string) => object} */
const mistyped = (line, name) => ({ refused: line.replace(name, `${name}x`), then: [lists(name)], instead: [line] });
/** A command that succeeds with a further flag. @type {(line: string, more: string) => object} */
export const needs = (line, more) => ({ refused: line, instead: [`${line} ${more}`] });
/** One that succeeds without its last words. @type {(line: string, more: string) => object} */
export const drops = (line, more) => ({ refused: `${line} ${more}`, instead: [line] });
const erase = (/** @type {string} */ lines) => `rowbell event erase --scope a --yes --force --text-file <(printf '${lines}')`;
export const imported = (/** @type {string} */ text, flags = '') => `rowbell endpoint import --dry-run --type 'order.*' ${flags} - <<'END'\n${text}\nEND`;
export const SECRET = `whsec_${'a'.repeat(42)}A=`, TITLES = 'customer,url,secret', LINE = `a,${NOWHERE},${SECRET}`;
/** A file that plan accepts after a correction. @type {(bad: string, good: string) => object} */
export const yaml = (bad, good) => swap(text => withFile(`subscriptions:\n  w:\n    kind: worker\n    scope: a\n    ${text}`, 'rowbell plan || [ $? = 5 ]'), bad, good);
/** Runs a statement in psql, whose warnings a step returns. @type {(sql: string) => string} */
const inPsql = sql => `rowbell --version; psql -qAtX -v ON_ERROR_STOP=1 -c "${sql}"`;
/** Starts a program, and waits for its heartbeat. @type {(program: string, variables?: object) => Step} */
const runs = (program, variables) => async site => {
  const child = site.start(program, variables);
  site.end = async () => {
    child.kill();
    await until('it has left', () => site.sql(`select count(*) from pg_stat_activity where datname = current_database() and application_name ~ '${program}'`) === '0');
  };
  await until('it runs', () => site.sql(`select count(*) > 0 from rowbell.heartbeats h where h::text ~ '${program}'`) === 't');
};
/** @type {Step} */
const ends = site => site.end();

/** These share a database, so each leaves what the later ones need: the webhook, the tables and the types. @type {Rows} */
export const IN_TURN = [
  ['subscription_require | See rowbell subscription list', mistyped('rowbell backfill status hook', 'hook')],
  ...['subscription show', 'subscription test --allow-egress 127.0.0.1/32', 'subscription set --rate 5', 'job list --subscription', 'history --subscription']
    .map(command => ['see rowbell subscription list', mistyped(`rowbell ${command} hook`, 'hook')]),
  ['see rowbell type list', mistyped('rowbell type show order.paid', 'order.paid')],
  ['sample_event | See rowbell type list', mistyped('rowbell subscription test hook --allow-egress 127.0.0.1/32 --type order.paid', 'order.paid')],
  ['sample_event | Give it one where it is declared', {
    cause: [`rowbell type declare order.typed --webhook --schema '{"type": "object", "required": ["a"]}'`],
    refused: 'rowbell subscription test hook --allow-egress 127.0.0.1/32 --type order.typed', then: [`rowbell type declare order.typed --example '{"a": 1}'`] }],
  ['object_preview | See rowbell type list', {
    cause: [source(), 'insert into orders values (7)'], refused: 'rowbell subscription preview --type order.paid --key 7', then: [lists('order.saved')],
    instead: ['rowbell subscription preview --type order.saved --key 7'] }],
  ['change_refuse | Change that first', {
    refused: 'rowbell table set orders --name sales', then: [call(`set_type_source('order.saved', null)`)],
    instead: ['rowbell table set orders --name sales; rowbell table set orders --name orders'] }],
  ['subscription_types_check | rowbell type declare', {
    cause: [call(`declare_type('audit.seen', 'Somebody has looked.')`)], refused: call(`add_webhook('audit', '${NOWHERE}', '{audit.seen}', 'a')`),
    then: [printed(/(rowbell type declare .*--webhook)/), finds(`select from rowbell.event_types where description = 'Somebody has looked.'`)] }],
  ['values_check | rowbell table set TABLE --include', {
    refused: call(`add_worker('counts', '{orders.*}', 'a', '{"include": ["views"]}')`), then: ['rowbell table set orders --include status,total,views'] }],
  ['verify_subscription | See rowbell subscription list', {
    cause: ['create table pages (id int primary key)', publish('pages'), call(index('pages.*').replace("'i'", "'site'"))], ...mistyped('rowbell index verify site', 'site') }],
  ['backfill_subscription | See rowbell index rebuild', { refused: 'rowbell backfill start site', instead: ['rowbell index rebuild site --no-wait'] }],
  ['tables_chosen | Put the schema before a table', {
    cause: ['create schema far; create table far.memos (id int primary key)'], ...swap(pattern => `call rowbell.publish_tables('{${pattern}}')`, 'mem*', 'far.mem*') }],
  ['publish_tables | The warnings give the reasons', {
    cause: ['create table far.a (id int primary key, tenant text); create table far.b (id int primary key)'],
    refused: `call rowbell.publish_tables('{far.a,far.b}', options => '{"scope": "tenant"}')`,
    then: [finds(`select from rowbell.published where name ~ 'a$'`), (_, said) => `alter table far.b add ${/column (\w+) of table far.b/.exec(said)?.[1]} text`] }],
  ['publish_make | --unset key', {
    cause: ['create table one (id int)'], warned: 'rowbell publish one', then: ['alter table one add primary key (id)'],
    instead: ['rowbell table set one --unset key', finds(`select from rowbell.published where name = 'one' and key = '{id}'`)] }],
  ['index_tables_check | --unset key', {
    cause: ['create table two (id int)', publish('two')], refused: call(index('two.*')),
    then: ['alter table two add primary key (id)', 'rowbell table set two --unset key'] }],
  ['add a primary key and run', {
    cause: ['create table three (id int)', publish('three', { webhook: true }), call(`declare_type('three.saved')`)],
    refused: call(`set_type_source('three.saved', '{"from": "three", "columns": ["id"]}')`), then: ['alter table three add primary key (id)', UNSET] }],
  ['could refer to', {
    cause: ['create table four (id int, name text); alter table stars add "order" int', publish('four'), publish('stars')],
    refused: call(`add_index('j', '{stars.*}', null, '{"target": "postgres", "join": ["four(order).name"]}', true)`),
    then: ['alter table four add primary key (id)', UNSET] }],
  ['did you mean far.memos', swap(name => `rowbell table unpublish ${name}`, 'memos', 'far.memos')],
  ['make_jobs_as | make_jobs(committed => true)', {
    cause: [sell()], warned: inPsql(call('make_jobs()')), instead: [inPsql(call('make_jobs(committed => true)')), finds('select from rowbell.jobs')] }],
  ['wait | Commit first', {
    refused: `${sell()}; ${call(`wait(rowbell.receipt(), timeout => '1 ms')`)}`,
    instead: [site => call(`wait('${site.sql(`${sell()}; ${call('receipt()')}`).split('\n').at(-1)}', timeout => '1 ms')`)] }],
  ['wait | An event is known from its commit', swap(
    end => site => call(`wait('${site.sql(`begin; ${sell()}; ${end}`)}'::uuid, timeout => '1 ms')`), 'rollback', 'commit')],
  ['set_stream | begin isolation level read committed', swap(level => `begin isolation level ${level}; ${call('set_stream(true)')}; commit`, 'serializable', 'read committed')],
  ['rowbell subscription replay for events that it never got', {
    cause: [sell(), RELAY, call(`add_worker('late', '{order.paid}', 'a')`)], refused: `rowbell job retry late ${LAST}`, then: ['rowbell subscription replay late --since 1h'] }],
  ['to cancel one job, use rowbell job cancel', { refused: `rowbell event cancel ${LAST}`, instead: [`rowbell job cancel hook ${LAST}`] }],
  ['replay_counted | Replay without a rate', {
    cause: ['rowbell subscription pause hook'], refused: 'rowbell subscription replay hook --since 1h --rate 5',
    instead: ['rowbell subscription replay hook --since 1h', 'rowbell subscription resume hook --rate 5'] }],
  ['Add --all', needs('rowbell job requeue hook', '--all')],
  ['give them as --id', { refused: `rowbell job requeue hook ${LAST} --since 1h`, instead: [`rowbell job requeue hook --id ${LAST} --since 1h`] }],
  ['give a text or omit the flag', drops('rowbell event list', `--search ''`)],
  ['write it as 2026-11-29T20:00Z', swap(time => `rowbell event list --since ${time}`, '2026-02-30T20:00Z', '2026-11-29T20:00Z')],
  ['to continue, add --after', { warned: 'rowbell event list --limit 1', instead: [(_, said) => `rowbell event list ${/--after \S+/.exec(said)?.[0]}`] }],
  ['use rowbell timer cancel', {
    cause: [call(`record_at(now() + '1 day', 'order.paid', 'orders/1', key => 'due')`)], refused: 'rowbell schedule remove due', instead: ['rowbell timer cancel due'] }],
  ['name the type of the events', needs(`rowbell schedule add nightly '0 0 * * *'`, '--type order.paid')],
  ['see rowbell timer list', mistyped('rowbell timer show nightly', 'nightly')],
  ['give at least one pattern', needs('rowbell subscription add worker typeless --scope a', `--type 'order.*'`)],
  ['use rowbell subscription add nats', swap(kind => `rowbell subscription add ${kind} bus nats://127.0.0.1:1 --type order.paid --scope a`, 'kafka', 'nats')],
  ['such as rate', swap(flag => `rowbell subscription set hook --unset ${flag}`, 'speed', 'rate')],
  [`put 'NAME: VALUE' in quotes`, swap(header => `rowbell subscription set hook --header ${header}`, 'X-Shop: 1', `'X-Shop: 1'`)],
  ['use --add-header', {
    warned: `rowbell subscription set hook --header 'X-Other: 1'`,
    instead: [`rowbell subscription set hook --add-header 'X-Shop: 1'`, 'rowbell subscription set hook --remove-header X-Other'] }],
  ['give --allow-egress', {
    refused: 'rowbell --version; env -u ROWBELL_ALLOW_EGRESS rowbell subscription test hook >&2', instead: ['rowbell subscription test hook --allow-egress 127.0.0.1/32'] }],
  ['leave --scope out', drops('rowbell subscription test hook', '--scope b')],
  ['add --test, or leave it out', needs('rowbell subscription resume --subscription hook --allow-egress 127.0.0.1/32', '--test')],
  ['give it as --subscription hook', swap(flag => `rowbell subscription resume ${flag} hook --test`, '', '--subscription')],
  ['use asyncapi', swap(standard => `rowbell generate ${standard} --subscription bus`, 'openapi', 'asyncapi')],
  ['--all and --brief exclude each other', drops('rowbell status --all', '--brief')],
  ['--timeout is an option of --databases', drops('rowbell status', '--timeout 5s')],
  ['--print, --sql and --dry-run exclude each other', drops('rowbell migrate --dry-run', '--print')],
  ['give --webhook or --no-webhook', drops('rowbell type declare order.paid --webhook', '--no-webhook')],
  ['give --new-secrets', swap(flags => imported(`customer,url\na,${NOWHERE}`, flags), '', '--new-secrets')],
  ['give --allow-http', swap(flags => imported(`${TITLES}\n${LINE.replace('https', 'http')}`, flags), '', '--allow-http')],
  ['skip it with --ignore', swap(flags => imported(`${TITLES},colour\n${LINE},red`, flags), '', '--ignore colour')],
  ['skip it with --ignore 4', swap(flags => imported(`${TITLES},\n${LINE},red`, flags), '', '--ignore 4')],
  ['put quotes around a list of types', swap(types => imported(`${TITLES},types\n${LINE},${types}`), 'order.paid,order.saved', '"order.paid,order.saved"')],
  ['add a parameter such as ?n=2', swap(more => imported(`${TITLES},types\n${LINE},order.paid\na,${NOWHERE}${more},${SECRET.replace('aa', 'bb')},order.paid`), '', '?n=2')],
  ['write one with rowbell init', { refused: 'rowbell plan || [ $? = 5 ]', then: ['rowbell init stars'] }],
  ['add --file - to print the proposal', needs('rowbell init stars', '--file -')],
  ['put a value that starts with * in quotes', yaml('types: [*.delete]', 'types: ["*.delete"]')],
  ['use plain spaces', yaml('types:\u00a0[order.paid]', 'types: [order.paid]')],
  [`use ' or "`, yaml('types: [“order.paid”]', 'types: ["order.paid"]')],
  ['put ${NAME} in quotes', yaml('types: [${TYPE:-order.paid}]', 'types: ["${TYPE:-order.paid}"]')],
  ['set it, or write ${TYPE:-default}', yaml('types: ["${TYPE}"]', 'types: ["${TYPE:-order.paid}"]')],
  ['give one, or leave the key out', yaml('types: [order.paid]\n    condition:', 'types: [order.paid]')],
  ['erasure_hold | Give a whole address', swap(erase, 'al', 'alice@example.com')],
  ['erasure_refuse_title | Remove the title of an export', {
    cause: [call(`record('order.paid', 'orders/2', '{"customer_email": "alice@example.com"}', 'a')`)],
    ...swap(erase, 'customer_email\\nalice@example.com', 'alice@example.com') }],
  ['erasure_check | Also give the scope', { cause: [sell().replace(`'a'`, `'b'`)], ...needs('rowbell event erase --subject orders/1 --yes', '--scope b') }],
  ['add --yes to confirm', { refused: 'rowbell event erase --scope c </dev/null', instead: ['rowbell event erase --scope c --yes'] }],
  ['remove_subscription_as | rowbell stream off', { refused: 'rowbell subscription remove stream', instead: [printed(/run: (rowbell stream off)/)] }],
  ['environment_set | rowbell environment adopt NAME', {
    cause: ['rowbell environment set production'], ...swap(verb => `rowbell environment ${verb} staging`, 'set', 'adopt') }],
  ['environment_adopt | A copy needs another name', swap(name => `rowbell environment adopt ${name}`, 'staging', 'laptop')],
  ['refuse_copied | resume it first', {
    refused: 'rowbell --version; ROWBELL_ENVIRONMENT=laptop rowbell subscription test hook', then: [site => `rowbell subscription set hook --url ${site.receiver.url}/mine; rowbell subscription resume hook`] }],
  ['use 1 to 63 letters', swap(name => `rowbell environment adopt '${name}'`, 'my laptop', 'my_laptop-1.0')],
];

/** Each of these has a database of its own. @type {Rows} */
export const ALONE = [
  ['retry_job_as | Retry or cancel that one', {
    cause: [call(`add_worker('w', '{order.paid}', 'a', '{"ordered": true}')`), sell(2), RELAY,
      `select rowbell.worker_fail(j.token, 'no', final => true) from rowbell.worker_fetch('w') j`, `select from rowbell.worker_fetch('w')`],
    refused: `rowbell job retry w ${LAST}`, then: [`rowbell job cancel w ${FIRST}`] }],
  ['refuse_left | Put its entry back', {
    cause: [applied(`${KEPT}, ${MAIL}`), applied(KEPT), sell(), RELAY], refused: `rowbell job retry mail ${LAST}`, then: [applied(`${KEPT}, ${MAIL}`)] }],
  ['set_subscription_state_as | Put its entry back', {
    cause: [applied(`${KEPT}, ${MAIL}`), applied(KEPT), sell(), RELAY], warned: 'rowbell subscription resume mail', then: [applied(`${KEPT}, ${MAIL}`)],
    instead: ['rowbell subscription resume mail', finds(`select from rowbell.worker_fetch('mail')`)] }],
  ['add --drop-jobs', { cause: [applied(`${KEPT}, ${MAIL}`), sell(), RELAY], ...swap(flags => applied(KEPT, flags), '--prune', '--prune --drop-jobs') }],
  ['If it replaces that file, add --prune', { cause: [applied(KEPT)], ...swap(flags => applied(MAIL, flags), '', '--prune') }],
  ['remove_subscription_as | Remove the sources of its types', {
    cause: [source(), processes], refused: 'rowbell subscription remove objects.orders', then: [call(`set_type_source('order.saved', null)`)],
    instead: [site => until('it is gone', () => site.superuser(`${call('ended_types_prune()')};
      select count(*) from rowbell.subscriptions where kind = 'builder'`) === '0')] }],
  ['lock_gently | Roll back, and try again', {
    async refused(site) {
      const ours = await site.hold('begin; lock lines'), theirs = await site.hold('begin; lock stars');
      const waiting = theirs.query('lock lines; commit');
      await ours.query(publish('stars')).catch(({ hint }) => Promise.reject({ stderr: hint })).finally(() => ours.query('rollback').then(() => waiting));
    },
    instead: [publish('stars')] }],
  ['apply_grants | Apply again', {
    cause: [asSuperuser('create role courier login in role rowbell_dispatcher'), site => void site.stops.push(() => site.superuser('drop role courier')),
      async site => void (site.other = await site.hold('begin; grant select on orders to rowbell_relay'))],
    refused: `set lock_timeout = '200ms'; ${call(`apply('{"subscriptions": {"i": {"kind": "index", "target": "postgres", "types": ["orders.*"]}}}')`)}`,
    then: [site => site.other.query('commit')] }],
  ['publish_class | Run rowbell migrate first', {
    cause: [site => site.copy('loaded', { withData: false })], refused: inPsql(publish('stars').replaceAll('"', '\\"')), then: ['rowbell migrate'] }],
  ['publish_check_table | Publish the table where it is written', {
    cause: [site => site.copy('source'), asSuperuser(`create subscription copy connection 'dbname=unused' publication p with (connect = false, slot_name = none);
      insert into pg_subscription_rel select oid, 'stars'::regclass, 'r' from pg_subscription where subname = 'copy'`),
    site => void site.stops.push(() => site.superuser('drop subscription copy'))],
    refused: site => `rowbell publish stars --database-url ${site.url}`, instead: ['rowbell publish stars'] }],
  ['capture_renew | Run rowbell doctor', {
    cause: [asSuperuser('create role stray; alter function rowbell.capture_1_insert owner to stray; delete from rowbell.capture_made')],
    warned: inPsql(`${call('capture_renew(id)')} from rowbell.published`),
    then: [async site => asSuperuser(printed(/(alter .* owner to .*)/i)(site, await site.take(['rowbell doctor || [ $? = 5 ]'])))] }],
  ['verify_digests_of | you also need SELECT', {
    cause: [asSuperuser('create role checker in role rowbell_operator; grant select (id, tenant, status) on orders to checker'), 'insert into orders values (1)',
      call(index('orders.*', { columns: ['status', 'total'] })), 'rowbell deliver', call(`set_index('i', '{"columns": ["status"]}')`)],
    refused: as('checker', `${call(`verify_digests_of(rowbell.caller_ticket(), id, 'orders', '{1}')`)} from rowbell.subscriptions where name = 'i'`),
    then: ['grant select on orders to checker'] }],
  ['test_database_check | If it is one, pass its name', {
    cause: [site => site.copy('shop')], refused: inPsql(call('clear_events()')),
    instead: [(_, said) => inPsql(`select ${/name: (.*)\./.exec(said)?.[1].replace('NAME', 'shop')}`)] }],
  ['environment_unset | Check DATABASE_URL', {
    cause: ['rowbell environment set production'], refused: 'rowbell environment unset staging', then: [site => site.copy('staging'), 'rowbell environment adopt staging'] }],
  ['environment_adopt | stop its dispatchers first', { cause: [runs('dispatcher')], refused: 'rowbell environment adopt staging', then: [ends] }],
  ['environment_set | Start the dispatchers with ROWBELL_ENVIRONMENT', {
    cause: [runs('dispatcher'), ends, asSuperuser(`${call(`environment_write(jsonb_populate_record(e, '{"server": "an earlier start"}'))`)} from rowbell.environment e`)],
    refused: 'rowbell environment set production',
    instead: [runs('dispatcher', { ROWBELL_ENVIRONMENT: 'production' }), site => until('it is marked', () => site.sql(call('environment_mark()')) === 'production')] }],
  ['stream_drop_jobs | Stop all gateways first', {
    cause: [runs('gateway', { ROWBELL_LISTEN: '127.0.0.1:0', ROWBELL_AUTH: 'none' })], refused: 'rowbell stream off', then: [ends] }],
];
