// setContext of the package for Node, in an application without OpenTelemetry. tests/release/opentelemetry has one with it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import pg from 'pg';
import oldestPg from 'pg-oldest';
import { setContext } from '../../../client/context.js';
import { blocksOf } from '../../support/pages.mjs';
import { world } from '../../support/world.mjs';
import { readFileSync } from 'node:fs';

const TRACE = '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01';
const SCHEMA = `create table orders (id int primary key, status text);
  insert into orders values (7, 'open');
  select rowbell.publish_table('orders', '{"context": true, "net": false}')`;

for (const [release, { Client, Pool }] of Object.entries({ newest: pg, oldest: oldestPg })) {
  test(`setContext lasts for one transaction, and refuses what would be lost, with the ${release} pg`, async t => {
    t.after(() => client.end());
    const { url, sql } = await world(t, SCHEMA, [], { prepared: true });
    const client = new Client(url);
    await client.connect();
    const write = () => client.query(`update orders set status = status || 'x'`);

    const [example] = blocksOf(readFileSync(new URL('../../../docs/operations/following.md', import.meta.url), 'utf8'), 'js');
    await new (async () => {}).constructor('client', 'setContext', example.replace(/^import .*/, ''))(client, setContext);
    await client.query('begin');
    await setContext(client, { actor: "o'brien\\u0000", id: 2n ** 60n }, TRACE);
    await write();
    await setContext(client, null, 'not a trace');
    for (const wrong of ['ann', [], new Map(), new Date()]) await assert.rejects(setContext(client, wrong), /must be an object/);
    await assert.rejects(setContext(client, { note: 'é'.repeat(1020) }), /at most 2048 bytes of JSON, not 2051/);
    for (const note of ['\0', '\ud800']) await assert.rejects(setContext(client, { note }), /cannot contain/);
    await write();
    await client.query('commit');
    await assert.rejects(setContext(client, { actor: 'ann' }), /needs an open transaction/);
    await assert.rejects(setContext(new Pool(), {}), /not a pool/);
    await write();

    const given = [{ actor: "o'brien\\u0000", id: String(2n ** 60n) }, TRACE];
    assert.deepEqual(JSON.parse(sql(`select json_agg(json_build_array(v.context::json, v.traceparent) order by e.seq)
                                       from rowbell.events e left join rowbell.event_values v on v.event_seq = e.seq`)),
      [[{ actor: 'ann' }, null], given, given, [null, null]]);
  });
}
