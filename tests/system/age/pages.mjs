// The pages of the console, and the routes of the portal's API.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { captures, source } from '../../release/surface/build.mjs';
import { TYPES } from './world.mjs';

const read = path => readFileSync(`${source}/${path}`, 'utf8');
const ago = hours => new Date(Date.now() - hours * 3_600_000).toISOString();

// The console runs a command for each request. These are the ones that each view sends (`load` in console/*.js).
const subscriptionView = name => [`subscription show ${name}`, `history --subscription ${name} --range 1h`,
  `attempt list --subscription ${name} --since 1d --limit 10 --page`];
const VIEWS = {
  '': ['status --brief', 'history', 'history --range 7d', 'doctor --brief'],
  subscriptions: ['subscription list --page'],
  'subscriptions/* (busy)': subscriptionView('{busy}'),
  'subscriptions/* (quiet)': subscriptionView('{quiet}'),
  'subscriptions/* (dead)': subscriptionView('{dead}'),
  'subscriptions/* (paused)': subscriptionView('{paused}').slice(0, 2), // it has no attempts
  events: ['event list --page'],
  'events/*': ['event show {seq} --brief --limit 50', 'job show {busy} {seq} --body'],
  jobs: ['job list --page', 'job count'],
  'jobs/*/*': ['job show {busy} {seq}', 'job show {busy} {seq} --body'],
  attempts: ['attempt list --page'],
  failures: ['attempt errors'],
  timers: ['timer list', 'schedule list'],
  'timers/*': ['timer show report'],
  tables: ['table list'],
  types: ['type list'],
};

const views = Object.entries(VIEWS).map(([view, lines]) => ({
  name: `console /${view}`,
  async run(given) {
    for (const line of lines) await given.shop.command(`${line} --json`, given, /"\w+": ?["\d]/);
  },
}));

const attempts = async ({ ask, endpoint }, query = '') => {
  const page = await ask('GET', `${endpoint}/attempts${query}`);
  assert.ok(page.data.length > 0);
  return page.data;
};

// Follows the cursor of a replay to its end, and returns the number of events.
async function replay({ ask, endpoint }, body) {
  let queued = 0, cursor;
  do {
    const answer = await ask('POST', `${endpoint}/replay`, { ...body, cursor });
    queued += answer.queued;
    cursor = answer.next_cursor;
  } while (cursor);
  assert.ok(queued > 0);
}

// The operation of openapi.json with any remark, the customers who ask, and the request.
const ROUTES = [
  ['get_session', ['busy'], ({ ask }) => ask('GET', '/session')],
  ['list_types', ['busy'], ({ ask }) => ask('GET', '/types')],
  ['list_endpoints', ['busy', 'quiet', 'dead', 'paused'], ({ ask }) => ask('GET', '/endpoints')],
  ['get_endpoint', ['busy', 'quiet', 'dead', 'paused'], ({ ask, endpoint }) => ask('GET', endpoint)],
  ['get_history of a day', ['busy', 'dead'], ({ ask, endpoint }) => ask('GET', `${endpoint}/history?period=day`)],
  ['get_history of a week', ['quiet'], ({ ask, endpoint }) => ask('GET', `${endpoint}/history?period=week`)],
  ['list_events', ['busy', 'quiet', 'dead', 'paused'], async ({ ask }) => assert.ok((await ask('GET', '/events')).data.length > 0)],
  ['get_event', ['busy'], ({ ask, id }) => ask('GET', `/events/${id}`)],
  ['list_attempts', ['busy', 'quiet', 'dead'], given => attempts(given)],
  ['list_attempts that failed', ['rejecting'], given => attempts(given, '?failed=true')],
  ['list_attempts until yesterday', ['busy'], given => attempts(given, `?until=${ago(24)}`)],
  ['list_attempts of an event', ['busy'], given => attempts(given, `?event=${given.id}`)],
  ['list_attempts of a subject', ['busy'], given => attempts(given, `?subject=${given.subject}`)],
  ['get_attempt', ['busy'], async given => given.ask('GET', `${given.endpoint}/attempts/${(await attempts(given))[0].id}`)],
  ['retry_attempt', ['busy'],
    async given => given.ask('POST', `${given.endpoint}/attempts/${(await attempts(given))[0].id}/retry`)],
  ['replay of a day', ['other1'], given => replay(given, { since: ago(24), again: true })],
  ['replay of a year', ['quiet'], given => replay(given, { since: ago(365 * 24), again: true })],
  ['send_test', ['busy'], ({ ask, endpoint }) => ask('POST', `${endpoint}/test`)],
  ['rotate_secret', ['busy'], ({ ask, endpoint }) => ask('POST', `${endpoint}/secret`)],
  ['change_endpoint', ['busy', 'paused'], ({ ask, endpoint }) => ask('PATCH', endpoint, { description: 'changed' })],
  ['add_endpoint', ['newcomer'], ({ ask, shop }) => ask('POST', '/endpoints', { url: shop.receiver, types: TYPES })],
  ['receive', ['poller'], async ({ ask, shop, portal }) => {
    const { id, secret } = await ask('POST', '/endpoints', { kind: 'pull', types: TYPES });
    const receive = body => shop.ask(portal, secret, 'POST', `/endpoints/${id}/receive`, { wait_seconds: 0, ...body });
    await ask('POST', `/endpoints/${id}/test`);
    await receive({ ack: [(await receive()).data[0].ack_id] });
    await ask('DELETE', `/endpoints/${id}`);
  }],
  ['remove_endpoint', ['leaving'], ({ ask, endpoint }) => ask('DELETE', endpoint)],
];

const routes = ROUTES.flatMap(([route, customers, request]) => customers.map(customer => ({
  name: `portal ${route} (${customer})`,
  async run(given) {
    const { shop } = given, token = await shop.token(customer), portal = await shop.start('portal');
    await request({ ...given, portal, endpoint: `/endpoints/${given[customer]}`, ask: (...words) => shop.ask(portal, token, ...words) });
  },
})));

export const pages = [...views, ...routes];

export function unmeasuredPages() {
  const [map] = captures(read('console/console.js'), /const views = new Map\(\[(.*?)\]\);/gs);
  const all = [...captures(map, /\["(.*?)"/g), ...captures(read('portal/routes.c'), /^ {4}\{"(\w+)", "[A-Z]+"/gm)];
  const measured = [...Object.keys(VIEWS), ...ROUTES.map(([route]) => route)].map(name => name.split(' ')[0]);
  assert.ok(all.includes('events') && all.includes('replay'));
  return all.filter(name => !measured.includes(name));
}
