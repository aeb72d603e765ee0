// Which undelivered changes stop an erasure, and which values of events without a scope it drops.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { until } from '../../support/world.mjs';
import { PEOPLE_FILE, namesOf, openShop, refused } from './shop.mjs';

const ANN = ['--subject', 'users/42'];

async function openPeople(t) {
  const shop = await openShop(t);
  await shop.addPeople();
  const stop = shop.start();
  await shop.settled();
  // Writes while these receivers refuse.
  const write = async (statement, ...refusing) => {
    for (const name of refusing) shop.statuses[name] = 400;
    await shop.sql(statement);
    await shop.settled();
    for (const name of refusing) delete shop.statuses[name];
  };
  return { shop, stop, write };
}

test('only the last state that a receiver lacks stops an erasure, for rows and both sorts of objects', async t => {
  const { shop, write } = await openPeople(t), stale = () => shop.erase(...ANN, '--force', '--dry-run').stale;
  const mirrors = { rows: 'users.*', tracked: 'user.changed', untracked: 'user.saved' }, all = Object.keys(mirrors);
  for (const [name, types] of Object.entries({ ...mirrors, signups: 'users.create', both: 'user.*' })) await shop.addWebhook(name, types);
  await shop.addWebhook('emails', 'users.update', null, { include: ['email'], condition: '$.changed[*] == "email"' });

  await write(`insert into users values (42, 'acme', 'MARK-ann')`, ...all, 'signups');
  assert.deepEqual(stale(), ['rows', 'signups', 'tracked', 'untracked']);
  await write(`update users set email = 'MARK-anna'`);
  assert.deepEqual(stale(), [], 'the poisoned creates are outdated');
  await write(`update users set email = 'forgotten'`, ...all, 'emails', 'both');
  assert.deepEqual(stale(), ['both', 'emails', 'rows', 'tracked', 'untracked']);
  await write('update users set logins = 1');
  assert.deepEqual(stale(), ['both', 'emails', 'tracked'], 'they get nothing of a login, or not the tracked object');
  refused(shop, ['--yes', ...ANN], 1, /3 jobs have yet to deliver a last state: .*tracked \d+ \(poisoned\)/);
  refused(shop, ['--yes', '--scope', 'acme'], 1, /3 jobs have yet to deliver a last state/);
  assert.match(shop.sh(`rowbell event erase ${ANN.join(' ')} --force --dry-run`), /stay stale.*\n +both, emails, tracked\n/);
  await write('delete from users');
  assert.deepEqual(stale(), ['emails'], 'it gets no delete');
  shop.sh('rowbell job cancel --scope acme --subscription emails');
  const { jobs, newest } = shop.erase(...ANN);
  assert.deepEqual([jobs, newest, shop.dumped('')], [9, 0, {}]);
});

test('an erasure right after the commit waits for the deliveries', async t => {
  const { shop, write } = await openPeople(t);
  await shop.addWebhook('crm', 'user.*');
  await write(`insert into users values (42, 'acme', 'MARK-ann')`);
  const other = await shop.connect();
  shop.statuses.crm = 0;
  await shop.sql(`update users set email = 'forgotten'`);
  await until('a request is open', () => shop.held.length > 0);
  // Its patience is stretched, so that a slow machine cannot outlast it.
  const erased = other(`do $$ declare e rowbell.erasure := rowbell.erasure_new(null, 'users/42', false); begin
    assert e.patient_until > now();
    e.patient_until := 'infinity';
    while e.phases <> '{}' loop e := rowbell.erase_step(e); commit; end loop;
    assert e.jobs = 0 and e.events > 0;
  end $$`);
  await until('it waits', async () => (await shop.sql(`select from pg_stat_activity where datname = current_database() and wait_event = 'PgSleep'`)).length > 0);
  delete shop.statuses.crm;
  for (const answer of shop.held) answer(200);
  await erased;
  assert.deepEqual(shop.dumped('ann'), {});
});

test('the changes of a root with a parent\'s scope are built first, and its values stay while a job needs them', async t => {
  const { shop, stop, write } = await openPeople(t);
  await write(`insert into orders values (1, 'acme'), (2, 'next'); insert into comments values (1, 1, 'MARK-acme'), (2, 2, 'MARK-next')`);
  await stop();
  await shop.sql(`delete from comments where id = 1; update comments set words = 'MARK-next-edit'`);
  refused(shop, ['--yes', '--scope', 'acme'], 1, /objects.comments has yet to read changes.* \(comments.[12]\)/);
  shop.sh('rowbell-relay --once; rowbell-relay --once');
  assert.deepEqual(namesOf(shop.erase('--scope', 'acme', '--force')).unbuilt, ['comments/1', 'comments/2']);
  await shop.addWebhook('next', 'comment.saved', 'next');
  shop.start();
  await shop.settled();
  assert.match(shop.requests[0].body, /MARK-next-edit/);
  assert.equal(namesOf(shop.erase('--subject', 'comments/1', '--scope', 'acme')).unbuilt, undefined);
  assert.deepEqual(shop.dumped('acme'), {});
});

test('a subscriber keeps the values that it includes or tests, and those of a former type go', async t => {
  const { shop, write } = await openPeople(t), long = `MARK-long ${'x'.repeat(200)}`;
  await shop.addWebhook('words', 'comments.update', null, { include: ['words'], condition: '$.new.order_id == 2' });
  await write(`insert into orders values (2, 'next'); insert into comments values (2, 2, 'MARK-first', 1)`);
  await write(`update comments set words = '${long}'`);
  await write('update comments set stars = 2');
  const bodies = () => shop.requests.splice(0).map(({ body }) => body).sort(), sent = bodies();
  assert.deepEqual(namesOf(shop.erase('--scope', 'acme')).unscoped, ['comments.order_id', 'comments.words', 'rowbell.*']);
  shop.sh('rowbell subscription replay words --again --since 1d');
  await shop.settled();
  assert.deepEqual([sent.length, bodies()], [2, sent]);

  shop.sh('rowbell subscription remove words --yes');
  shop.apply(PEOPLE_FILE.replace('[words, stars]', '[stars]'));
  shop.erase('--scope', 'next', '--force');
  assert.deepEqual(shop.dumped(''), {});
});

test('a recorded event is a last state only if a worker gets the objects of its subject', async t => {
  const { shop, write } = await openPeople(t), stale = () => shop.erase(...ANN, '--force', '--dry-run').stale;
  await shop.addWebhook('crm', 'mail.sent');
  await shop.sql(`select rowbell.remove_subscription('mailer')`);
  await write(`select rowbell.record('mail.sent', 'users/42', '{}', 'acme')`, 'crm');
  assert.deepEqual(stale(), []);
  await shop.sql(`select rowbell.add_worker('serializer', '{user.changed}')`);
  assert.deepEqual(stale(), ['crm']);
  await write(`select rowbell.record('mail.sent', 'users/42', '{}', 'acme')`);
  assert.deepEqual(stale(), []);
});

// Parcels join an address of their tenant, and a courier of all tenants.
const PARCELS = `create table homes (id int primary key, tenant text, street text, city text);
  create table parcels (id int primary key, tenant text, note text, user_id int references users, home_id int references homes, courier_id int references couriers);
  create index on parcels (user_id); create index on parcels (home_id); create index on parcels (courier_id)`;
const PARCELS_FILE = PEOPLE_FILE.replace('types:', `  homes: {scope: tenant, include: [city], context: true}
  parcels: {scope: tenant}
types:
  parcel.changed: {from: parcels, track: true, columns: [id], join: [users.email, homes.street, homes.city, couriers.name]}
  parcel.saved: {webhook: true, from: parcels, columns: [note], join: [users.email]}`);

for (const [sort, erase] of Object.entries({
  subject: shop => shop.erase(...ANN),
  text: shop => shop.eraseText('MARK-ann', '--all-scopes'),
})) {
  test(`the erasure of a ${sort} drops the values that only builders needed, but not those of an object that is yet to be built`, async t => {
    const { shop, stop, write } = await openPeople(t);
    await shop.sql(PARCELS);
    shop.apply(PARCELS_FILE);
    await shop.settled();
    await write(`set local rowbell.context = '{"by": "MARK-context"}'; insert into users values (42, 'acme', 'MARK-ann'); insert into couriers values (1, 'MARK-courier');
      insert into homes values (1, 'acme', 'MARK-street', 'MARK-city'), (2, 'next', 'MARK-next', null); insert into parcels values (1, 'acme', 'MARK-note', 42, 1, 1)`);
    await write(`update users set email = 'forgotten'`);
    await stop();
    await shop.sql(`insert into parcels values (2, 'acme', 'MARK-unbuilt')`);
    shop.sh('rowbell-relay --once; rowbell-relay --once');
    const captured = () => shop.column(`select distinct (regexp_matches(v::text, 'MARK-\\w+', 'g'))[1] from rowbell.event_values v
      join rowbell.events e on e.seq = v.event_seq where e.op is not null order by 1`);
    assert.deepEqual(await captured(), ['ann', 'city', 'context', 'courier', 'next', 'note', 'street', 'unbuilt'].map(mark => `MARK-${mark}`));
    assert.deepEqual(namesOf(erase(shop)).unbuilt, ['parcels/2']);
    assert.deepEqual(await captured(), ['city', 'context', 'next', 'unbuilt'].map(mark => `MARK-${mark}`));
    await shop.addWebhook('crm', 'parcel.saved');
    shop.start();
    await shop.settled();
    assert.match(shop.requests[0].body, /MARK-unbuilt/);
  });
}
