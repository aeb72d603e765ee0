// A name server for --dns-servers. Every name is 127.0.0.1, for one second (RFC 1035, section 4.1).
import { createSocket } from 'node:dgram';

const HEADER_BYTES = 12;
const TYPE_A = 1;
const ANSWER = Buffer.from([0xc0, HEADER_BYTES, 0, TYPE_A, 0, 1, 0, 0, 0, 1, 0, 4, 127, 0, 0, 1]);

export class NameServer {
    #socket = createSocket('udp4', (query, peer) => this.#answer(query, peer));
    silent = false;
    ignored = new Set(); // the first label of each name that got no answer

    // Returns ADDRESS:PORT.
    async listen() {
        await new Promise((resolve) => this.#socket.bind(0, '127.0.0.1', resolve));
        return `127.0.0.1:${this.#socket.address().port}`;
    }

    #answer(query, peer) {
        if (this.silent) {
            const label = query.subarray(HEADER_BYTES + 1, HEADER_BYTES + 1 + query[HEADER_BYTES]);
            this.ignored.add(label.toString().toLowerCase());
            return;
        }
        const typeAt = query.indexOf(0, HEADER_BYTES) + 1;
        const answers = query.readUInt16BE(typeAt) === TYPE_A ? [ANSWER] : [];
        const header = Buffer.from([query[0], query[1], 0x81, 0x80, 0, 1, 0, answers.length, 0, 0, 0, 0]);
        this.#socket.send([header, query.subarray(HEADER_BYTES, typeAt + 4), ...answers], peer.port, peer.address);
    }
}
