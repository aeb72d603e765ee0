// The worker of bench/serializer.sh in Node. The member `key` has the time of the change, as consumers.mjs expects.
import pg from 'pg';
import { serializer, startWorker } from '../../client/worker.js';

const handler = serializer(
    async (db, id, tenant) => (await db.query('select id, changed_ns from orders where id = $1 and tenant = $2', [id, tenant])).rows[0],
    async (db, order) => ({
        key: order.changed_ns,
        lines: (await db.query('select sku from lines where order_id = $1 order by id', [order.id])).rows.map((line) => line.sku),
    }));
await startWorker(new pg.Pool({ connectionString: process.argv[2] }), 'serializer', { 'order.written': handler }, { concurrency: 10 }).done;
