// The npm package eventsource, whose versions differ in when they keep an id.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, test } from 'node:test';
import { daemonStart, databaseMake, everythingStop, listenPort, psql, psqlWait } from '../support/harness.mjs';
import { until } from '../system/reconcile/clock.mjs';

before(async () => {
    await databaseMake();
    daemonStart('relay');
    daemonStart('dispatcher');
});
after(everythingStop);

const gatewayOn = (port) => daemonStart('gateway', '--listen', `127.0.0.1:${port}`, '--retry', '100ms', '--drain', '0s');

test('a client that loses its gateway before the first change misses nothing', { timeout: 240_000 }, async (t) => {
    for (const name of ['eventsource-2', 'eventsource-3', 'eventsource-4', 'eventsource']) {
        const module = await import(name);
        const first = gatewayOn(0);
        const port = await listenPort(first);
        const source = new (module.EventSource ?? module.default)(`http://127.0.0.1:${port}/events`);
        t.after(() => source.close());
        const seen = [];
        for (const type of ['ping', 'change', 'reset']) source.addEventListener(type, (event) => seen.push(JSON.parse(event.data).key ?? type));
        await until(`${name}: the first position`, 60_000, () => seen.length > 0);
        first.kill('SIGKILL');
        await once(first, 'close');
        await psql(`insert into posts values ('${name}')`);
        await psqlWait(`select true from rowbell.stream_log where key = '${name}'`);
        gatewayOn(port);
        await until(`${name}: the missed change`, 60_000, () => seen.length > 1);
        assert.deepEqual(seen, ['ping', name]);
        source.close();
    }
});
