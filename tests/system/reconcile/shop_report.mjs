// The accounting of --objects: the committed states of each order against what its tenants received. Pure, like report.mjs.
//
// A state is {tenant, status, total, skus}, or null if the order does not exist. An event's columns and lines must be those
// that its transaction committed. It may omit the lines only if the order has left its tenant since.
import { isDeepStrictEqual as equal } from 'node:util';

const FAULTS = ['lost', 'foreign', 'never_committed', 'repeated'];

const valuesOf = (state) => (state ? { status: state.status, total: state.total } : null);
const hasLinesOf = (state, object) => equal(object.lines?.map(({ sku }) => sku), state.skus);

// ledger: [{transaction, key, state}], in the order of the commits. channels: a Map from each tenant to its Channel.
// Returns how many events were received, a count for each of FAULTS, and a line for each fault.
export function accountOrders(ledger, channels) {
    const allowed = allowedEvents(ledger);
    const report = { details: [], ...Object.fromEntries(FAULTS.map((fault) => [fault, 0])) };
    const count = (fault, text) => {
        report[fault]++;
        report.details.push(`orders: ${fault}: ${text}`);
    };
    const received = [...channels].flatMap(([tenant, channel]) => {
        for (const text of channel.refused) count('foreign', text);
        return [...channel.deliveries.values()].map(({ body }) => ({ tenant, ...JSON.parse(body) }));
    });
    // Those without a context come last, and take the latest transaction that is left.
    received.sort((one, other) => Number(!one.data.context) - Number(!other.data.context));
    const arrived = new Set(), covered = new Set();
    for (const { tenant, type, data } of received) {
        const causes = (allowed.get(data.key) ?? []).filter((event) => event.type === type &&
            (data.context ? event.transaction === data.context.transaction && event.tenant === tenant : event.mayLackContext));
        const fitting = causes.filter((event) => event.fits(data, tenant));
        const open = (fitting.length > 0 || !data.context ? fitting : causes).filter((each) => !arrived.has(each));
        const event = open.findLast((each) => !each.restores) ?? open[0];
        const text = `${tenant} got ${type} ${JSON.stringify(data)}`;
        if (causes.length === 0) count('foreign', text);
        else if (fitting.length === 0) count('never_committed', `${text}${storyOf(data.key, ledger, received)}`);
        else if (!event) count('repeated', text);
        arrived.add(event);
        // One event stands for all changes of only lines whose state, or a later one, it has.
        for (const other of event?.mayLackContext ? allowed.get(data.key) : []) {
            if (other.mayLackContext && other.fits(data, tenant)) covered.add(other);
        }
    }
    for (const [key, events] of allowed) {
        for (const { type, transaction, tenant } of events.filter((event) => event.isDue && !arrived.has(event) && !covered.has(event))) {
            count('lost', `${type} of order ${key} in transaction ${transaction} for ${tenant}`);
        }
    }
    for (const [key, { state }] of new Map(ledger.map((entry) => [entry.key, entry]))) {
        const last = received.filter((each) => each.type === 'order.changed' && each.data.key === key && each.data.version)
            .toSorted((one, other) => (one.data.version < other.data.version ? -1 : 1)).at(-1);
        if (state && last && !(equal(valuesOf(last.data.object), valuesOf(state)) && hasLinesOf(state, last.data.object))) {
            count('lost', `the highest version of order ${key} lacks its last state${storyOf(key, ledger, received)}`);
        }
    }
    return { ...report, received: received.length };
}

// The commits and the events of one order. The database is gone when somebody reads the report.
const storyOf = (key, ledger, received) => [...ledger, ...received].filter((each) => (each.data ?? each).key === key)
    .map((each) => `\n    ${JSON.stringify(each)}`).join('');

// Adds the result of accountOrders to that of `account` in report.mjs.
export function withOrders(report, orders) {
    const sums = FAULTS.map((fault) => [fault, (report[fault] ?? 0) + orders[fault]]);
    return { ...report, ...Object.fromEntries(sums), orders, details: [...report.details, ...orders.details] };
}

// Returns a Map from each order's key to its events: [{type, transaction, tenant, isDue, mayLackContext, restores, fits(data, tenant)}].
function allowedEvents(ledger) {
    const histories = new Map(ledger.map(({ key }) => [key, []]));
    for (const entry of ledger) histories.get(entry.key).push(entry);
    return new Map([...histories].map(([key, history]) => {
        const states = history.map(({ state }) => state);
        return [key, history.flatMap(({ transaction }, i) =>
            eventsOfCommit(states[i - 1] ?? null, states.slice(i)).map((event) => ({ ...event, transaction })))];
    }));
}

// since: the state that a transaction committed, and all later ones. Each write of an order changes its total.
function eventsOfCommit(before, since) {
    const [after] = since;
    if (equal(before, after)) return [];
    if (before?.total === after?.total) return [eventOfLines(since)];
    if (before?.tenant === after?.tenant) return [...eventsOfOrder('update', before, after), ...restoring(since)];
    return [
        ...(before ? eventsOfOrder('delete', before, null) : []),
        ...(after ? [...eventsOfOrder('create', null, after), ...restoring(since)] : []),
    ];
}

function eventsOfOrder(op, before, after) {
    const own = after ?? before;
    const fitsRow = (data) => equal([valuesOf(data.old), valuesOf(data.new)], [valuesOf(before), valuesOf(after)]);
    const fitsObject = ({ op: given, object }) => given === op && equal(valuesOf(object), valuesOf(own)) &&
        Boolean(object.lines) && hasLinesOf(own, object);
    const checks = { [`orders.${op}`]: fitsRow, 'order.changed': fitsObject };
    if (after?.status === 'paid' && before?.status !== 'paid') checks['order.paid'] = fitsObject;
    return Object.entries(checks).map(([type, fits]) => ({ type, tenant: own.tenant, isDue: true, fits }));
}

// A later change of only lines can overtake the order's own event. That is then followed by a state since that change.
function restoring(since) {
    const first = since.findIndex((state, i) => state && i > 0 && state.total === since[i - 1]?.total && !equal(state, since[i - 1]));
    if (first < 0) return [];
    const { tenant } = since[0], later = eventOfLines(since.slice(first));
    const fits = (data, receiver) => Boolean(data.context) === (receiver === tenant) && later.fits(data, receiver);
    return [{ ...later, tenant, isDue: false, restores: true, fits }];
}

// If only lines have changed, the whole order is read later. It goes to its tenant of that time, or to nobody if it is gone.
// Only the writer's tenant may get the context, so Rowbell leaves it out if the order may have moved.
function eventOfLines(since) {
    const states = since.filter(Boolean);
    return {
        type: 'order.changed',
        tenant: states[0].tenant,
        mayLackContext: true,
        isDue: states.length === since.length,
        fits: ({ op, object }, tenant) => op === 'update' && states.some((state) =>
            state.tenant === tenant && equal(valuesOf(object), valuesOf(state)) && hasLinesOf(state, object)),
    };
}
