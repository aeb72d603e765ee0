// Refusals of tenants' moves, and of logins or keys that lack something.
import { call, finds, index, NOWHERE, swap } from './refused_statements.mjs';
import { drops, needs, withFile } from './refused_commands.mjs';
import { asSuperuser, hook, source } from './site.mjs';
import { KEY, shell } from './refused_input.mjs';

/** @typedef {import('./site.mjs').Step} Step @typedef {[string, import('./refusals.test.mjs').Row][]} Rows */

const COUNT = { compute: { n: 'select count(*) from lines where order_id = new.id' } };
const CLIENT = '--client-certificate certificate.pem --client-key key.pem';
const PREVIEW = 'rowbell subscription preview --type order.saved --key 1';
/** Gives the shell the URL of a second installation, which has nothing. @type {Step} */
const target = async site => {
  site.superuser('create database target owner you');
  site.stops.push(() => site.superuser('drop database target with (force)'));
  return `rowbell migrate --no-roles --database-url ${TARGET}; rowbell type declare order.paid --webhook --database-url ${TARGET}`;
};
const TARGET = '"${DATABASE_URL%/*}/target"', MOVE = `rowbell tenant move --scope a --target-database-url ${TARGET}`;
/** @type {(sql: string) => Step} */
const inTarget = sql => shell(`psql -qX -v ON_ERROR_STOP=1 ${TARGET} -c "${sql}"`);
/** A login that the site drops at its end. @type {(name: string, more?: string) => Step} */
const login = (name, more = '') => site => {
  site.superuser(`create role ${name} login password 'loopback' ${more}`);
  site.stops.push(() => site.superuser(`drop owned by ${name}; drop role ${name}`));
};
const urlOf = (/** @type {string} */ name) => `--database-url "postgres://${name}:loopback@\${DATABASE_URL#*@}"`;

/** These share a database. @type {Rows} */
export const STATES = [
  ['set the source again', {
    cause: ['insert into orders values (1)', source(COUNT),
      site => `drop function ${site.sql(`select string_agg(oid::regprocedure::text, ', ') from pg_proc where pronamespace = 'public'::regnamespace and proname ^@ 'rowbell_'`)}`],
    refused: PREVIEW, then: [source(COUNT)] }],
  ['To erase them, give --all-scopes', {
    cause: [call(`record('order.paid', 'orders/9', '{"to": "alice@example.com"}')`)],
    warned: 'rowbell event erase --scope a --yes --force --text-file <(echo alice@example.com) || [ $? = 5 ]',
    instead: ['rowbell event erase --all-scopes --yes --force --text-file <(echo alice@example.com)', finds(`select where not exists (select from rowbell.events where data::text ~ 'alice')`)] }],
  ['name one scope or one subject', swap(subject => `rowbell event erase --scope a --yes --subject '${subject}'`, 'orders/*', 'orders/9')],
  ['use the login that runs rowbell migrate', { cause: [login('helper', 'in role rowbell_operator')], ...drops('rowbell event erase --scope c --yes', urlOf('helper')) }],
  ['grant it the role of its program', {
    cause: [login('carrier')], refused: `rowbell-relay --once ${urlOf('carrier')}`, then: [asSuperuser('grant rowbell_relay to carrier')] }],
  ['write an @ in the user or the password as %40', {
    cause: [asSuperuser(`alter role helper password 'loop@back'`)], ...swap(password => `rowbell table list ${urlOf('helper').replace('loopback', password)}`, 'loop@back', 'loop%40back') }],
  ['publish one, or see rowbell subscription show', {
    cause: [call(index('lines.*')), call(`set_type_source('order.saved', null)`), 'rowbell table unpublish lines'],
    refused: 'rowbell index rebuild i --no-wait', then: ['rowbell publish lines'] }],
  ['or run rowbell subscription rotate-secret', {
    warned: withFile(`name: shop\nsubscriptions: {w: {kind: webhook, url: '${NOWHERE}', types: [order.paid], scope: b}}`, 'rowbell apply'),
    instead: ['rowbell subscription rotate-secret w | grep whsec_', 'rowbell apply'] }],

  ['name the tenant with --scope', { cause: [target, hook({ types: ['order.paid'] })], ...swap(flags => `${MOVE.replace('--scope a', flags)} --dry-run`, '', '--scope a') }],
  ['set ROWBELL_TARGET_DATABASE_URL or give', needs('rowbell tenant move --scope a --dry-run', `--target-database-url ${TARGET}`)],
  ['give the base64 of 32 bytes', swap(key => shell(`${key.replace('ROWBELL', 'ROWBELL_TARGET')} ${MOVE} --dry-run`), KEY.slice(0, -9), KEY)],
  ['needs the owner of the schema rowbell', drops(`${MOVE} --dry-run`, urlOf('carrier'))],
  ['remove one of the two', {
    cause: [inTarget(`select rowbell.add_worker('hook', '{order.paid}', 'z')`)], refused: `${MOVE} --dry-run >&2`, then: [`rowbell subscription remove hook --database-url ${TARGET}`] }],

  // These leave sealed secrets behind.
  ['it is stored sealed only', {
    cause: [shell('openssl req -x509 -newkey ed25519 -nodes -subj /CN=shop -keyout key.pem -out certificate.pem')],
    ...swap(key => shell(`${key} rowbell subscription set w ${CLIENT}`), '', KEY) }],
  ['give client_certificate and client_key again', swap(flags => shell(`${KEY} rowbell subscription set w --url https://127.0.0.1:2/ ${flags}`), '', CLIENT)],
  ['or give --unsealed if they have none', { cause: [shell(`${KEY} rowbell secrets rekey`)], ...needs(shell(`${KEY} ${MOVE} >&2`), '--unsealed') }],
  ['run `rowbell migrate` first', { cause: ['rowbell schema uninstall --yes'], refused: 'rowbell-relay --once', then: ['rowbell migrate'] }],
];
