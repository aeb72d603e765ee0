// The recipes of docs/operations/erasing.md, while the processes run.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { blocks, until } from '../../support/world.mjs';
import { PEOPLE_FILE, namesOf, openShop, refused } from './shop.mjs';

const GUIDE = 'docs/operations/erasing.md';
const ANN = 'MARK-ann@shop';

// What the receiver `crm` has: the newest state of each row and of each tracked or untracked object.
function copyOf(shop) {
  const copy = new Map();
  for (const { name, status, body } of shop.requests) {
    const { type, subject, data } = JSON.parse(body), place = `${data.table ?? type} ${subject}`;
    if (name === 'crm' && !status && !(copy.get(place)?.version > data.version)) copy.set(place, data);
  }
  return JSON.stringify([...copy.values()].filter(data => data.op !== 'delete').map(data => data.object ?? data.new));
}

function assertPrinted(terminal, shown) {
  for (const line of shown.trim().split('\n').filter(one => one !== '  ...')) {
    assert.ok(terminal.replaceAll(/ *\d+/g, 'N').includes(line.replaceAll(/ *\d+/g, 'N')), `${line}\n${terminal}`);
  }
}

test('docs/operations/erasing.md: a person and a customer are gone, here and at the receiver, and the neighbour is whole', async t => {
  const shop = await openShop(t), { sql, sh } = shop;
  const [close, leave, remove, overwrite, call, ...otherStatements] = blocks(GUIDE, 'sql');
  const [erase, eraseRow, eraseText, ...otherCommands] = blocks(GUIDE, 'sh').map(command => command.trim());
  const [shown, shownForText] = blocks(GUIDE, 'text');
  assert.deepEqual([...otherStatements, ...otherCommands], [], 'each block is run here');
  const typed = (command, ...lines) => sh(`printf '%s\\n' ${lines.join(' ')} | script -qec '${command}' /dev/null`).replaceAll('\r', '');
  await shop.addPeople();
  await shop.addWebhook('billing', 'orders.*,order.*,visit.*', null, { include: ['email'], context: true, keep_answers: true });
  await shop.addWebhook('crm', 'users.*,user.*,visit.changed,comment.saved', null, { include: ['email'], keep_answers: true, retry: [3600000] });
  await shop.addWebhook('audit', 'mail.sent');
  for (const tenant of ['acme', 'next']) await shop.addWebhook(`${tenant}-erp`, 'mail.sent', tenant);
  shop.start();

  // The events of the first order are pruned, but their attempts are not.
  await shop.settled();
  await sql(`select rowbell.set_subscription_state(name, 'paused') from unnest('{audit,mailer}'::text[]) as name`);
  await shop.order(1, 'acme');
  await sql(`select rowbell.record('mail.sent', 'old', '{"to": "${ANN}"}', 'acme')`);
  await shop.settled();
  sh('rowbell job cancel --scope acme --subscription audit; rowbell job cancel mailer --all');
  await sql(`update rowbell.events set fanned_out_at = fanned_out_at - interval '8 days'`);
  sh('rowbell prune; rowbell subscription resume audit; rowbell subscription resume mailer');
  await until('they are pruned', async () => (await sql(`select from rowbell.events where subject in ('orders/1', 'old')`)).length === 0);

  // Ann is in a row, a join, a computed member, a former definition, a comment and a recorded event.
  await sql(`insert into users values (42, 'acme', '${ANN}'), (43, 'acme', 'jo.MARK-acme-ann@shop'), (44, 'next', 'MARK-next-user');
    insert into couriers values (1, 'MARK-acme-courier');
    insert into visits values (1, 'acme', 42, null), (2, 'acme', 43, 1), (3, 'next', 44, null);
    insert into orders values (2, 'acme', '${ANN}'); insert into comments values (2, 2, 'Write to ${ANN}.');
    select rowbell.record('mail.sent', 'mails/1', '{"to": "${ANN}"}', 'acme')`);
  await shop.settled();
  await sql(`select rowbell.worker_complete(array_agg(token)) from rowbell.worker_fetch('mailer')`);
  shop.apply(PEOPLE_FILE.replace('columns: [id], join: [users.email]}', 'columns: [id]}'));
  await sql(`update couriers set name = 'MARK-acme-renamed'; delete from orders where id = 2`);

  shop.statuses.audit = 400;
  for (const [id, tenant] of [[7, 'acme'], [8, 'next']]) {
    await shop.order(id, tenant);
    await shop.settled();
    await sql(`select rowbell.worker_fail(token, 'no mail for ' || (data ->> 'to')) from rowbell.worker_fetch('mailer');
      select rowbell.record_at(now() + '1 day', 'mail.sent', 'later', '{"to": "MARK-${tenant}-timer"}', '${tenant}');
      update orders set email = 'MARK-${tenant}-moved' where id = ${id};
      set local rowbell.context = '{"by": "MARK-${tenant}-writer"}'; insert into comments values (${id}, ${id}, 'MARK-${tenant}-words')`);
  }
  sh('rowbell backfill start billing --no-wait');
  await shop.settled();
  const eventsOf = tenant => sql(`select e::text, v::text from rowbell.events e left join rowbell.event_values v on v.event_seq = e.seq
                                   where e.scope = '${tenant}' order by e.seq, v.subscription_id`);
  const neighbour = await eventsOf('next'), marks = shop.dumped('next');
  const stream = await sql('select * from rowbell.stream_log order by position'), others = shop.dumped('acme-ann');
  // Whether attempts share an answer depends on their timing.
  const tablesOf = marks => Object.keys(shop.dumped(marks)).filter(table => table !== 'shared_answers').sort();
  assert.deepEqual(tablesOf('ann'), ['answers', 'attempts_stored', 'event_values', 'events', 'tracked_copies']);
  assert.deepEqual(tablesOf('acme'), ['answers', 'attempts_stored', 'event_values', 'events', 'search', 'timers', 'tracked_copies']);

  // One person. The receiver is down at first.
  shop.statuses.crm = 503;
  await sql(overwrite);
  await until('its four jobs wait', async () => (await sql(`select from rowbell.jobs_waiting where last_class = 'http_5xx'`)).length === 4);
  refused(shop, eraseRow.split(' ').slice(3), 1, /3 jobs have yet to deliver a last state: crm \d+ \(waiting\), crm/);
  refused(shop, eraseText.split(' ').slice(3), 1, /3 jobs have yet to deliver an event with this text: crm/, ANN);
  assert.match(copyOf(shop), /MARK-ann/);
  delete shop.statuses.crm;
  sh('rowbell job retry crm --all');
  await shop.settled();
  assert.deepEqual(namesOf(shop.erase(...eraseRow.split(' ').slice(3), '--dry-run')).related, ['visit.changed', 'visit.computed', 'visit.joined']);
  assert.ok(typed(eraseRow, 'y').includes(`\n  ${eraseText}\n`));
  assertPrinted(typed(eraseText, ANN, 'y'), shownForText.replace(' ann@shop.example', ''));
  assert.deepEqual([shop.dumped('ann'), shop.dumped('acme-ann').event_values], [{}, others.event_values]);
  assert.doesNotMatch(copyOf(shop), /MARK-ann/);
  assert.equal((await shop.column(call))[0].events, 0);

  // A customer leaves.
  await sql(close);
  await sql(`${leave}; delete from users where tenant = 'acme'`);
  await shop.settled();
  const counted = shop.erase('--scope', 'acme', '--dry-run');
  assert.deepEqual(namesOf(counted).unscoped, ['lines.note', 'rowbell.*'], 'the table includes note of its own accord');
  const terminal = typed(erase, 'y');
  assertPrinted(terminal, shown);
  assert.ok(terminal.includes(`${counted.events} events erased, 2 open jobs cancelled`), terminal);
  await sql(remove);
  shop.eraseText('MARK-acme-note', '--all-scopes');

  assert.deepEqual(shop.dumped('acme'), {});
  assert.deepEqual(copyOf(shop).match(/MARK-\w+/g).filter(mark => mark !== 'MARK-next'), []);
  assert.deepEqual([await eventsOf('next'), { ...shop.dumped('next'), event_values: [] }], [neighbour, { ...marks, event_values: [] }]);
  assert.ok(['note', 'words', 'writer'].every(mark => shop.dumped('next').event_values.includes(`MARK-next-${mark}`)));
  assert.deepEqual((await sql('select * from rowbell.stream_log order by position')).slice(0, stream.length), stream);
  assert.deepEqual(await sql(`select s.name, j.state, j.last_class from rowbell.job_states j
                                join rowbell.subscriptions s on s.id = j.subscription_id order by j.event_seq, 1`),
  [['audit', 'cancelled', 'erased'], ['mailer', 'cancelled', 'erased'],
    ['audit', 'poisoned', 'http_4xx'], ['mailer', 'waiting', 'failed']]);
});
