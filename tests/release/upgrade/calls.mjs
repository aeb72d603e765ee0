// Calls that programs make. A fixture has the results that its release gave, and today's must contain them.
// A row is [who, a command line or SQL, the first schema version that has it]. They run in order, on a copy of the database.
import { SINCE } from './releases.mjs';

const CALLS = [
  // The application's own objects.
  ['app', 'select key, document from found_posts order by key'],
  ['app', 'select * from unknown_receipt'],
  ['operator', 'select * from latest_attempts order by seq'],
  ['operator', 'select * from open_jobs order by subscription_id, event_seq'],
  ['operator', 'select count(*) from overview'],
  ['operator', `select count(*) > 0 as found from problems where problem like '%poisoned%'`],

  // The upgrade disables this webhook of the first release, so the lists below leave it out.
  ['app', `select rowbell.remove_subscription('by_pattern')`],

  // Reading.
  ['app', `select name, key, document, headline from rowbell.search_documents('ring', 'acme', 5)`],
  ['app', `select rowbell.event_id('2024-01-01Z', 7), rowbell.event_seq(rowbell.event_id(now(), 7))`],
  ['app', 'select rowbell.stream_reached(1)'],
  ['operator', `select * from rowbell.attempt_log('failing', 'http_5xx') order by seq`],
  ['operator', 'rowbell subscription list --json'],
  ['operator', 'rowbell subscription show tuned --json'],
  ['operator', 'rowbell event list --state poisoned --json'],
  ['operator', 'rowbell event list --state fanned-out --limit 3 --json'],
  ['operator', 'rowbell job list --subscription refusing --json'],
  ['operator', 'rowbell job list --state held --subscription paused --json'],
  ['operator', 'rowbell attempt list --subscription gone --class http_4xx --json'],
  ['operator', 'rowbell index status search --json'],
  ['operator', 'rowbell requeue events --all --dry-run --json'],
  ['operator', 'rowbell requeue jobs --subscription refusing --state cancelled --dry-run --json'],
  ['operator', 'rowbell subscription show nobody --json'],
  ['operator', 'rowbell subscription pause'],

  // The application manages what it had, and adds more.
  ['app', `select rowbell.declare_type('plan.chosen', 'A customer chose a plan', true)`],
  ['app', `select rowbell.event_seq(rowbell.record('plan.chosen', 'plans/fifth')) > 0 as recorded`],
  ['app', `select rowbell.event_seq(choose_plan('sixth', 'pro')) > 0 as recorded`],
  ['app', `select rowbell.record('plan.undeclared', 'plans/seventh')`],
  ['app', `select rowbell.set_webhook('customer', '{"rate": 5}')`],
  ['app', `select left(rowbell.rotate_secret('customer'), 6)`],
  ['app', `select rowbell.set_subscription_state('customer', 'paused')`],
  ['operator', 'rowbell subscription show customer --json'],
  ['app', `select rowbell.remove_subscription('customer')`],
  ['app', `select rowbell.remove_subscription('customer') as again`],
  ['app', `select left(add_customer_webhook('second', 'https://127.0.0.1:1/'), 6)`],
  ['app', `select rowbell.add_index('titles', '{posts.*}', 'acme', '{"target": "postgres"}') > 0 as added`],
  ['app', `select name from rowbell.rebuild_index('search') order by name`],
  ['app', 'select count(*) from publish_drafts()'],
  ['app', `select rowbell.unpublish('drafts')`],
  ['app', `select rowbell.publish('drafts', name => 'sketches')`],
  ['app', `select rowbell.unpublish('visits')`],
  ['app', `select type, subject, scope, data, attempt from rowbell.worker_fetch('mailer', 2)`, SINCE.workers],
  ['app', `select rowbell.set_worker('mailer', '{"max_in_flight": 2}')`, SINCE.workers],

  ['app', `select type, subject, data from rowbell.find_timer(key => 'later')`, SINCE.features],
  ['app', `select rowbell.record_at(now(), 'reminder.due', 'again', key => 'later') is not null as replaced`, SINCE.features],
  ['app', `select cardinality(rowbell.add_schedule('daily', '@daily', 'reminder.due')), rowbell.cancel_timer(key => 'yearly')`, SINCE.features],
  ['app', `select rowbell.export() -> 'tables' -> 'public.orders' as orders`, SINCE.features],
  ['app', `select rowbell.set_published('orders', '{"include": ["status", "total", "tenant"]}')`, SINCE.features],
  ['app', `select rowbell.set_index('library', '{"max_in_flight": 2}')`, SINCE.features],
  ['app', `select state, sent, skipped, rows_read from rowbell.backfill_status('copy')`, SINCE.features],
  ['operator', 'rowbell published list --json', SINCE.features],
  ['operator', 'rowbell subscription show bus --json', SINCE.features],
  ['operator', 'rowbell subscription show paid --json', SINCE.features],

  ['app', `select * from rowbell.list_types(types => '{invoice.*,invoices.*}') order by type`, SINCE.customers],
  ['app', `select type, schema, example from rowbell.describe_types(types => '{invoice.*,invoices.create}') order by type`,
    SINCE.customers],
  ['app', `select rowbell.set_type_schema('invoice.sent', '{"type": "object"}')`, SINCE.customers],
  ['app', `select rowbell.set_schedule('dunning', '{"latest_only": false}')`, SINCE.customers],
  ['app', `select name, key, subscription from rowbell.search_page('bells', table_name => 'books')`, SINCE.customers],
  ['app', `select left(link, 22) from rowbell.portal_link('https://hooks.example', 'hooli', '{invoices.*}')`,
    SINCE.customers],
  ['app', `select rowbell.set_subscription_customer('second', 'acme')`, SINCE.customers],
  ['app', `select rowbell.revoke_portal_links('hooli')`, SINCE.customers],
  ['admin', `select body::jsonb, hidden from rowbell.job_body('batched', ` +
    `(select min(seq) from rowbell.events where subject = 'invoices/1'))`, SINCE.customers],
  ['operator', `select class, status, answer from rowbell.job_answers('refusing', ` +
    `(select min(seq) from rowbell.events where key = 'p1'))`, SINCE.customers],
  ['operator', 'rowbell subscription list --customer hooli --json', SINCE.customers],
  ['operator', 'rowbell subscription show authorized --json', SINCE.customers],
  ['admin', 'rowbell subscription set batched --batch-size 20 --json', SINCE.customers],
  ['operator', 'rowbell type show invoice.sent --json', SINCE.customers],

  ['app', `select rowbell.preview_body('chat', 'parcels.delete')`, SINCE.endpoints],
  ['app', `select rowbell.preview_body(type => 'parcel.lost', template => '"{{data.weight|text}}"')`, SINCE.endpoints],
  ['admin', 'rowbell subscription preview rabbit --type parcel.lost', SINCE.endpoints],
  ['app', `select rowbell.export('parcels') -> 'subscriptions' -> 'chat' as chat`, SINCE.endpoints],
  ['admin', `select rowbell.revoke_group('rowbell_app', 'care'), rowbell.grant_group('rowbell_record', 'care')`, SINCE.endpoints],
  ['operator', 'rowbell subscription show chat --json', SINCE.endpoints],
  ['operator', 'rowbell subscription show rabbit --json', SINCE.endpoints],
  ['operator', 'rowbell subscription show replicated --json', SINCE.endpoints],
  ['operator', 'rowbell subscription list --all-customers --health failing --search stark --page --json', SINCE.endpoints],
  ['operator', 'rowbell job list --state cancelled --class expired --json', SINCE.endpoints],
  ['admin', 'rowbell subscription mend set --all-customers --expire-after 9d --json', SINCE.endpoints],
  ['operator', `select name, jobs_expired from rowbell.subscription_health where jobs_expired > 0`, SINCE.endpoints],
  ['operator', `select severity from rowbell.doctor() where problem = 'failover'`, SINCE.endpoints],
  ['admin', `select rowbell.record('reminder.due', 'tested'); select rowbell.make_jobs('calls')`, SINCE.endpoints],

  ['app', `select rowbell.export('deals') -> 'types' as types, rowbell.export('deals') -> 'tables' as tables`, SINCE.objects],
  ['app', `select rowbell.worker_has_jobs('fair'), rowbell.set_worker('fair', '{"rate": 500}')`, SINCE.objects],
  ['app', `select subject, scope, data from rowbell.worker_fetch('fair', 2) order by subject`, SINCE.objects],
  ['app', `select body::jsonb, hidden from rowbell.job_body('won', (select min(seq) from rowbell.attempt_log('won')))`, SINCE.objects],
  ['admin', `select status, answer from rowbell.job_answers('won', (select min(seq) from rowbell.attempt_log('won')))`, SINCE.objects],
  ['admin', 'rowbell subscription preview won --type deal.won --key 3 --body "{{data.object}}"', SINCE.objects],
  ['operator', 'rowbell type show deal.won --json', SINCE.objects],
  ['operator', 'rowbell subscription show fair --json', SINCE.objects],
  ['app', `select rowbell.set_type_source('deal.saved', '{"from": "deals", "columns": ["total"]}')`, SINCE.objects],
  ['app', `select rowbell.set_type_source('claim.filed', null), rowbell.set_published('claims', '{"net": false}')`, SINCE.objects],
  ['operator', 'rowbell subscription show queue --json', SINCE.guards],
  ['operator', 'rowbell environment show --json', SINCE.guards],
  ['operator', 'rowbell environment set production --json', SINCE.guards],
  ['operator', 'rowbell stream off --json', SINCE.guards],
  ['operator', 'select rowbell.set_stream(true)', SINCE.guards],

  ['app', `select rowbell.export('boards') -> 'types' as types, rowbell.export('boards') -> 'tables' as tables`, SINCE.tracking],
  ['app', `select body::jsonb, hidden from rowbell.job_body('carded', (select min(seq) from rowbell.attempt_log('carded')))`,
    SINCE.tracking],
  ['admin', `select status, answer from rowbell.job_answers('quoted', (select min(seq) from rowbell.attempt_log('quoted')))`,
    SINCE.tracking],
  ['admin', 'rowbell subscription preview quoted --type quote.accepted --key 3 --body "{{data.object}}"', SINCE.tracking],
  ['admin', 'rowbell subscription preview carded --type card.changed --key 3 --op delete --body "{{data.object}}"', SINCE.tracking],
  ['operator', 'rowbell type show quote.accepted --json', SINCE.tracking],
  ['operator', 'rowbell type show card.done --json', SINCE.tracking],
  ['operator', 'rowbell job list --subscription objects.quotes --state poisoned --json', SINCE.tracking],
  ['operator', 'rowbell job list --subscription quoted --class erased --state cancelled --json', SINCE.tracking],
  ['app', `select state, sent from rowbell.backfill_status('newcomer')`, SINCE.tracking],
  ['app', `select rowbell.set_type_source('card.done', '{"of": "card.changed", "operations": ["delete"]}')`, SINCE.tracking],
  ['admin', 'rowbell event erase --subject quotes/1 --scope cyberdyne --yes --json', SINCE.tracking],
  ['admin', `select role from rowbell.trusted_roles`, SINCE.tracking],
  ['admin', `select rowbell.trust_role('treasury', trusted => false)`, SINCE.tracking],

  // The operator repairs.
  ['operator', `select rowbell.cancel_job('failing', min(event_seq)) from rowbell.jobs_waiting where state = 'waiting'`],
  ['operator', `select rowbell.requeue_jobs('refusing', states => '{poisoned}')`],
  ['operator', 'select rowbell.requeue_events()'],
  ['operator', 'rowbell subscription resume paused --json'],
  ['operator', 'rowbell subscription set tuned --rate 7 --json'],
  ['operator', 'rowbell subscription remove gone --json'],
  ['operator', 'rowbell prune --json'],
  ['relay', 'rowbell-relay --once'],
  ['operator', 'rowbell event list --state pending --limit 5 --json'],
];

// The results that were wrong, by the beginning of their call. Each function corrects the one of a fixture.
const CORRECTIONS = {
  // The help names each style of signature.
  'rowbell subscription show': ({ output }) => {
    for (const option of output.options?.filter(({ key, help }) => key === 'signature' && help) ?? []) {
      option.help = option.help.replace(' or body (x-hub-signature-256)', ', body (x-hub-signature-256) or secret (sent as it is)');
    }
  },
  // An example meets the type's `becomes`.
  'rowbell type show deal.won': ({ output }) => Object.assign(output.example, { op: 'update' }),
  'rowbell type show card.done': ({ output }) => Object.assign(output.example.object, { state: 'done' }),
  // The last state of that quote is not delivered.
  'rowbell event erase --subject quotes/1': result => Object.assign(result, { status: 1, output: '' }),
};

// Returns what a call must give today.
export function expectedOf(call, earlier) {
  const expected = structuredClone(earlier);
  for (const [start, correct] of Object.entries(CORRECTIONS)) if (call.startsWith(start)) correct(expected);
  return expected;
}

// Loading a fixture changes its times and ports, and ages depend on the clock.
function withoutClockAndPort(result) {
  return JSON.parse(JSON.stringify(result, (key, value) => (/_seconds$/.test(key) && value !== null ? 'AGE' : value))
    .replaceAll(/\d{4}-\d\d-\d\dT[\d:.]+Z/g, 'TIME').replaceAll(/127\.0\.0\.1:\d+/g, 'ADDRESS'));
}

async function resultOf(installation, who, call) {
  if (call.startsWith('select')) return installation.sql(who, call).then(rows => ({ rows }), error => ({ sqlstate: error.code }));
  const { status, output } = await installation.run(who, call.split(' '));
  return { status, output: output && JSON.parse(output) };
}

// Returns { call: result }.
export async function makeCalls(installation, release) {
  await installation.sql('postgres', `create database calls owner app template ${installation.database}`, 'postgres');
  const results = {};
  await installation.inDatabase('calls', async () => {
    for (const [who, call, since = 0] of CALLS) {
      if (since <= release.schema) results[call] = withoutClockAndPort(await resultOf(installation, who, call));
    }
  });
  return results;
}

// `value` without the keys that `earlier` lacks: a later release may add columns and fields.
export function narrowedTo(earlier, value) {
  if (Array.isArray(earlier) && Array.isArray(value)) return value.map((item, index) => narrowedTo(earlier[index], item));
  if (earlier?.constructor !== Object || value?.constructor !== Object || !Object.keys(earlier).every(key => key in value)) return value;
  // The list of all options grows at its end.
  const known = key => (key === 'options' && Array.isArray(value[key]) ? value[key].slice(0, earlier[key]?.length) : value[key]);
  return Object.fromEntries(Object.keys(earlier).map(key => [key, narrowedTo(earlier[key], known(key))]));
}
