// node notify.mjs DATABASE_URL PORT: passes each notification on to its tenant's stream. A client that was away misses it.
import { createServer } from 'node:http';
import { createRequire } from 'node:module';

const { Client } = createRequire(import.meta.url)('pg'); // it comes without types
const [url, port] = process.argv.slice(2);
/** @type {Map<unknown, import('node:http').ServerResponse>} */
const streams = new Map();

const listener = new Client(url);
listener.on('notification', (/** @type {{payload: string}} */ { payload }) => {
    const { tenant, ...change } = JSON.parse(payload);
    streams.get(tenant)?.write(`event: change\ndata: ${JSON.stringify(change)}\n\n`);
});
await listener.connect();
await listener.query('listen changes');

createServer((request, response) => {
    streams.set(request.headers['x-rowbell-scopes'], response);
    response.writeHead(200, { 'content-type': 'text/event-stream' }).write('id: 0\n\n');
}).listen(Number(port), '127.0.0.1');
