// node graphile.mjs DATABASE_URL: signs and sends the webhooks of graphile-worker's jobs, and stores each answer.
import { createHmac } from 'node:crypto';
import { createRequire } from 'node:module';

const load = createRequire(import.meta.url); // the type checker runs without these packages
const { Logger, run } = load('graphile-worker');
const { request } = load('undici');

/**
 * @param {{endpoint: number, url: string, secret: string, data: {op: string}}} payload
 * @param {any} helpers
 */
async function webhook({ endpoint, url, secret, data }, { job, withPgClient }) {
    const startedAt = new Date();
    const timestamp = Math.floor(startedAt.getTime() / 1000);
    const body = JSON.stringify({ id: job.id, type: `orders.${data.op}`, data });
    const signature = createHmac('sha256', secret).update(`${job.id}.${timestamp}.${body}`).digest('base64');
    const headers = {
        'content-type': 'application/json',
        'webhook-id': job.id,
        'webhook-timestamp': `${timestamp}`,
        'webhook-signature': `v1,${signature}`,
    };
    const response = await request(url, { method: 'POST', headers, body });
    const values = [endpoint, startedAt, job.id, response.statusCode, await response.body.text()];
    await withPgClient((/** @type {any} */ client) =>
        client.query({ name: 'attempt', text: 'insert into attempts values ($1, $2, $3, $4, $5)', values }));
    if (response.statusCode >= 300) throw new Error(`the receiver answered ${response.statusCode}`);
}

await run({
    connectionString: process.argv[2],
    concurrency: 8,
    noHandleSignals: true,
    logger: new Logger(() => () => {}),
    taskList: { webhook },
});
