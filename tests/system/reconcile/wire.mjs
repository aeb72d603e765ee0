// A TCP proxy between our processes and a server, with the faults of a network.
import { connect, createServer } from 'node:net';

export class Wire {
    #links = new Set();
    #state = 'open';
    #delayed = []; // what happened while the wire was silent
    stopped = 0;   // writes and closes that were delayed or dropped

    // Returns the port on 127.0.0.1 that leads to `port`.
    async lay(port) {
        this.server = createServer({ noDelay: true }, (near) => {
            if (this.#state === 'refused') near.destroy();
            else this.#link(near, connect({ port, host: '127.0.0.1', noDelay: true }));
        });
        await new Promise((resolve) => this.server.listen(0, '127.0.0.1', resolve));
        return this.server.address().port;
    }

    // `refused`: connections end, and new ones too. `silent`: nothing passes until the wire is `open` again. Then everything
    // arrives late, as TCP would deliver it, including the statements of a client that has given up.
    set(state) {
        this.#state = state;
        if (state === 'refused') this.cut();
        if (state !== 'silent') for (const action of this.#delayed.splice(0)) action();
    }

    // The current connections never pass anything again, not even a close. New ones work. Returns the links, for cut().
    blackHole() {
        for (const link of this.#links) link.dead = true;
        return [...this.#links];
    }

    cut(links = this.#links) {
        for (const link of links) for (const socket of link.sockets) socket.destroy();
    }

    #link(near, far) {
        const link = { sockets: [near, far], dead: false };
        this.#links.add(link);
        for (const [from, to] of [[near, far], [far, near]]) {
            from.on('error', () => {});
            from.on('data', (bytes) => this.#pass(link, () => to.write(bytes)));
            from.on('close', () => {
                if (to.destroyed) this.#links.delete(link);
                else this.#pass(link, () => to.destroySoon());
            });
        }
    }

    #pass(link, action) {
        if (!link.dead && this.#state !== 'silent') {
            action();
            return;
        }
        this.stopped++;
        if (!link.dead) this.#delayed.push(action);
    }
}
