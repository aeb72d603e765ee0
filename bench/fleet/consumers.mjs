// A webhook receiver and stream clients that only count and time what arrives. They share the cores with the fleet, so they
// use plain sockets and verify nothing (dev/reconcile does that). A row's key is the time of its INSERT in nanoseconds.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { now } from '../../tests/system/reconcile/clock.mjs';

const KEY = /"key": ?"(\d+)"[^}]*\}/g;

export class Arrivals {
    count = 0;
    #latenciesMs = [];

    // Returns the latencies since the last call.
    takeLatenciesMs() {
        return this.#latenciesMs.splice(0);
    }

    // Returns a function that takes the next text of one connection and returns the number of events in it.
    reader() {
        let rest = '';
        return (chunk) => {
            const text = rest + chunk;
            const arrivedMs = now();
            const before = this.count;
            let end = 0;
            for (let match = KEY.exec(text); match; match = KEY.exec(text)) {
                this.#latenciesMs.push(arrivedMs - Number(match[1]) / 1e6);
                this.count++;
                end = KEY.lastIndex;
            }
            rest = text.slice(end);
            return this.count - before;
        };
    }
}

// Resolves to a listening server that answers each webhook with 204, after a random time of up to twice answerMs.
export async function startReceiver(arrivals, answerMs = 0) {
    const server = createServer({ noDelay: true }, (socket) => {
        const read = arrivals.reader();
        const answer = () => socket.write('HTTP/1.1 204 No Content\r\n\r\n');
        socket.on('error', () => socket.destroy());
        socket.on('data', (bytes) => {
            if (read(bytes.toString('latin1')) === 0) return;
            if (answerMs > 0) setTimeout(answer, 2 * answerMs * Math.random());
            else answer();
        });
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return server;
}

const buffer = Buffer.alloc(65536);

// Resolves to the socket of an open stream. It does not reconnect.
export function openStream(port, scope, arrivals) {
    return new Promise((resolve, reject) => {
        const read = arrivals.reader();
        let open = false;
        const callback = (length) => {
            const text = buffer.toString('latin1', 0, length);
            if (open) read(text);
            else if (text.startsWith('HTTP/1.1 200')) resolve(socket);
            else reject(new Error(`the gateway refused a stream: ${text}`));
            open = true;
        };
        const socket = connect({ host: '127.0.0.1', port, onread: { buffer, callback } }).on('error', reject);
        socket.write(`GET /events HTTP/1.1\r\nHost: localhost\r\nX-Rowbell-Scopes: ${scope}\r\n\r\n`);
    });
}
