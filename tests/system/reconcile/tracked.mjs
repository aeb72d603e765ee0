// --objects: two tracked types on the tables of shop.mjs, with a receiver for each type and tenant (G11).
//
// A failover loses events together with their copies, so the events that survive must fit together without a repair. A real
// receiver cannot tell which were lost. It keeps them, and must be right after the backfill that the manual prescribes.
import { isDeepStrictEqual as equal } from 'node:util';
import { auditCopy, auditSteps, BACKFILL_DONE } from '../../schema/tracking/audit.mjs';
import { webhookAdd } from './load.mjs';
import { Receiver } from './receiver.mjs';

/** @typedef {{query: (sql: string, values?: unknown[]) => Promise<{rows: any[]}>}} Client */
/** @typedef {{tenant: string, status: string, total: number, skus: string[]}} State */

// `present` selects a type's objects. `objectsIn` returns those that a committed state of an order has.
const TYPES = [{
    type: 'kept.order',
    source: { from: 'orders', track: { where: 'new.total % 7 <> 0' }, columns: ['status'], join: ['lines.sku'] },
    present: `select tenant, id::text as key, jsonb_build_object('status', status, 'lines', array(
                select jsonb_build_object('sku', sku) from lines where order_id = o.id order by id)) as object
                from orders o where total % 7 <> 0`,
    objectsIn: (/** @type {State} */ { status, total, skus }) => (total % 7 ? [{ status, lines: skus.map((sku) => ({ sku })) }] : []),
}, {
    type: 'kept.line',
    source: { from: 'lines', track: { settle: '300ms' }, scope: 'orders.tenant', columns: ['sku'], join: ['orders.id', 'orders.total'] },
    present: `select tenant, l.id::text as key,
                     jsonb_build_object('sku', sku, 'orders', jsonb_build_object('id', o.id, 'total', total)) as object
                from lines l join orders o on o.id = l.order_id`,
    objectsIn: (/** @type {State & {id: number}} */ { id, total, skus }) => skus.map((sku) => ({ sku, orders: { id, total } })),
}];

export class Tracked {
    #hooks;
    /** @type {Set<string>} */
    #lost = new Set();

    /** @param {string[]} tenants */
    constructor(tenants) {
        this.#hooks = TYPES.flatMap((kind) => tenants.map((tenant) =>
            ({ ...kind, tenant, name: `${kind.source.from}-of-${tenant}`, receiver: new Receiver() })));
    }

    /** The tables are still empty, so the types begin at once. @param {Client} client the application */
    async open(client) {
        for (const { type, source } of TYPES) {
            await client.query('select rowbell.declare_type($1, webhook => true)', [type]);
            await client.query('select rowbell.set_type_source($1, $2)', [type, source]);
        }
        for (const { name, type, tenant, receiver } of this.#hooks) {
            receiver.trust(await webhookAdd(client, name, await receiver.listen(), /** @type {any} */ ({ types: [type], scope: tenant })));
        }
    }

    /** @param {Set<string>} lost the ids of the events that a failover lost */
    failOver(lost) {
        for (const id of lost) this.#lost.add(id);
    }

    /** @param {Client} client the application */
    async backfill(client) {
        for (const { name } of this.#hooks) await client.query('select rowbell.backfill($1)', [name]);
    }

    /**
     * Returns how many events were received, how many of them a failover lost, and the faults.
     * @param {Client} client
     * @param {{key: string, state: State & {id: number} | null}[]} ledger
     */
    async audit(client, ledger) {
        /** @type {Map<string, (State & {id: number})[]>} */
        const states = new Map(ledger.map(({ key }) => [key, []]));
        for (const { key, state } of ledger) if (state) states.get(key)?.push(state);
        const faults = [];
        let received = 0, undone = 0;
        for (const { name, tenant, present, objectsIn, receiver: { channel } } of this.#hooks) {
            const { rows } = await client.query(`select * from (${present}) p where tenant = $1`, [tenant]);
            const objects = new Map(rows.map(({ key, object }) => [key, object]));
            const all = [...channel.deliveries.values()].map(({ body }) => JSON.parse(body));
            const survived = all.filter(({ id }) => !this.#lost.has(id));
            const differences = survived.filter(({ type, data }) => type !== BACKFILL_DONE && data.op !== 'read');
            /** @type {(key: string, object: any) => boolean} */
            const wasTrue = (key, object) => (states.get(String(object.orders?.id ?? key)) ?? [])
                .some((state) => state.tenant === tenant && objectsIn(state).some((known) => equal(known, object)));
            faults.push(...[
                ...channel.refused.map((/** @type {string} */ text) => ({ kind: 'foreign', text })),
                ...auditSteps(survived, wasTrue),
                ...auditCopy(differences, objects),
                ...all.length > differences.length ? auditCopy(all, objects) : [],
            ].map(({ kind, text }) => ({ kind, text: `${name}: ${kind}: ${text}` })));
            received += all.length;
            undone += all.length - survived.length;
        }
        return { received, undone, faults };
    }
}
