// What an edit of a webhook or a body does to the events before and after it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LONG } from '../../support/long.mjs';
import { until } from '../../support/world.mjs';
import { billing, record } from './billing.mjs';
import { HANG } from './shop.mjs';

test('no event after a change has the former URL or headers', { ...HANG, ...LONG }, async t => {
  const { admin, add, url, receiver, settled } = await billing(t);
  const kinds = { single: {}, ordered: { ordered: true }, batched: { batch_size: 50 } };
  for (const [name, options] of Object.entries(kinds)) await add(name, options);
  for (const [round, events] of [1, 1, 40, 40, 1].entries()) {
    const from = receiver.requests.length;
    await admin(`select rowbell.set_webhook(name, jsonb_build_object('url', '${url(String(round))}', 'headers', '{"x-round": "${round}"}'::jsonb))
                   from rowbell.subscriptions where kind = 'webhook';
                 ${record('bill.paid')} from generate_series(1, ${events})`);
    const arrived = () => receiver.requests.slice(from);
    await until('the events have arrived', () => arrived().flatMap(({ body }) => JSON.parse(body)).length >= 3 * events);
    await settled();
    assert.deepEqual([...new Set(arrived().map(({ path, headers }) => `${path} ${headers['x-round']}`))], [`/${round} ${round}`]);
  }
});
