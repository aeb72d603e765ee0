// What schema 68 added to object types, in use: computed members, tracked types, an ended type, a trusted role and
// an erasure. Work waits at each stage: before the relay, as a builder's job, as a due root, and poisoned.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { eventually } from './installation.mjs';
import { dataOf } from './objects.mjs';
import { SINCE } from './releases.mjs';

const SECRET = `whsec_${'D'.repeat(42)}A=`;

// The rate of XTS and a card without points cause a division by zero.
const TABLES = `
  create table rates (currency text primary key, per_euro int);
  create table quotes (id int primary key, tenant text not null, state text, amount int, currency text,
                       sent_at timestamp default '2020-05-06 07:00');
  create table boards (id int primary key, tenant text not null);
  create table cards (id int primary key, board_id int references boards, title text, state text default 'open',
                      points int default 1, hidden boolean not null default false);
  create table tags (id serial primary key, card_id int references cards, name text);
  create index on cards (board_id); create index on tags (card_id);
  insert into rates values ('DKK', 8), ('XTS', 0);
  insert into boards values (1, 'cyberdyne'), (2, 'oscorp');
  insert into cards (id, board_id, title) select id, 1 + id / 7, 'old' from generate_series(1, 7) id`;

const webhook = (name, options) =>
  `${name}: {kind: webhook, url: '\${HOOKS}/${name}', allow_http: true, secret: '\${SECRET}', ${options}}`;

// Later releases refuse this `becomes` for a tracked type.
const whenDone = ({ schema }) => (schema < SINCE.refusedMistakes ? 'becomes: {state: done}' :
  `condition: '$.new.state == "done" && !($.old.state == "done")'`);

// `include` and `net` are derived.
const file = (release, moreTypes) => `
name: boards
tables:
  quotes: {scope: tenant}
  boards: {scope: tenant}
  cards:
  tags:
types:
  quote.accepted:
    webhook: true
    from: quotes
    becomes: {state: accepted}
    timestamps: utc
    columns: [sent_at]
    compute:
      id: "'q_' || new.id"
      euros: select new.amount / per_euro from rates where currency = new.currency
  card.changed:
    webhook: true
    from: cards
    track: {where: not new.hidden, settle: 500ms}
    scope: boards.tenant
    columns: [title, state]
    join: [tags.name]
    compute: {minutes: 60 / new.points}
  card.done: {webhook: true, of: card.changed, ${whenDone(release)}, operations: [update]}
  ${moreTypes}
subscriptions:
  ${webhook('quoted', 'types: quote.accepted, keep_answers: true')}
  ${webhook('offered', 'types: quote.*, scope: cyberdyne')}
  ${webhook('carded', 'types: card.changed, scope: cyberdyne, keep_answers: true')}
  ${webhook('done', 'types: card.done, scope: cyberdyne')}
  ${webhook('newcomer', 'types: card.changed, scope: oscorp')}
`;
const ENDING_TYPE = 'quote.made: {webhook: true, from: quotes, operations: [create], columns: [amount]}';

function withFile(shop, line, { http }, moreTypes = '') {
  writeFileSync(`${shop.directory}/boards.yaml`, file(shop.release, moreTypes));
  return shop.rowbell('app', `${line} -f boards.yaml`, { variables: { HOOKS: http, SECRET } });
}

const acceptQuote = (id, currency = 'DKK', tenant = 'cyberdyne') =>
  `insert into quotes values (${id}, '${tenant}', 'accepted', ${id} * 80, '${currency}')`;
const acceptedQuote = id => ({ id: `q_${id}`, euros: id * 10, sent_at: '2020-05-06T07:00:00+00:00' });

const addCard = id => `insert into cards (id, board_id, title) values (${id}, 1, 'old')`;
const card = members => ({ title: 'old', state: 'open', tags: [], minutes: 60, ...members });

async function write(shop, ...transactions) {
  for (const transaction of transactions) await shop.sql('app', transaction);
}

// Until the upgrade, no receiver accepts an event.
export async function installTracking(shop, { origins, secrets, statuses }) {
  await shop.sql('app', TABLES);
  await shop.sql('postgres', 'create role treasury; alter table rates owner to treasury; grant select, update on rates to app');
  await shop.sql('admin', `select rowbell.trust_role('treasury')`);
  if (shop.roles) await shop.sql('admin', 'grant select on rates, quotes, boards, cards, tags to rowbell_dispatcher, operator');
  await withFile(shop, 'apply --no-wait', origins, ENDING_TYPE);
  for (const name of ['quoted', 'offered', 'carded', 'done', 'newcomer']) {
    secrets[name] = [SECRET];
    statuses[name] = 400;
  }
}

// While the release's processes run. They build the objects of these rows, or poison their jobs.
export async function startTracking(shop) {
  await eventually(async () => assert.deepEqual(await shop.values('postgres', 'select distinct begun_at is not null from rowbell.trackers'), [true]));
  await write(shop, acceptQuote(1), acceptQuote(2, 'XTS'), acceptQuote(9, 'DKK', 'leaver'),
    `update cards set title = 'built' where id = 1`, 'update cards set points = 0 where id = 2');
}

// While no process runs. Leaves a due root, a backfill that has not begun, and writes for the next relay.
export async function useTracking(shop) {
  await shop.rowbell('admin', 'event erase --scope leaver --force --yes');
  await shop.sql('dispatcher', 'select rowbell.prune_expired_events(0, 1)');
  const trackers = await shop.values('postgres', 'select subscription_id from rowbell.trackers');
  const buildBatch = async () => {
    await shop.output('relay', ['rowbell-relay', '--once']);
    // A session that has a turn builds as a dispatcher does, and not as an application's test.
    for (const tracker of trackers) {
      await shop.sql('dispatcher', `set local rowbell.index_turn = '10 s'; select rowbell.build_next(${tracker}, 100, 0)`);
    }
  };
  // The tenants that have moved have asked for a walk.
  await eventually(async () => {
    await buildBatch();
    assert.deepEqual(await shop.values('postgres', 'select distinct walk_phase from rowbell.trackers'), [null]);
  });
  await write(shop, `insert into tags (card_id, name) values (3, 'due')`);
  await buildBatch(); // before the root has settled
  await shop.sql('app', `select rowbell.backfill('newcomer')`);
  await write(shop, acceptQuote(3), 'update cards set hidden = true where id = 4');
}

// After the last relay. Leaves changes that it has not seen, also for a type that then ends.
export async function leaveTracking(shop, { origins }) {
  await write(shop, acceptQuote(4), `update cards set state = 'done' where id = 5`);
  await withFile(shop, 'apply --prune --no-wait', origins);
  assert.deepEqual(await shop.values('postgres', `
    select distinct s.name || ' ' || j.state from rowbell.job_states j join rowbell.subscriptions s on s.id = subscription_id
     where s.name in ('objects.quotes', 'tracked.cards') and j.state <> 'waiting'
    union all select 'due ' || key from rowbell.due_roots order by 1`),
  ['due 3', 'objects.quotes poisoned', 'objects.quotes ready', 'tracked.cards poisoned', 'tracked.cards ready']);
}

// After the upgrade, before the processes start. The poisoned jobs have been requeued.
export async function continueTracking(shop) {
  // The functions of expressions are renewed after the capture functions.
  if (!shop.isUnrenewed) assert.equal(await withFile(shop, 'plan --json', shop.receiver.origins), '[]\n');
  shop.known.walked = await walked(shop);
  await write(shop, `update rates set per_euro = 8`, acceptQuote(5), 'update cards set points = 2 where id = 2',
    `update cards set title = 'upgraded' where id = 6`, 'update cards set title = title where id = 1', addCard(8));
}

const walked = shop => shop.sql('postgres', 'select begun_at, shape, rows_done from rowbell.trackers order by subscription_id');

export async function assertTrackingDelivered(shop) {
  const objects = name => dataOf(shop, name).map(({ object }) => object);
  // Quote 9 was erased, and a requeue does not bring it back.
  assert.deepEqual(objects('quoted'), [1, 2, 3, 4, 5].map(acceptedQuote));
  assert.deepEqual(objects('offered').flatMap(({ amount }) => amount ?? []), [80, 160, 240, 320]);

  // A difference needs the copy that the release stored.
  assert.deepEqual(dataOf(shop, 'carded').map(({ key, op, object, previous }) => [key, op, object, previous]), [
    ['1', 'update', card({ title: 'built' }), { title: 'old' }],
    ['2', 'update', card({ minutes: 30 }), { minutes: 60 }],
    ['3', 'update', card({ tags: [{ name: 'due' }] }), { tags: [] }],
    ['4', 'delete', card(), undefined],
    ['5', 'update', card({ state: 'done' }), { state: 'open' }],
    ['6', 'update', card({ title: 'upgraded' }), { title: 'old' }],
    ['8', 'create', card(), undefined],
  ]);
  assert.deepEqual(objects('done'), [card({ state: 'done' })]);
  assert.deepEqual(dataOf(shop, 'newcomer').filter(({ op }) => op).map(({ key, op, object }) => [key, op, object]),
    [['7', 'read', card()]]);
  // A walk would read every root of a large table, and would also hide a change that the upgrade has lost.
  assert.deepEqual(await walked(shop), shop.known.walked);
}
