// What an erasure costs in a long history. Buffers stand for its time, because they do not depend on the machine.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { openShop } from './shop.mjs';

const ERASURES = {
  subject: `'acme', 'users/1', true`,
  text: `'acme', null, true, has_text => true`,
  scope: `'acme', null, true`,
};
const TEXT = { lines: 'MARK-ann', letters: 'a-z0-9', unspaced: '王', marks: '\u0300', fold_from: '', fold_to: '' };

// Makes a history with objects, values without a scope, and a backlog for one row and for many. Returns the cost of each erasure.
async function costs(t, rounds) {
  const shop = await openShop(t), writer = await shop.connect();
  await shop.addPeople();
  await shop.addWebhook('behind', 'users.*,visit.joined');
  shop.sh('rowbell subscription pause behind');
  const stop = shop.start();
  await shop.settled();
  await shop.sql(`insert into users values (1, 'acme', 'MARK-ann', 0), (2, 'next', 'MARK-next', 0); insert into orders values (1, 'acme'), (2, 'next')`);
  for (let round = 0; round < rounds; round++) {
    const series = `generate_series(${round * 100}, ${round * 100 + 99}) as n`;
    await shop.sql(`insert into visits select n, (array['acme', 'next'])[1 + n % 2], 1 + n % 2 from ${series};
      insert into comments select n, 1 + n % 2, 'MARK-words' from ${series};
      do $$ begin for n in 1 .. 50 loop insert into users values (1000 + ${round} * 50 + n, 'acme'); end loop; end $$`);
    await shop.sql(`do $$ begin for n in 1 .. 50 loop update users set logins = logins + 1 where id = 1; commit; end loop; end $$`);
  }
  await shop.settled(5);
  await shop.sql(`update users set email = 'forgotten' where id = 1`);
  await shop.settled(5);
  await stop();
  await shop.sql('vacuum analyze');
  await writer(`set lock_timeout = '1ms'`);

  const found = {};
  for (const [name, given] of Object.entries(ERASURES)) {
    const cost = found[name] = { buffers: 0, largestStep: 0, stateBytes: 0 };
    await shop.sql(`drop table if exists state; create temp table state as select rowbell.erasure_new(${given}) as erasure`);
    while ((await shop.column('select (erasure).phases[1] from state'))[0]) {
      await shop.sql(`begin; select rowbell.erasure_hold('${JSON.stringify(TEXT)}')`);
      const [[{ Plan: plan }]] = await shop.column('explain (analyze, buffers, format json) update state set erasure = rowbell.erase_step(erasure)');
      await writer(`begin; update users set logins = 0 where id = 1; update comments set stars = 1 where id = 0; update orders set email = '';
        select rowbell.record('mail.sent', 'users/1', '{}', 'acme'); rollback`);
      await shop.sql('commit');
      const buffers = plan['Shared Hit Blocks'] + plan['Shared Read Blocks'];
      assert.equal(plan['Temp Written Blocks'], 0);
      cost.buffers += buffers;
      cost.largestStep = Math.max(cost.largestStep, buffers);
      cost.stateBytes = Math.max(cost.stateBytes, ...await shop.column('select length(erasure::text) from state'));
    }
  }
  assert.deepEqual(shop.dumped('ann'), {});
  return found;
}

test('ten times the history costs at most twelve times as much, in steps of the same size, and no writer waits', async t => {
  const small = await costs(t, 5), large = await costs(t, 50);
  for (const name of Object.keys(ERASURES)) {
    const figures = `${name}: ${JSON.stringify([small[name], large[name]])}`;
    t.diagnostic(figures);
    assert.ok(large[name].buffers <= 12 * small[name].buffers, figures);
    assert.ok(large[name].largestStep <= 3 * small[name].largestStep, figures);
    assert.ok(large[name].stateBytes <= small[name].stateBytes + 100, figures);
  }
});
