// The recipe of docs/operations/erasing.md, while the processes run.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { blocks, until } from '../../support/world.mjs';
import { namesOf, openShop } from './shop.mjs';

const GUIDE = 'docs/operations/erasing.md';

test('docs/operations/erasing.md: a dump keeps only what the command names, and all of the neighbour', async t => {
  const shop = await openShop(t), { sql, sh } = shop;
  const [close, leave, remove, call, ...otherStatements] = blocks(GUIDE, 'sql');
  const [erase, eraseOne, ...otherCommands] = blocks(GUIDE, 'sh').map(command => command.trim());
  assert.deepEqual([...otherStatements, ...otherCommands], [], 'each block is run here');
  await shop.addWebhook('billing', 'orders.*,order.*', null, { include: ['email'], context: true, keep_answers: true });
  await shop.addWebhook('audit', 'mail.sent');
  for (const tenant of ['acme', 'next']) await shop.addWebhook(`${tenant}-erp`, 'mail.sent', tenant);
  shop.start();

  // The events of the first order are pruned, but their attempts are not.
  await shop.settled();
  await sql(`select rowbell.set_subscription_state(name, 'paused') from unnest('{audit,mailer}'::text[]) as name`);
  await shop.order(1, 'acme');
  await shop.settled();
  sh('rowbell job cancel --scope acme --subscription audit; rowbell job cancel mailer --all');
  await sql(`update rowbell.events set fanned_out_at = fanned_out_at - interval '8 days'`);
  sh('rowbell prune; rowbell subscription resume audit; rowbell subscription resume mailer');
  await until('they are pruned', async () => (await sql(`select from rowbell.events where subject = 'orders/1'`)).length === 0);

  shop.statuses.audit = 400;
  for (const [id, tenant] of [[7, 'acme'], [8, 'next']]) {
    await shop.order(id, tenant);
    await shop.settled();
    await sql(`select rowbell.worker_fail(token, 'no mail for ' || (data ->> 'to')) from rowbell.worker_fetch('mailer');
      select rowbell.record_at(now() + '1 day', 'mail.sent', 'later', '{"to": "MARK-${tenant}-timer"}', '${tenant}');
      update orders set email = 'MARK-${tenant}-moved' where id = ${id}`);
  }
  sh('rowbell backfill start billing --no-wait');
  await shop.settled();
  const neighbour = shop.dumped('next'), stream = await sql('select * from rowbell.stream_log order by position');
  assert.deepEqual(Object.keys(shop.dumped('acme')).sort(),
    ['answers', 'attempts_stored', 'event_values', 'events', 'search', 'timers', 'tracked_copies']);

  await sql(close);
  await sql(leave);
  await shop.settled();
  const counted = shop.erase('--scope', 'acme', '--dry-run');
  assert.deepEqual(namesOf(counted).unscoped, ['lines.order_id', 'lines.sku', 'rowbell.*']);
  assert.deepEqual(namesOf(counted).subscriptions, ['acme-erp']);
  const terminal = sh(`echo y | script -qec '${erase}' /dev/null`).replaceAll('\r', '');
  for (const line of blocks(GUIDE, 'text')[0].trim().split('\n').slice(1)) {
    assert.ok(line === '  ...' || terminal.includes(line), `${line}\n${terminal}`);
  }
  assert.ok(terminal.includes(`${counted.events} events erased, 2 open jobs cancelled`), terminal);
  await sql(remove);

  assert.deepEqual(shop.dumped('acme'), { event_values: ['MARK-acme-sku', 'MARK-acme-sku', 'MARK-acme-sku'] });
  assert.deepEqual(shop.dumped('next'), neighbour);
  assert.deepEqual((await sql('select * from rowbell.stream_log order by position')).slice(0, stream.length), stream);
  assert.deepEqual(await sql(`select s.name, j.state, j.last_class from rowbell.job_states j
                                join rowbell.subscriptions s on s.id = j.subscription_id order by j.event_seq, 1`),
  [['audit', 'cancelled', 'erased'], ['mailer', 'cancelled', 'erased'],
    ['audit', 'poisoned', 'http_4xx'], ['mailer', 'waiting', 'failed']]);

  assert.match(sh(`${eraseOne} --yes`), /^0 events erased/);
  assert.equal((await shop.column(call))[0].events, 0);
  for (const line of [1, 7]) shop.erase('--subject', `lines/${line}`);
  assert.deepEqual(shop.dumped('acme'), {});
});
