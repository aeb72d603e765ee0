// node graphile.mjs DATABASE_URL: signs and sends the webhooks of graphile-worker's jobs. It stores no attempts.
import { createRequire } from 'node:module';
import { CONCURRENCY, KINDS, signature } from './shop.mjs';

/** @typedef {{url: string, secret: string, data: object}} Webhook */

const load = createRequire(import.meta.url); // the type checker runs without these packages
const { Logger, run } = load('graphile-worker');
const { Pool } = load('pg');
const { request } = load('undici');

const ORDER = `
    select e.url, e.secret, json_build_object('key', o.id::text, 'object', json_build_object('total', o.total, 'lines',
             (select json_agg(json_build_object('sku', l.sku) order by l.id) from lines l where l.order_id = o.id))) as data
      from orders o join endpoints e on e.tenant = o.tenant where o.id = $1`;
const pgPool = new Pool({ connectionString: process.argv[2], idleTimeoutMillis: 0 });

/** @type {(id: string, type: string, webhook: Webhook) => Promise<void>} */
async function send(id, type, { url, secret, data }) {
    const body = JSON.stringify({ id, type, data });
    /** @type {Record<string, string>} */
    const headers = { 'content-type': 'application/json', 'webhook-id': id, 'webhook-timestamp': `${Math.floor(Date.now() / 1000)}` };
    headers['webhook-signature'] = signature(Buffer.from(secret, 'base64'), headers, body);
    const response = await request(url, { method: 'POST', headers, body });
    await response.body.text();
    if (response.statusCode >= 300) throw new Error(`the receiver answered ${response.statusCode}`);
}

/** @type {Record<string, (payload: any, helpers: {job: {id: string}}) => Promise<void>>} */
const taskList = {
    row: (webhook, { job }) => send(job.id, KINDS.row.type, webhook),
    async object({ id }, { job }) {
        const { rows } = await pgPool.query({ name: 'order', text: ORDER, values: [id] });
        for (const webhook of rows) await send(job.id, KINDS.object.type, webhook);
    },
};

await run({ pgPool, concurrency: CONCURRENCY, noHandleSignals: true, logger: new Logger(() => () => {}), taskList });
