// A month of 100 customers with the real processes. For each day that is played, all stored times are moved back, the
// application writes, and a new dispatcher does its chores once. Only then does another deliver, because a running job
// would expire a day late.
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { daemonStart, logMatch, programStart } from '../support/harness.mjs';
import { fixtureStart, until } from './fixture.mjs';

// The days of an outage follow each other, because a gap of 30 hours between two failures begins a new outage.
const DAYS = [0, 1, 2, 3, 4, 5, 6, 7, 18, 22, 26, 30];
const DISPATCHER = ['--allow-egress', '127.0.0.1', '--allow-customer-egress', '127.0.0.1', '--admin-listen', '127.0.0.1:0',
  '--keep-events', '3d', '--keep-attempts', '5d'];

/**
 * @typedef {object} Kind
 * @property {number} count of customers
 * @property {(day: number) => number} [orders] how many each writes on a day; by default one
 * @property {(day: number) => number} [status] what its server answers; by default 200
 * @property {string} [news] what the application hears of each, apart from expiries
 * @property {boolean} [isGone] it gets only the events of the first day
 */
/** @type {Record<string, Kind>} */
const KINDS = {
  healthy: { count: 82 },
  slow: { count: 5 },
  // It rejects one event, and gets the next after three weeks.
  quiet: { count: 4, orders: day => Number([1, 22].includes(day)), status: day => (day === 1 ? 400 : 200),
    news: 'failing recovered' },
  flapping: { count: 4, status: day => ([1, 2, 5, 6].includes(day) ? 503 : 200),
    news: 'failing recovered failing recovered' },
  down: { count: 2, orders: () => 8, status: day => (day > 0 ? 503 : 200), news: 'failing disabled', isGone: true },
  lost: { count: 1, orders: () => 8, status: day => (day > 0 ? 404 : 200), news: 'failing disabled', isGone: true },
  closed: { count: 1, orders: () => 8, status: day => (day > 0 ? 410 : 200), news: 'disabled', isGone: true },
  paused: { count: 1, orders: () => 8, isGone: true },
};
const customers = new Map(Object.entries(KINDS).flatMap(([kind, rules]) => Array.from({ length: rules.count },
  (_, nth) => [`${kind}${nth}`, {
    orders: () => 1, status: () => 200, news: '', ...rules, kind, written: 0, got: new Set(), heard: [], expired: 0,
  }])));

const { sql, link, portal, receiver, stop } = await fixtureStart({ deliver: false });
after(stop);
// The stream's log keeps the last ten real seconds, in which any number of days can be played.
await sql('select rowbell.set_stream(false)');

/** @param {string} query @param {unknown[]} [values] @returns {Promise<any>} the first value */
const value = async (query, values) => Object.values((await sql(query, values))[0])[0];

// The added milliseconds keep a moved key from meeting one of an earlier day. Links and heartbeats stay valid.
const MOVE_TIMES = `
  create procedure move_times(back interval) language plpgsql set session_replication_role = replica as $$
  declare
    statement text;
  begin
    for statement in
        select format('update %s set %s', c.oid::regclass, string_agg(format('%1$I = %1$I - $1', a.attname), ', '))
          from pg_class c join pg_attribute a on a.attrelid = c.oid and a.atttypid = 'timestamptz'::regtype
         where c.relnamespace = 'rowbell'::regnamespace and c.relkind = 'r' and a.attgenerated = ''
           and c.relname not in ('portal_links', 'heartbeats', 'migrations') group by c.oid loop
      execute statement using back;
    end loop;
  end $$`;

// Each endpoint whose server is down has failed since $2, and the others have nothing left.
const SETTLED = `
  select not exists (select from rowbell.events where fanned_out_at is null) and not exists (
    select from rowbell.subscriptions s join rowbell.subscription_state h on h.subscription_id = s.id
     where s.state = 'active' and s.customer is not null
       and case when s.customer = any ($1) then (h.last_failure_at > $2::timestamptz) is not true
                else exists (select from rowbell.job_states j
                              where j.subscription_id = s.id and j.state not in ('poisoned', 'cancelled')) end)`;

// The rows of all tables, except the charts, which keep a week whatever happens.
const STORED = `
  select sum((xpath('//count/text()', query_to_xml('select count(*) from ' || oid::regclass, false, true, '')))[1]
             ::text::int)::int
    from pg_class where relnamespace = 'rowbell'::regnamespace and relkind = 'r' and relname !~ 'history'`;

// What the dispatchers have counted. It can lack a step of a session that was lost.
const metric = { expired: 0, isWhole: true };

/** @param {string} lane @returns {any} */
const dispatcherStart = lane => programStart(`${process.env.ROWBELL_TEST_BIN}/dispatcher/rowbell-dispatcher`,
  ['--lanes', lane, ...DISPATCHER], { REDIS_URL: undefined });

/** Starts a dispatcher, and waits until its housekeeper has done the last chore. @returns {Promise<any>} */
async function choresDone() {
  const dispatcher = dispatcherStart('sse');
  const [, admin] = await logMatch(dispatcher, /event=dispatcher_started .*admin=(\S+)/);
  await logMatch(dispatcher, /event=housekeeping\b/);
  let metrics;
  await until('the chores are done', async () => {
    await delay(200);   // to poll more often would only cost CPU
    metrics = await (await fetch(`http://${admin}/metrics`)).text();
    return metrics.includes('{chore="rows_backfilled"}');
  });
  metric.expired += Number(/^rowbell_jobs_expired_total (\d+)/m.exec(metrics)[1]);
  // A stall of ten seconds ends the session, and the chore that it has hit would wait for a minute.
  if (/event=db_disconnected/.test(dispatcher.log)) {
    metric.isWhole = false;
    dispatcher.kill('SIGTERM');
    await dispatcher.ended;
    return choresDone();
  }
  assert.doesNotMatch(dispatcher.log, /housekeeping_failed/);
  return dispatcher;
}

/** The application's worker reads what has been announced. */
async function hearNews() {
  const jobs = await sql("select * from rowbell.worker_fetch('news', 100, '10 minutes')");
  for (const { type, data } of jobs) {
    const customer = customers.get(data.customer);
    if (type === 'rowbell.subscription.expired') customer.expired += data.jobs;
    else customer.heard.push(type.split('.').at(-1));
  }
  await sql('select rowbell.worker_complete($1::uuid[])', [jobs.map(job => job.token)]);
}

test('G4, G7: a month of healthy, slow, quiet, flapping and gone customers needs no operator', async () => {
  let day = 0;
  const stored = [];
  receiver.answer = async ({ path, body }) => {
    const customer = customers.get(path.slice(1)), status = customer.status(day);
    if (customer.kind === 'slow') await delay(1100);
    if (status === 200) customer.got.add(JSON.parse(body).data.key);
    return [status, ''];
  };
  await sql(`${MOVE_TIMES}; select rowbell.add_worker('news', '{rowbell.subscription.*}', all_scopes => true)`);
  // The portal is slow to add a hundred endpoints, so the healthy ones are added in SQL.
  await sql(`select rowbell.add_webhook(name, $1 || '/' || name, '{orders.*}', name, $2),
                    rowbell.set_subscription_customer(name, name) from unnest($3::text[]) as name`,
  [receiver.url, { allow_http: true, expire_after_ms: 5 * 86400_000 },
    [...customers.keys()].filter(name => name.startsWith('healthy'))]);
  for (const [name, customer] of [...customers].filter(([, { kind }]) => kind !== 'healthy')) {
    const { token } = await link(name,
      { include: [], options: { expire_after: '5 days', defaults: { statuses: { 400: 'reject' } } } });
    const { body } = await portal.request(token, 'POST', '/endpoints',
      { url: `${receiver.url}/${name}`, types: ['orders.*'] });
    customer.api = async (method, changes) =>
      (await portal.request(token, method, `/endpoints/${body.id}`, changes)).body;
  }
  daemonStart('relay');

  for (const [nth, today] of DAYS.entries()) {
    const hours = 24 * (today - day);
    day = today;
    if (day === 1) await customers.get('paused0').api('PATCH', { state: 'paused' });
    await sql(`call move_times('${hours} hours ${nth} ms')`);
    const began = await value('select now()::text');
    const tenants = [...customers].flatMap(([name, customer]) => Array(customer.orders(day)).fill(name));
    for (const name of tenants) customers.get(name).written++;
    await sql('insert into orders (tenant) select unnest($1::text[])', [tenants]);
    const housekeeper = await choresDone(), sender = dispatcherStart('webhook');
    const down = tenants.filter(name => customers.get(name).status(day) !== 200);
    await until(`day ${day} is delivered`, () => value(SETTLED, [down, began]));
    await hearNews();

    const doctor = programStart(`${process.env.ROWBELL_TEST_BIN}/cli/rowbell`, ['doctor']);
    assert.equal(await new Promise(resolve => doctor.on('close', resolve)), 0, `day ${day}: ${doctor.log}`);
    for (const dispatcher of [sender, housekeeper]) {
      dispatcher.kill('SIGTERM');
      assert.equal(await dispatcher.ended, 0, dispatcher.log);
    }
    if ([22, 30].includes(day)) stored.push(await value(STORED));
  }
  await until('the last news is queued', () => value('select events_pending = 0 from rowbell.status'));
  await hearNews();

  let allExpired = 0;
  for (const [name, customer] of customers) {
    const missed = customer.isGone ? customer.written - 8 : Number(customer.kind === 'quiet');
    assert.deepEqual([customer.got.size, customer.heard.join(' ')], [customer.written - missed, customer.news], name);
    // The orders of the last two played days are younger than five days.
    const expired = customer.isGone ? missed - 2 * 8 : missed;
    if (missed > 0) assert.equal((await customer.api('GET')).expired, expired, name);
    // Nothing is delivered after the first day's orders have expired, so only these are announced.
    assert.equal(customer.expired, Math.min(expired, 8), name);
    allExpired += expired;
  }
  assert.ok(metric.isWhole ? metric.expired === allExpired : metric.expired <= allExpired, `${metric.expired} of ${allExpired}`);
  // Without expiry, the events and jobs of the gone customers would add 160 rows.
  assert.ok(stored[1] <= stored[0] + 60, `rows on the days 22 and 30: ${stored}`);
  assert.ok(await value("select min(occurred_at) > now() - interval '5 days' from rowbell.events"));
});
