// node worker.mjs WORKER_JS|graphile DATABASE_URL PORT: runs jobs whose handler only reports its order to this port.
import { createRequire } from 'node:module';
import { connect } from 'node:net';
import { CONCURRENCY, KINDS } from './shop.mjs';

const load = createRequire(import.meta.url); // the type checker runs without these packages
const [queue, connectionString, port] = process.argv.slice(2);
const pgPool = new (load('pg').Pool)({ connectionString, idleTimeoutMillis: 0 });
const reports = connect({ port: Number(port), host: '127.0.0.1', noDelay: true });
/** @type {(key: unknown, tenant: unknown) => void} */
const report = (key, tenant) => void reports.write(`${key} ${tenant}\n`);

if (queue !== 'graphile') {
    const { startWorker } = await import(queue);
    startWorker(pgPool, 'billing', { [KINDS.job.type]: (/** @type {any} */ job) => report(job.data.key, job.scope) },
        { concurrency: CONCURRENCY });
} else {
    const { Logger, run } = load('graphile-worker');
    const taskList = { job: (/** @type {any} */ { key, tenant }) => report(key, tenant) };
    await run({ pgPool, concurrency: CONCURRENCY, noHandleSignals: true, logger: new Logger(() => () => {}), taskList });
}
