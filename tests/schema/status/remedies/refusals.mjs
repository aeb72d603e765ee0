// Refusals that name a remedy. After the remedy, the refused step must succeed, unless the remedy replaces it.
import { asSuperuser, hook, printed, sell, source, table } from './site.mjs';

/**
 * @typedef {import('./site.mjs').Step} Step
 * @typedef {{ cause?: Step[], refused: Step, then?: Step[], instead?: Step[] }} Row
 */

const RELAY = 'rowbell-relay --once';
const LAST = `$(psql -qAtc "select max(seq) from rowbell.events where subject = 'orders/1'")`, FIRST = LAST.replace('max', 'min');
/** @type {(role: string, groups: string) => Step} */
const role = (role, groups) => asSuperuser(`create role ${role} in role ${groups}`);
/** @type {(role: string, sql: string) => Step} */
const as = (role, sql) => asSuperuser(`set role ${role}; ${sql}`);
/** @type {(subscriptions: string) => Step} */
const applied = subscriptions => site => {
  site.write(`name: shop\nsubscriptions: {${subscriptions}}`);
  return 'rowbell apply';
};
const KEPT = 'kept: {kind: worker, types: [order.paid], scope: a}', MAIL = KEPT.replace('kept', 'mail');

/** Each with the words of its remedy. @type {[string, Row][]} */
export const REFUSALS = [
  ['Declare it once', { refused: `select rowbell.record('order.sent', 'orders/1')`, then: [printed(/Declare it once: (.*)/)] }],
  ['Call rowbell.declare_type first', {
    refused: source().replace('order.saved', 'order.new'), then: [`select rowbell.declare_type('order.new')`] }],
  ['pass all_scopes => true', {
    cause: [role('wide', 'rowbell_subscribe'), 'grant execute on function rowbell.all_scopes() to wide'],
    refused: as('wide', `select rowbell.add_webhook('w', 'https://127.0.0.1:1/', '{order.paid}')`),
    instead: [as('wide', `select rowbell.add_webhook('w', 'https://127.0.0.1:1/', '{order.paid}', all_scopes => true)`)] }],
  ['grant execute on function rowbell.all_scopes()', {
    cause: [role('scoped', 'rowbell_subscribe')],
    refused: as('scoped', `select rowbell.add_worker('w', '{order.paid}', all_scopes => true)`), then: [printed(/to run: (.*)\./)] }],
  ['grant execute on function rowbell.add_broker', {
    cause: [role('streamer', 'rowbell_subscribe'), 'grant execute on function rowbell.add_broker to streamer',
      as('streamer', `select rowbell.add_broker('b', 'nats://127.0.0.1:1', '{order.paid}', 'a')`),
      'revoke execute on function rowbell.add_broker from streamer'],
    refused: as('streamer', `select rowbell.set_broker('b', '{"url": "nats://127.0.0.1:2"}')`),
    then: [printed(/gives it: (.*)/)] }],
  ['The limit is rowbell.installation.most_per_owner', {
    cause: [role('busy', 'rowbell_app'), 'update rowbell.installation set most_per_owner = 1', as('busy', `select rowbell.declare_type('a.b')`)],
    refused: as('busy', `select rowbell.declare_type('a.c')`), then: ['update rowbell.installation set most_per_owner = 2'] }],
  ['Allow it: rowbell.set_published', {
    cause: [table('orders', { webhook: false })], refused: hook({ types: ['orders.update'] }), then: [table('orders', { webhook: true })] }],
  ['rowbell table set TABLE --include', {
    refused: hook({ types: ['orders.*'], include: ['views'] }), then: ['rowbell table set orders --include status,total,views'] }],
  ['rotate with a grace of 0s', {
    refused: 'rowbell subscription rotate-secret hook; '.repeat(12), instead: ['rowbell subscription rotate-secret hook --grace 0s'] }],
  ['rowbell stream off', { refused: 'rowbell subscription remove stream', instead: [printed(/run: (rowbell stream off)/)] }],
  ['remove the sources of its types', {
    cause: [source()], refused: 'rowbell subscription remove objects.orders',
    instead: [`select rowbell.set_type_source('order.saved', null)`] }],

  ['A key needs a unique constraint', {
    cause: ['create table notes (id int not null)'], refused: 'rowbell publish notes --key id', then: ['alter table notes add unique (id)'] }],
  ['Set the key columns NOT NULL', {
    cause: ['create table notes (id int unique)'], refused: 'rowbell publish notes --key id', then: ['alter table notes alter id set not null'] }],
  ['Publish the partitioned table', {
    cause: ['create table logs (id int primary key) partition by range (id); create table logs_1 partition of logs default'],
    refused: 'rowbell publish logs_1', instead: ['rowbell publish logs'] }],
  ['give * as the scope', {
    cause: ['alter table orders drop tenant', 'rowbell subscription remove hook'],
    refused: 'rowbell publish orders', instead: ['rowbell publish orders --scope "*"'] }],

  ['Replay without a rate', {
    cause: [sell(), RELAY, 'rowbell subscription pause hook'], refused: 'rowbell subscription replay hook --since 1h --rate 5',
    instead: ['rowbell subscription replay hook --since 1h', 'rowbell subscription resume hook --rate 5'] }],
  ['rowbell subscription replay for events that it never got', {
    cause: [sell(), RELAY, `select rowbell.add_worker('w', '{order.paid}', 'a')`],
    refused: `rowbell job retry w ${LAST}`, then: ['rowbell subscription replay w --since 1h'] }],
  ['Retry or cancel that one', {
    cause: [`select rowbell.add_worker('w', '{order.paid}', 'a', '{"ordered": true}')`, sell(2), RELAY,
      `select rowbell.worker_fail(j.token, 'no', final => true) from rowbell.worker_fetch('w') j`, `select from rowbell.worker_fetch('w')`],
    refused: `rowbell job retry w ${LAST}`, then: [`rowbell job cancel w ${FIRST}`] }],
  ['Put its entry back', {
    cause: [applied(`${KEPT}, ${MAIL}`), applied(KEPT), sell(), RELAY],
    refused: `rowbell job retry mail ${LAST}`, then: [applied(`${KEPT}, ${MAIL}`)] }],
  ['to cancel one job, use rowbell job cancel', {
    cause: [sell(), RELAY], refused: `rowbell event cancel ${LAST}`, instead: [`rowbell job cancel hook ${LAST}`] }],
  ['Add --all', { refused: 'rowbell job requeue hook', instead: ['rowbell job requeue hook --all'] }],
  ['add --yes to confirm', { refused: 'rowbell event erase --scope a </dev/null', instead: ['rowbell event erase --scope a --yes'] }],
  ['use rowbell timer cancel', {
    cause: [`select rowbell.record_at(now() + '1 day', 'order.paid', 'orders/1', key => 'due')`],
    refused: 'rowbell schedule remove due', instead: ['rowbell timer cancel due'] }],
];
