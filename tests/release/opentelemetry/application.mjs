// One process of an application with OpenTelemetry's SDK: node application.mjs shop|partner|mailer. It prints its port, and ends with its input.
import { once } from 'node:events';
import { trace } from '@opentelemetry/api';
import { HttpInstrumentation } from '@opentelemetry/instrumentation-http';
import { NodeSDK } from '@opentelemetry/sdk-node';
import pg from 'pg';
import { setContext } from 'rowbell/context';
import { Postpone, startWorker } from 'rowbell/worker';
import { createRequire } from 'node:module';

const [, , role] = process.argv;
const sdk = new NodeSDK({ serviceName: role, instrumentations: [new HttpInstrumentation()] });
if (process.env.OTEL_SDK_DISABLED !== 'true') sdk.start();
const { createServer } = createRequire(import.meta.url)('http'); // the instrumentation sees only require
const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL });

async function pay() {
  const client = await pool.connect();
  await client.query('begin');
  await setContext(client, { actor: 'ann' });
  await client.query(`update orders set status = 'canary-paid' where id = 7`);
  await client.query('commit');
  client.release();
  return 200;
}

/** @type {import('rowbell/worker').Handler} */
async function mail(job) {
  if (job.attempt === 1) throw new RangeError('canary-error');
  if (job.attempt === 2) throw new Postpone(0);
  await job.transaction(async client => {
    await setContext(client);
    await client.query(`select rowbell.record('receipt.sent', 'orders/7')`);
  });
  trace.getTracer('mailer').startSpan('send the receipt').end();
}

const onError = error => error instanceof RangeError || console.error(error);
let requests = 0;
const server = createServer(async (_, response) => response.writeHead(role === 'shop' ? await pay() : ++requests === 1 ? 500 : 204).end());
const worker = role === 'mailer' ? startWorker(pool, 'mail', { 'orders.update': mail }, { pollMs: 20, onError }) : undefined;
await once(server.listen(0, '127.0.0.1'), 'listening');
console.log(server.address().port);

await once(process.stdin.resume(), 'end');
await worker?.stop();
await sdk.shutdown();
process.exit();
