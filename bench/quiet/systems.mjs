// What is compared: builds of Rowbell, and a trigger with each peer. All use a login that only owns its database.
import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { given, start, stop, until } from '../kafka/processes.mjs';
import { installRowbell } from './install.mjs';
import { KINDS, TENANTS } from './shop.mjs';
import { JOBS_PORT, RECEIVER, STREAMS_PORT } from './traffic.mjs';

/**
 * @typedef {object} System
 * @property {string} name
 * @property {(session: import('../tenants/server.mjs').Session, url: string, kind: string) => Promise<void>} install
 * @property {(url: string, kind: string) => import('../kafka/processes.mjs').Child[]} start
 * @property {string} [whenFull] SQL that runs once its queue has filled
 * @property {import('./traffic.mjs').Protocol} [protocol] of its streams, if it is not the gateway's
 */

/** @type {(name: string, ...words: string[]) => import('../kafka/processes.mjs').Child} */
const startScript = (name, ...words) => start(name, process.execPath, [fileURLToPath(new URL(`${name}.mjs`, import.meta.url)), ...words]);

/** A build runs with the worker of the checkout that it was made from. @param {string} binaries */
function workerOf(binaries) {
    const note = `${binaries}/.rowbell-root`, file = existsSync(note) && `${readFileSync(note, 'utf8').trim()}/client/worker.js`;
    return file && existsSync(file) ? file : '../../client/worker.js';
}

/** @type {(name: string, binaries: string) => System} */
export const rowbell = (name, binaries) => ({
    name,
    install: (session, url, kind) => installRowbell(session, url, KINDS[kind], binaries, RECEIVER),
    start(url, kind) {
        /** @type {(program: string, ...flags: string[]) => import('../kafka/processes.mjs').Child} */
        const run = (program, ...flags) =>
            start(`${name}-${program}`, `${binaries}/${program}/rowbell-${program}`, ['--database-url', url, ...flags]);
        const processes = [run('relay'), run('dispatcher', '--allow-egress', '127.0.0.1')];
        if (kind === 'job') processes.push(startScript('worker', workerOf(binaries), url, `${JOBS_PORT}`));
        if (kind === 'stream') {
            processes.push(run('gateway', '--listen', `127.0.0.1:${STREAMS_PORT}`, '--auth', 'header', '--trusted-peer', '127.0.0.0/8'));
        }
        return processes;
    },
});

/** The worker reads an object, whereas the job of a row has its values. @type {Record<string, string>} */
const ADD_JOB = {
    object: `graphile_worker.add_job('object', json_build_object('id', new.id))`,
    row: `graphile_worker.add_job('row', json_build_object('url', url, 'secret', secret, 'data', json_build_object(
            'key', new.id, 'new', json_build_object('status', new.status, 'total', new.total))))
          from endpoints where tenant = new.tenant`,
    job: `graphile_worker.add_job('job', json_build_object('key', new.id, 'tenant', new.tenant))`,
};

/** @param {string} statements */
const whenPaid = (statements) => `
    create function paid() returns trigger language plpgsql as $$
    begin
      if old.status is distinct from 'paid' then
        ${statements};
      end if;
      return null;
    end $$;
    create trigger paid after insert or update on orders for each row when (new.status = 'paid') execute function paid()`;

/** @type {System} */
const graphile = {
    name: 'graphile',
    async install(session, url, kind) {
        const library = 'graphile-worker'; // in a variable, because the type checker runs without this package
        await (await import(library)).runMigrations({ connectionString: url });
        await session.sql(`
            create table endpoints as
              select i::text as tenant, '${RECEIVER}' || i as url, encode(sha256(i::text::bytea), 'base64') as secret
                from generate_series(0, ${TENANTS - 1}) i;
            create index on endpoints (tenant);
            ${whenPaid(`perform ${ADD_JOB[kind]}`)}`);
    },
    start: (url, kind) => [kind === 'job' ? startScript('worker', 'graphile', url, `${JOBS_PORT}`) : startScript('graphile', url)],
    whenFull: 'analyze graphile_worker._private_jobs', // without these statistics, it is less than half as fast
};

/** @type {System} */
const river = {
    name: 'river',
    async install(session, url) {
        execFileSync(given('RIVER'), ['migrate', url]);
        // River keeps completed jobs for a day. Without them, its sessions would keep plans for an empty table.
        await session.sql(`
            insert into river_job (kind, args, state, finalized_at)
              select 'order', jsonb_build_object('key', id, 'tenant', tenant), 'completed', now() from orders;
            ${whenPaid(`insert into river_job (kind, args) values ('order', jsonb_build_object('key', new.id, 'tenant', new.tenant));
                        notify "public.river_insert", '{"queue": "default"}'`)}`);
    },
    start: (url) => [start('river', given('RIVER'), ['report', url, '--port', `${JOBS_PORT}`])],
    whenFull: 'analyze river_job',
};

/** What a stream says of this row of orders. @param {string} row */
const changeOf = (row) => `'table', 'orders', 'key', ${row}.id::text, 'op', 'create'`;

/** @type {System} */
const notify = {
    name: 'notify',
    async install(session) {
        await session.sql(whenPaid(`perform pg_notify('changes', json_build_object('tenant', new.tenant, ${changeOf('new')})::text)`));
    },
    start: (url) => [startScript('notify', url, `${STREAMS_PORT}`)],
};

/** README.md explains the settings. @type {(name: string, shards: number) => System} */
const centrifugo = (name, shards) => ({
    name,
    async install(session, url, kind) {
        const [server] = this.start(url, kind);
        await until('Centrifugo has made its schema', () => fetch(`http://127.0.0.1:${STREAMS_PORT}/`).catch(() => false));
        await stop(server);
        /** @param {string} row */
        const publish = (row) => `cf_stream_publish(${row}.tenant, jsonb_build_object(${changeOf(row)}),
                                                    p_history_ttl => '1 day', p_history_size => 1000, p_num_shards => ${shards})`;
        // Without a history, the writers would keep plans for empty tables.
        await session.sql(`select count(*) from orders, ${publish('orders')}; ${whenPaid(`perform ${publish('new')}`)}`);
    },
    start(url) {
        const file = `${given('DIRECTORY')}/${name}.json`;
        writeFileSync(file, JSON.stringify({
            http_server: { address: '127.0.0.1', port: STREAMS_PORT },
            usage_stats: { disabled: true },
            log: { level: 'warn' },
            broker: { enabled: true, type: 'postgres', postgres: { dsn: url, use_notify: true, num_shards: shards } },
            uni_sse: { enabled: true },
            client: { allow_anonymous_connect_without_token: true },
            channel: {
                without_namespace: {
                    allow_subscribe_for_client: true, allow_subscribe_for_anonymous: true,
                    history_ttl: '24h', history_size: 1000, force_recovery: true,
                },
            },
        }));
        return [start(name, given('CENTRIFUGO'), ['--config', file])];
    },
    protocol: {
        request: (tenant) => ({ path: `/connection/uni_sse?cf_connect=${encodeURIComponent(JSON.stringify({ subs: { [tenant]: {} } }))}` }),
        isPosition: (line) => line.includes('"recoverable":true'),
        keyOf: (data) => data?.pub?.data.key,
    },
});

/** The peers of each kind. quiet.sh names a program in Go only if it has built it. @type {Record<string, System[]>} */
export const PEERS = {
    object: [graphile],
    row: [graphile],
    job: [...(given('RIVER') ? [river] : []), graphile],
    stream: [...(given('CENTRIFUGO') ? [centrifugo('centrifugo', 1), centrifugo('centrifugo_sharded', 8)] : []), notify],
};
