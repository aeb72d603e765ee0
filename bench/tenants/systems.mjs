// What is compared: a table that is not published, a build of Rowbell, and graphile-worker behind a trigger.
import assert from 'node:assert/strict';
import { fileURLToPath } from 'node:url';
import { start, stop, until } from '../kafka/processes.mjs';
import { COLUMNS, COLUMN_LISTS, DEAD_EVERY, UNWANTED_TOTAL, columnsOf, conditionSql, ordersSql } from './application.mjs';
import { copyEndpoints } from './endpoints.mjs';
import { admin, connect, urlOf } from './server.mjs';
import { RECEIVER } from './traffic.mjs';

/** @typedef {import('./server.mjs').Session} Session */

// Each system has a database, which `prepare` fills. Each run gets a copy of it.
export class Unpublished {
    name = 'unpublished';
    template = 'template1';
    delivers = false;
    /** @type {import('../kafka/processes.mjs').Child[]} */
    processes = [];

    /** @param {number} endpoints */
    constructor(endpoints) {
        this.endpoints = endpoints;
    }

    get database() {
        return `${this.name.toLowerCase()}_${this.endpoints}`;
    }

    async prepare() {
        await admin.sql(`create database ${this.database} template ${this.template}`);
        const session = await connect(this.database);
        await session.sql(ordersSql(this.endpoints));
        await session.sql('vacuum analyze orders');
        await this.install(session);
        await session.end();
    }

    /** @type {(session: Session) => Promise<void>} */
    async install() {}

    /** @type {(database: string) => void} */
    start() {}

    async stop() {
        await Promise.all(this.processes.splice(0).map(stop));
    }

    /**
     * The successful attempts that are stored with their answers, and the jobs that are not done.
     * @type {(session: Session) => Promise<Record<string, number>>}
     */
    async stored() {
        return { delivered: 0, undone: 0 };
    }
}

export class Rowbell extends Unpublished {
    delivers = true;
    makingSeconds = 0;
    /** Of both processes. @type {string[]} */
    flags = [];

    /**
     * @param {number} endpoints
     * @param {{name: string, template: string, binaries: string}} build the template is a database that it has migrated
     */
    constructor(endpoints, { name, template, binaries }) {
        super(endpoints);
        this.name = name;
        this.template = template;
        this.binaries = binaries;
    }

    get deadEndpoints() {
        return Math.floor(this.endpoints / DEAD_EVERY);
    }

    /** @param {Session} session */
    async install(session) {
        const beganMs = performance.now();
        await session.sql(`
            update rowbell.installation set most_per_owner = greatest(most_per_owner, ${this.endpoints});
            alter table orders owner to app;
            set role app;
            select rowbell.publish_table('orders', '${JSON.stringify({ scope: 'tenant', include: COLUMNS })}')`);
        for (let tenant = 0; tenant < COLUMN_LISTS; tenant++) {
            const [{ condition }] = await session.sql(`select ${conditionSql(`${tenant}`)} as condition`);
            await addByPortal(session, tenant, { types: ['orders.*'], include: columnsOf(tenant), condition }, COLUMNS);
        }
        await session.sql('reset role');
        await copyEndpoints(session,
            { models: COLUMN_LISTS, endpoints: this.endpoints, receiver: RECEIVER, condition: conditionSql('tenant') });
        await session.sql('vacuum analyze rowbell.subscriptions, rowbell.routes, rowbell.subscription_state');
        this.makingSeconds = (performance.now() - beganMs) / 1000;
    }

    /** @param {string} database */
    start(database) {
        this.processes = Object.entries({ relay: [], dispatcher: ['--allow-egress', '127.0.0.1'] }).map(
            ([program, flags]) => start(`${this.database}-${program}`, `${this.binaries}/${program}/rowbell-${program}`,
                ['--database-url', urlOf(database), ...flags, ...this.flags]));
    }

    // Lets each dead endpoint fail, and puts its retry a day ahead, as after a long outage. The processes must run.
    async beginOutages() {
        const session = await connect(this.database);
        await session.sql(`
            insert into orders (id, tenant) select md5('dead' || tenant)::uuid, tenant
              from generate_series(${DEAD_EVERY - 1}, ${this.endpoints - 1}, ${DEAD_EVERY}) tenant`);
        await until(`the dead endpoints of ${this.database} have failed`, async () => {
            await session.sql(`update rowbell.jobs_waiting set run_at = now() + '1 day'
                                where state = 'waiting' and run_at < now() + '1 hour'`);
            const [{ waiting, poisoned }] = await session.sql(`
                select count(*) filter (where run_at > now() + '1 hour')::int as waiting,
                       count(*) filter (where state = 'poisoned')::int as poisoned from rowbell.jobs_waiting`);
            assert.equal(poisoned, 0, `jobs were poisoned in ${this.database}`);
            return waiting === this.deadEndpoints;
        });
        await session.end();
    }

    /** @param {Session} session */
    async stored(session) {
        const [counts] = await session.sql(`
            select (select count(*) from rowbell.attempts a where a.class = 'delivered' and exists (
                      select from rowbell.answers k where k.event_seq = a.event_seq))::int as delivered,
                   ((select count(*) from rowbell.jobs j join rowbell.subscriptions s on s.id = j.subscription_id
                      where s.kind = 'webhook')
                    + (select count(*) from rowbell.jobs_waiting) - ${this.deadEndpoints})::int as undone`);
        return counts;
    }
}

// The same installation with another pace. It shares the database of the original, which must be prepared.
export class Paced extends Rowbell {
    #database;

    /**
     * @param {Rowbell} original
     * @param {string} pace
     */
    constructor(original, pace) {
        super(original.endpoints, { ...original, name: `pace ${pace}` });
        this.flags = ['--pace', pace];
        this.makingSeconds = original.makingSeconds;
        this.#database = original.database;
    }

    get database() {
        return this.#database;
    }
}

// An installation with further published tables, which nobody writes.
export class ManyTables extends Rowbell {
    static TABLES = 150;

    get database() {
        return `${this.template}_tables`;
    }

    /** @param {Session} session */
    async install(session) {
        await super.install(session);
        for (let table = 2; table <= ManyTables.TABLES; table++) {
            await session.sql(`create table orders_${table} (like orders including all);
                               select rowbell.publish_table('orders_${table}', '{"scope": "tenant"}')`);
        }
    }
}

// The application records its orders, and templates give them the form that the receiver expects. With the name
// `bodies`, the types have the templates. Otherwise each endpoint has a copy.
export class Templated extends Rowbell {
    static TEMPLATES = {
        'order.insert': '{"id":"{{id}}","at":"{{timestamp}}","data":{"op":"create","new":"{{data.order}}"}}',
        'order.update':
            '{"id":"{{id}}","at":"{{timestamp}}","data":{"op":"update","old":"{{data.former}}","new":"{{data.order}}"}}',
    };

    /** @param {Session} session */
    async install(session) {
        const beganMs = performance.now(), onTypes = this.name === 'bodies';
        const unsent = Array.from({ length: COLUMN_LISTS }, (_, tenant) =>
            ['id', 'tenant', ...COLUMNS.filter((column) => !columnsOf(tenant).includes(column))]);
        await session.sql(`
            update rowbell.installation set most_per_owner = greatest(most_per_owner, ${this.endpoints});
            create function record_order() returns trigger language plpgsql as $$
            declare
              unsent constant text[] := array(
                select jsonb_array_elements_text('${JSON.stringify(unsent)}'::jsonb -> new.tenant::int % ${COLUMN_LISTS}));
            begin
              perform rowbell.record('order.' || lower(tg_op), subject => 'orders/' || new.id, scope => new.tenant,
                data => jsonb_build_object('order', to_jsonb(new) - unsent, 'former', to_jsonb(old) - unsent));
              return null;
            end $$;
            create trigger record_order after insert or update on orders
              for each row when (new.total < ${UNWANTED_TOTAL}) execute function record_order();
            set role app`);
        for (const [type, body] of Object.entries(Templated.TEMPLATES)) {
            await session.sql('select rowbell.declare_type($1, webhook => true)', [type]);
            if (onTypes) await session.sql('select rowbell.set_type_body($1, $2)', [type, body]);
        }
        await addByPortal(session, 0, { types: ['order.*'] }, [], onTypes ? {} : { bodies: Templated.TEMPLATES });
        await session.sql('reset role');
        await copyEndpoints(session, { models: 1, endpoints: this.endpoints, receiver: RECEIVER });
        await session.sql('vacuum analyze rowbell.subscriptions, rowbell.routes, rowbell.subscription_state');
        this.makingSeconds = (performance.now() - beganMs) / 1000;
    }

    // The answer to a recorded event is part of its attempt.
    /** @param {Session} session */
    async stored(session) {
        const [counts] = await session.sql(
            `select count(*)::int as delivered from rowbell.attempts where class = 'delivered'`);
        return { ...(await super.stored(session)), ...counts };
    }
}

/**
 * @param {Session} session
 * @param {number} tenant
 * @param {{types: string[], include?: string[], condition?: string}} endpoint
 * @param {string[]} columns that the link offers
 * @param {object} defaults of the link
 */
async function addByPortal(session, tenant, endpoint, columns, defaults = {}) {
    const [{ token }] = await session.sql(
        `select token from rowbell.portal_link('http://127.0.0.1', $1, $2, include => $3, options => $4)`,
        [tenant, endpoint.types, columns, JSON.stringify({ allow_http: true, defaults })]);
    const [{ status, answer, reason }] = await session.sql(
        `select * from rowbell.portal_request($1, 'add_endpoint', '{}', $2, null)`,
        [token, JSON.stringify({ url: RECEIVER + tenant, ...endpoint })]);
    assert.equal(status, 201, `the portal refused an endpoint: ${reason ?? answer}`);
}

export class Graphile extends Unpublished {
    name = 'graphile';
    delivers = true;

    /** @param {Session} session */
    async install(session) {
        const library = 'graphile-worker'; // in a variable, because the type checker runs without this package
        await (await import(library)).runMigrations({ connectionString: urlOf(this.database) });
        const lists = Array.from({ length: COLUMN_LISTS }, (_, tenant) => columnsOf(tenant));
        await session.sql(`
            create table endpoints (id int primary key, tenant text, url text, secret text,
                                    columns jsonb, condition jsonpath);
            create index on endpoints (tenant);
            insert into endpoints
              select i, i, '${RECEIVER}' || i, md5(i::text), '${JSON.stringify(lists)}'::jsonb -> i % ${COLUMN_LISTS},
                     ${conditionSql('i')}::jsonpath from generate_series(0, ${this.endpoints - 1}) i;
            analyze endpoints;
            create table attempts (endpoint int, started_at timestamptz, job bigint, status int, answer text,
                                   primary key (endpoint, started_at, job));

            create function add_jobs() returns trigger language plpgsql as $$
            declare
              before constant jsonb := to_jsonb(old);
              after  constant jsonb := to_jsonb(new);
            begin
              perform graphile_worker.add_job('webhook', json_build_object(
                        'endpoint', e.id, 'url', e.url, 'secret', e.secret, 'data', json_build_object(
                          'table', 'orders', 'key', new.id,
                          'op', case tg_op when 'INSERT' then 'create' else 'update' end,
                          'old', v.old_values, 'new', v.new_values, 'changed', v.changed)))
                 from endpoints e,
                      lateral (select json_object_agg(c, before -> c) filter (where before is not null) as old_values,
                                      json_object_agg(c, after -> c) as new_values,
                                      json_agg(c) filter (where before -> c <> after -> c) as changed
                                 from jsonb_array_elements_text(e.columns) c) v
                where e.tenant = new.tenant and jsonb_build_object('old', before, 'new', after) @@ e.condition;
              return null;
            end $$;
            create trigger add_jobs after insert or update on orders for each row execute function add_jobs()`);
    }

    /** @param {string} database */
    start(database) {
        const worker = fileURLToPath(new URL('graphile.mjs', import.meta.url));
        this.processes = [start('graphile', process.execPath, [worker, urlOf(database)])];
    }

    /** @param {Session} session */
    async stored(session) {
        const [counts] = await session.sql(`
            select (select count(*) from attempts where answer = 'ok')::int as delivered,
                   (select count(*) from graphile_worker.jobs)::int as undone`);
        return counts;
    }
}
