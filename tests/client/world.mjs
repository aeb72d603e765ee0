// A browser in which nothing happens by itself: a clock, and tabs with EventSource, Web Locks and BroadcastChannel. It
// is strict: what a page must not do, or what this world does not know, is an error.
import assert from 'node:assert/strict';

const turn = () => new Promise((resolve) => setImmediate(resolve)); // every microtask has run by then

export class World {
    now = 1_800_000_000_000;
    timers = new Map();
    nextTimer = 1;
    sources = []; // every EventSource ever made
    channels = new Set();
    locks = new Map(); // name -> { holder, queue }
    sharedLocks = new Set(); // { tab, name }; the library never asks for one name in both modes
    accept = () => true; // may this connection be opened? else it is refused
    // What a gateway sends first. A resumed stream keeps its position here, because the test plays the replay.
    admit = (source) => {
        if (source.query.last_event_id) source.send('ping');
        else if (this.position) source.send('ping', {}, this.position);
    };
    lockDelayMs = () => 0; // how long a query or a shared lock takes
    status; // the answer to HEAD requests; undefined: the server is unreachable

    // Runs what is due, in order, up to now + ms. A frozen tab's timers wait.
    async pass(ms) {
        const end = this.now + ms;
        await turn();
        for (;;) {
            const due = [...this.timers.values()].filter((timer) => timer.at <= end && !timer.tab.frozen);
            if (due.length === 0) break;
            const next = due.reduce((a, b) => (b.at < a.at ? b : a));
            this.timers.delete(next.number);
            this.now = Math.max(this.now, next.at);
            next.run();
            await turn();
        }
        this.now = end;
        await turn();
    }

    tab(options) {
        return new Tab(this, options);
    }

    get open() {
        return this.sources.filter((source) => source.readyState === 1);
    }

    later(tab, run, ms = 0) {
        const number = this.nextTimer++;
        this.timers.set(number, { number, at: this.now + ms, tab, run });
        return number;
    }
}

const eventTarget = (tab, types) => ({
    addEventListener(type, run) {
        assert.ok(types.includes(type), type);
        tab.listeners.add({ type, run });
    },
    removeEventListener(type, run) {
        assert.ok(tab.listeners.delete([...tab.listeners].find((listener) => listener.type === type && listener.run === run)));
    },
});

class Tab {
    frozen = false;
    random = 0.5;
    closers = [];
    listeners = new Set();

    constructor(world, { sharing = true, visibilityState = 'visible' } = {}) {
        this.world = world;
        const tab = this;
        this.host = {
            location: { href: 'https://app.example/page', origin: 'https://app.example' },
            setTimeout: (run, ms) => world.later(tab, run, ms),
            clearTimeout: (number) => world.timers.delete(number),
            Date: { now: () => world.now },
            Math: { random: () => tab.random, min: Math.min, max: Math.max },
            ...eventTarget(tab, ['pagehide', 'pageshow']),
            document: { hidden: visibilityState !== 'visible', ...eventTarget(tab, ['freeze', 'resume', 'visibilitychange']) },
            EventSource: class extends Source {
                constructor(url, init) {
                    super(tab, url, init);
                }
            },
            async fetch() {
                if (!world.status) throw new TypeError('Failed to fetch');
                return { status: world.status };
            },
            navigator: {},
        };
        if (sharing) {
            this.host.navigator.locks = {
                request: (name, options, callback) => lockRequest(tab, name, options, callback),
                query: () => lockQuery(tab),
            };
            this.host.BroadcastChannel = class extends Channel {
                constructor(name) {
                    super(tab, name);
                }
            };
        }
    }

    get sources() {
        return this.world.sources.filter((source) => source.tab === this);
    }

    // The newest connection.
    get source() {
        return this.sources.at(-1);
    }

    fire(...types) {
        for (const type of types) {
            for (const listener of [...this.listeners]) if (listener.type === type) listener.run({ type });
        }
    }

    // Without events, the tab's process has stopped. With them, the browser has announced it, and microtasks still run.
    freeze(...events) {
        this.fire(...events);
        this.frozen = true;
    }

    thaw(...events) {
        this.frozen = false;
        this.fire(...events.length ? events : ['resume']);
    }

    // The tab is gone: its connection, its locks, its channels.
    crash() {
        this.frozen = true;
        for (const source of this.sources) source.readyState = 2;
        for (const channel of this.world.channels) if (channel.tab === this) this.world.channels.delete(channel);
        for (const lock of this.world.sharedLocks) if (lock.tab === this) this.world.sharedLocks.delete(lock);
        for (const lock of this.world.locks.values()) {
            lock.queue = lock.queue.filter((request) => request.tab !== this);
            if (lock.holder?.tab === this) lockRelease(this.world, lock);
        }
    }
}

class Source {
    readyState = 0;
    lastId = '';
    onerror = null;
    listeners = new Map();

    constructor(tab, url, init) {
        assert.ok(!tab.frozen, 'a frozen tab runs no script');
        this.tab = tab;
        this.url = new URL(url); // must be absolute and well-formed
        this.init = init;
        this.at = tab.world.now;
        tab.world.sources.push(this);
        tab.world.later(tab, () => {
            if (this.readyState !== 0) return;
            if (tab.world.accept(this)) this.opened();
            else this.fail(2);
        });
    }

    addEventListener(type, run) {
        assert.ok(['ping', 'change', 'reset'].includes(type), type);
        assert.ok(!this.listeners.has(type));
        this.listeners.set(type, run);
    }

    close() {
        this.readyState = 2;
    }

    // ---- what a test makes happen ----

    opened() {
        this.readyState = 1;
        this.tab.world.admit(this);
    }

    get query() {
        return Object.fromEntries(this.url.searchParams);
    }

    send(type, data = {}, id = '') {
        assert.equal(this.readyState, 1, 'sent on a connection that is not open');
        assert.ok(!this.tab.frozen);
        this.lastId = id || this.lastId;
        this.listeners.get(type)?.({ type, data: JSON.stringify(data), lastEventId: this.lastId });
    }

    change(id, key = 'p1', table = 'posts', op = 'update') {
        this.send('change', { table, key, op }, id);
    }

    // 0: the connection has ended, or could not be made; 2: the answer was no stream.
    fail(readyState) {
        this.readyState = readyState;
        this.onerror({});
    }
}

class Channel {
    onmessage = null;

    constructor(tab, name) {
        this.tab = tab;
        this.name = name;
        tab.world.channels.add(this);
    }

    postMessage(message) {
        assert.ok(this.tab.world.channels.has(this), 'posted on a closed channel');
        assert.ok(!this.tab.frozen);
        const data = structuredClone(message);
        for (const other of this.tab.world.channels) {
            if (other === this || other.name !== this.name) continue;
            if (other.tab.deaf) continue;
            this.tab.world.later(other.tab, () => this.tab.world.channels.has(other) && other.onmessage?.({ data }));
        }
    }

    close() {
        this.tab.world.channels.delete(this);
    }
}

// The answer is already old when it arrives.
function lockQuery(tab) {
    const { world } = tab;
    if (tab.lockError) return Promise.reject(tab.lockError);
    const exclusive = [...world.locks].filter(([, lock]) => lock.holder).map(([name]) => name);
    const held = [...exclusive, ...[...world.sharedLocks].map((lock) => lock.name)].map((name) => ({ name }));
    return new Promise((resolve) => world.later(tab, () => resolve({ held }), world.lockDelayMs()));
}

async function sharedLockRequest(tab, name, callback) {
    const lock = { tab, name };
    await new Promise((resolve) => tab.world.later(tab, resolve, tab.world.lockDelayMs()));
    tab.world.sharedLocks.add(lock);
    await callback({});
    tab.world.sharedLocks.delete(lock);
}

function lockRequest(tab, name, options, callback) {
    const { world } = tab;
    if (tab.lockError) return Promise.reject(tab.lockError);
    if (options.mode === 'shared') return sharedLockRequest(tab, name, callback);
    assert.ok(!(options.steal && options.signal), 'NotSupportedError: steal and signal');
    const lock = world.locks.get(name) ?? { holder: null, queue: [] };
    world.locks.set(name, lock);
    return new Promise((resolve, reject) => {
        const request = { tab, callback, resolve, reject };
        if (options.steal) {
            const robbed = lock.holder;
            if (robbed) world.later(robbed.tab, () => robbed.reject(new DOMException('stolen', 'AbortError')));
            lock.holder = null;
            lock.queue.unshift(request);
        } else {
            lock.queue.push(request);
            options.signal.addEventListener('abort', () => {
                if (!lock.queue.includes(request)) return;
                lock.queue.splice(lock.queue.indexOf(request), 1);
                reject(options.signal.reason);
            });
        }
        lockGrant(world, lock);
    });
}

function lockGrant(world, lock) {
    if (lock.holder || lock.queue.length === 0) return;
    const holder = (lock.holder = lock.queue.shift());
    world.later(holder.tab, async () => {
        if (lock.holder !== holder) return;
        try {
            holder.resolve(await holder.callback({}));
        } catch (error) {
            holder.reject(error);
        }
        if (lock.holder === holder) lockRelease(world, lock);
    });
}

function lockRelease(world, lock) {
    lock.holder = null;
    lockGrant(world, lock);
}
