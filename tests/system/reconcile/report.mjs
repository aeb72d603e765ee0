// The accounting: what was committed against what each channel received. Pure, so that it can be tested by itself.
//
// A change is the text of a row change's address (changeOf). How often it was committed is compared with how many
// different deliveries named it: two commits of one row are two deliveries, and a delivery received twice is a duplicate,
// not a second one. Domain events are compared by id.
//
// A reset is justified only if a failover lost the position that the subscriber had, and the reset gives that reason. It then
// stands in for the entries that it skips. Every other reset is false, and what it skips is lost.

const FAILOVER_REASONS = ['stream_rewound', 'id_ahead'];
const STALLED_MS = 2000;

export const changeOf = (table, key, op) => JSON.stringify([table, key ?? '', op]);

// A channel is the webhook receiver, a broker or one subscriber of the stream.
export class Channel {
    constructor(name, takesDomainEvents) {
        this.name = name;
        this.takesDomainEvents = takesDomainEvents;
        this.deliveries = new Map(); // id (webhook-id, position) -> {change or domain, body, at}
        this.folded = new Map();     // change -> how many deliveries are only counted any more
        this.covered = new Map();    // change -> how many entries a justified reset skipped
        this.duplicates = new Map(); // table -> how many deliveries came again
        this.resets = [];            // {reason, from, to (positions), justified}
        this.refused = [];           // what no honest delivery looks like: a bad signature, a body that changed
    }

    // `change` from changeOf, or null: the domain event whose id this is. `body` must be the same each time.
    receive(id, change, body, at) {
        const known = this.deliveries.get(id);
        if (!known) {
            this.deliveries.set(id, { change, body, at });
        } else {
            increment(this.duplicates, tableOf(change));
            if (known.body !== body) this.refused.push(`${id} came again with another body`);
        }
    }

    // Keeps only a count of the row changes that arrived before `time`, to bound memory. If one comes again, it is foreign.
    fold(time) {
        for (const [id, { change, at }] of this.deliveries) {
            if (at >= time) break;
            if (change === null) continue;
            increment(this.folded, change);
            this.deliveries.delete(id);
        }
    }

    // lost: the Set of event ids and positions that a failover lost. entries: [{id, change}], the new server's log from before
    // the loss on. Forgets the deliveries of lost commits, and returns their number.
    failOver(lost, entries) {
        const reset = this.resets.find(({ from, reason }) => lost.has(from) && FAILOVER_REASONS.includes(reason));
        if (reset) {
            reset.justified = true;
            const skipped = entries.filter(({ id }) => Number(id) > Number(reset.from) && Number(id) <= Number(reset.to));
            for (const { change } of skipped) increment(this.covered, change);
        }
        return [...lost].filter((id) => this.deliveries.delete(id)).length;
    }
}

const increment = (counts, key) => counts.set(key, (counts.get(key) ?? 0) + 1);

// committed: {changes: Map change -> how often, domain: Set of ids}. Returns what is printed, and {lost, foreign, ...}.
export function account(committed, webhook, subscribers, brokers = []) {
    const channels = [webhook, ...subscribers, ...brokers].map((channel) => accountChannel(committed, channel));
    const streams = channels.slice(1, 1 + subscribers.length);
    const changes = sum(committed.changes.values());
    let everywhere = 0; // row changes that reached every subscriber
    for (const change of committed.changes.keys()) {
        everywhere += streams.length ? Math.min(...streams.map((stream) => stream.delivered.get(change) ?? 0)) : 0;
    }
    const total = (name) => sum(channels.map((channel) => channel[name]));
    return {
        channels,
        tables: tableRows(committed, channels),
        changes,
        domain: committed.domain.size,
        committed: changes + committed.domain.size,
        webhook_delivered: sum(channels[0].delivered.values()) + channels[0].domain,
        sse_delivered: everywhere,
        duplicates: total('duplicates'),
        resets: total('resets'),
        lost: total('lost'),
        foreign: total('foreign'),
        false_resets: total('false_resets'),
        details: channels.flatMap((channel) => channel.details),
    };
}

export function accountChannel(committed, channel) {
    const received = new Map(channel.folded);
    const details = [];
    let domain = 0;
    let foreign = channel.refused.length;
    let lost = 0;
    const say = (text) => details.push(`${channel.name}: ${text}`);

    const falseResets = channel.resets.filter((reset) => !reset.justified);
    for (const { reason, from, to } of falseResets) say(`false reset: ${reason}, from ${from} to ${to}`);
    for (const text of channel.refused) say(`foreign: ${text}`);
    for (const [id, { change }] of channel.deliveries) {
        if (change !== null) {
            increment(received, change);
        } else if (channel.takesDomainEvents && committed.domain.has(id)) {
            domain++;
        } else {
            foreign++;
            say(`foreign: domain event ${id} was never committed`);
        }
    }
    const delivered = new Map();
    for (const [change, count] of committed.changes) {
        const came = received.get(change) ?? 0;
        delivered.set(change, Math.min(came, count));
        const missing = count - came - (channel.covered.get(change) ?? 0);
        if (missing > 0) say(`lost: ${change} was committed ${count} times, ${came} came`);
        lost += Math.max(0, missing);
    }
    for (const [change, came] of received) {
        const count = committed.changes.get(change) ?? 0;
        if (came > count) say(`foreign: ${change} was committed ${count} times, ${came} came`);
        foreign += Math.max(0, came - count);
    }
    if (channel.takesDomainEvents) {
        for (const id of committed.domain) {
            if (!channel.deliveries.has(id)) say(`lost: domain event ${id}`);
        }
        lost += committed.domain.size - domain;
    }
    return {
        name: channel.name, takesDomainEvents: channel.takesDomainEvents, delivered, domain, lost, foreign,
        duplicates: sum(channel.duplicates.values()), resets: channel.resets.length, details,
        false_resets: falseResets.length, duplicatesByTable: channel.duplicates,
    };
}

const DOMAIN = 'rowbell.record()';
const tableOf = (change) => (change === null ? DOMAIN : JSON.parse(change)[0]);

// One row for each table: how often committed, and what each channel delivered of that.
function tableRows(committed, channels) {
    const rows = new Map();
    const row = (table) => {
        if (!rows.has(table)) rows.set(table, { table, committed: 0, delivered: channels.map(() => 0), duplicates: 0 });
        return rows.get(table);
    };
    for (const [change, count] of committed.changes) {
        const of = row(tableOf(change));
        of.committed += count;
        channels.forEach((channel, i) => (of.delivered[i] += channel.delivered.get(change)));
    }
    const of = row(DOMAIN);
    of.committed = committed.domain.size;
    of.delivered = channels.map((channel) => (channel.takesDomainEvents ? channel.domain : null));
    for (const each of rows.values()) each.duplicates = sum(channels.map((c) => c.duplicatesByTable.get(each.table) ?? 0));
    return [...rows.values()];
}

const sum = (numbers) => [...numbers].reduce((total, number) => total + number, 0);

// ---- text ----------------------------------------------------------------------------------------------------------

// Only a run with --objects counts never_committed and repeated.
const FAULTS = ['lost', 'foreign', 'false_resets', 'never_committed', 'repeated', 'waiting'];

export function lastLine(report) {
    return ['committed', 'webhook_delivered', 'sse_delivered', 'duplicates', 'resets', ...FAULTS]
        .filter((name) => name in report).map((name) => `${name} ${report[name]}`).join(' ');
}

export const exitCode = (report) => (FAULTS.some((name) => report[name]) ? 1 : 0);

// Work that is still in the queue may deliver what is missing, so that counts as waiting, and not as lost.
export const withWaiting = (report, open) => (open > 0 && report.lost > 0 ? { ...report, lost: 0, waiting: report.lost } : report);

export function table(report) {
    const cell = (value) => (value === null ? '-' : String(value));
    const lines = [['', 'committed', ...report.channels.map((channel) => channel.name), 'duplicates']];
    for (const row of report.tables) {
        lines.push([row.table, row.committed, ...row.delivered, row.duplicates].map(cell));
    }
    for (const name of ['duplicates', 'resets', 'lost', 'foreign']) {
        lines.push([name, '', ...report.channels.map((channel) => channel[name]), ''].map(cell));
    }
    const widths = lines[0].map((_, i) => Math.max(...lines.map((line) => line[i].length)));
    return lines.map((line) => line
        .map((text, i) => (i === 0 ? text.padEnd(widths[i]) : text.padStart(widths[i]))).join('  ').trimEnd()).join('\n');
}

// How long a fault that began at `began` held deliveries up (ms). waits: [{since, at}], when each was due and when it
// came. The delay ends with the last delivery that was stalled. If none was, it is the longest wait after `began`.
export function delayMs(waits, began) {
    return waits.reduce((longest, { since, at }) => {
        const waited = at - Math.max(since, began);
        return Math.max(longest, waited > STALLED_MS ? at - began : waited);
    }, 0);
}

// Nearest rank; null when there are none.
export function percentile(values, percent) {
    if (values.length === 0) return null;
    const sorted = [...values].sort((a, b) => a - b);
    return sorted[Math.max(0, Math.ceil((percent / 100) * sorted.length) - 1)];
}
