// A thread of portal.mjs. Each connection repeats its request as soon as it is answered. Without tokens, it makes them up.
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { get } from 'node:http';
import { parentPort, workerData } from 'node:worker_threads';

/** @type {{url: string, tokens: string[], connections: number, ms: number}} */
const { url, tokens, connections, ms } = workerData;
const end = performance.now() + ms;
const expected = tokens.length > 0 ? [200, 429] : [401];
let answers = 0;

/** @param {string | undefined} token */
async function repeat(token) {
    while (performance.now() < end) {
        const authorization = `Bearer ${token ?? `rbp_${randomBytes(32).toString('hex')}`}`;
        const [response] = await once(get(url, { headers: { authorization } }), 'response');
        await once(response.resume(), 'end');
        if (!expected.includes(response.statusCode)) throw new Error(`the flood got the status ${response.statusCode}`);
        answers++;
    }
}

parentPort?.postMessage('started');
await Promise.all(Array.from({ length: connections }, (_, i) => repeat(tokens[i])));
parentPort?.postMessage(answers);
