// Where the orders arrive. One that is wrong or repeated ends the run.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { createServer as createTcpServer } from 'node:net';
import { createInterface } from 'node:readline';
import { given } from '../kafka/processes.mjs';
import { tenantOf } from '../quiet/shop.mjs';
import { noteInput } from './lockstep.mjs';

/** An entry for each arrival that is due. @type {{id: number, values?: object}[]} */
const due = [];

/** @type {(id: number, use: import('./uses.mjs').Use) => void} */
export function expect(id, { values, arrivals = 1 }) {
    due.push(...Array(arrivals).fill({ id, values: values?.(id) }));
}
export const missing = () => due.length;

/** @type {(key: string, tenant?: string, values?: object) => void} */
function arrive(key, tenant, values) {
    const at = due.findIndex(({ id }) => id === Number(key));
    assert.ok(at >= 0, `order ${key} has arrived too often`);
    const [expected] = due.splice(at, 1);
    assert.deepEqual([tenant, values], [tenantOf(expected.id), expected.values]);
    noteInput();
}

/** @type {(server: import('node:net').Server, port: string) => Promise<unknown>} */
const listen = (server, port) => once(server.on('connection', noteInput).unref().listen(Number(port), '127.0.0.1'), 'listening');

await listen(createServer({ keepAliveTimeout: 0, headersTimeout: 0, requestTimeout: 0 }, (request, response) => {
    let body = '';
    request.on('data', (part) => (body += part)).on('end', () => {
        const { data } = JSON.parse(body);
        arrive(data.key, request.url?.slice(1), data.object ?? data.new);
        response.end('ok');
    });
}), given('RECEIVER_PORT'));

// bench/quiet/worker.mjs writes a line for each job.
await listen(createTcpServer((socket) => createInterface(socket).on('error', () => {}).on('line', (line) => {
    const [key, tenant] = line.split(' ');
    arrive(key, tenant);
})), given('JOBS_PORT'));

/** Opens one stream for all tenants. */
export function openStream() {
    const headers = { 'x-rowbell-scopes': '*' };
    get(`http://127.0.0.1:${given('STREAM_PORT')}/events`, { agent: false, headers }, (response) => {
        assert.equal(response.statusCode, 200);
        createInterface(response).on('error', () => {}).on('line', (line) => {
            const key = line.startsWith('data:') && JSON.parse(line.slice('data:'.length)).key;
            if (key) arrive(key, tenantOf(Number(key)));
        });
    }).on('socket', (socket) => socket.on('connect', noteInput));
}
