// --objects: an application that writes an order and its lines many times in a transaction, and a receiver for each of
// its tenants. Each transaction ends by copying the order into a ledger, and its events carry its id as their context.
import { randomInt, randomUUID } from 'node:crypto';
import { sleep } from './clock.mjs';
import { webhookAdd } from './load.mjs';
import { Receiver } from './receiver.mjs';
import { withSession } from './servers.mjs';
import { Tracked } from './tracked.mjs';

export const SHOP_TABLES = ['orders', 'lines'];
const TENANTS = ['a', 'b', 'c'];
const OPEN_ORDERS = 4; // the writers choose among so few that they meet, and reuse the keys of deleted orders
const TRANSACTIONS_PER_ORDER = 5;

const SCHEMA = `
  create table orders (id int primary key, tenant text not null, status text not null, total int not null);
  create table lines (id bigserial primary key, order_id int not null references orders on delete cascade, sku text);
  create index on lines (order_id);
  create table order_ledger (position bigserial, transaction uuid, order_id int, state jsonb);
  select rowbell.publish_table('orders', '{"scope": "tenant", "include": ["status", "total"], "net": true, "context": true}');
  select rowbell.publish_table('lines', '{"include": ["order_id", "sku"], "net": false, "context": true}')`;
const SOURCE = { from: 'orders', join: ['lines.sku'] };
const TYPES = {
    'order.changed': SOURCE,
    'order.paid': { ...SOURCE, condition: '$.new.status == "paid" && !($.old.status == "paid")' },
};

const NOTE_STATE = `
  insert into order_ledger (transaction, order_id, state)
  values ($1, $2, (select to_jsonb(o) || jsonb_build_object('skus', array(select sku from lines where order_id = o.id order by id))
                     from orders o where id = $2))`;

const pick = (choices) => choices[randomInt(choices.length)];

// Each takes an order's id and a number that no other write has, and returns a statement. Every write of an order sets
// its total to that number, so a total that was overwritten or rolled back is in no committed state.
const create = (id, number) =>
    `insert into orders values (${id}, '${pick(TENANTS)}', '${pick(['open', 'paid'])}', ${number}) on conflict do nothing`;
const setStatus = (id, number) => `update orders set total = ${number}, status = '${pick(['open', 'paid'])}' where id = ${id}`;
const move = (id, number) => `update orders set total = ${number}, tenant = '${pick(TENANTS)}' where id = ${id}`;
const remove = (id) => `delete from orders where id = ${id}`;
const addLine = (id, number) => `insert into lines (order_id, sku) select id, '${number}' from orders where id = ${id}`;
const editLine = (id, number) => `update lines set sku = '${number}' where id = (select max(id) from lines where order_id = ${id})`;
const LINE_WRITES = [addLine, addLine, editLine];
const WRITES = [...LINE_WRITES, ...LINE_WRITES, create, create, setStatus, setStatus, setStatus, move, move, remove];

export class Shop {
    #receivers = new Map(TENANTS.map((tenant) => [tenant, new Receiver()]));
    #transactions = 0;
    #writes = 0;
    tracked = new Tracked(TENANTS);

    // Makes the tables, the types and the subscriptions, as the application.
    async open(client) {
        await client.query(SCHEMA);
        await client.query('grant select on orders, lines to rowbell_dispatcher');
        for (const [type, source] of Object.entries(TYPES)) {
            await client.query(`select rowbell.declare_type($1, 'An order with its lines', webhook => true)`, [type]);
            await client.query('select rowbell.set_type_source($1, $2)', [type, source]);
        }
        for (const [scope, receiver] of this.#receivers) {
            receiver.trust(await webhookAdd(client, `tenant-${scope}`, await receiver.listen(),
                { types: ['orders.*', 'order.*'], scope, include: ['status', 'total'], context: true }));
        }
        await this.tracked.open(client);
    }

    // Runs `rate` transactions a second until `signal`.
    write(databaseUrl, rate, signal) {
        return withSession(databaseUrl, async (client) => {
            while (!signal.aborted) await Promise.all([this.#transact(client), sleep(1000 / rate, signal)]);
        });
    }

    async #transact(client) {
        const transaction = randomUUID();
        const id = Math.floor(this.#transactions++ / TRANSACTIONS_PER_ORDER) + randomInt(OPEN_ORDERS);
        const choices = pick([WRITES, WRITES, LINE_WRITES]);
        // The lock puts the ledger's entries of an order in the order of their commits.
        await client.query(`begin; set local rowbell.context = '{"transaction": "${transaction}"}'; select pg_advisory_xact_lock(${id})`);
        await client.query(create(id, ++this.#writes));
        for (let left = randomInt(1, 8); left > 0; left--) {
            const write = pick(choices)(id, ++this.#writes);
            await client.query(pick([write, write, `savepoint part; ${write}; release part`, `savepoint part; ${write}; rollback to part`]));
        }
        await client.query(NOTE_STATE, [transaction, id]);
        await client.query(randomInt(6) === 0 ? 'rollback' : 'commit');
    }

    // lost: the Set of event ids that a failover lost.
    failOver(lost) {
        for (const { channel } of this.#receivers.values()) channel.failOver(lost, []);
        this.tracked.failOver(lost);
    }

    // What each tenant has received, for accountOrders.
    get channels() {
        return new Map([...this.#receivers].map(([tenant, { channel }]) => [tenant, channel]));
    }
}
