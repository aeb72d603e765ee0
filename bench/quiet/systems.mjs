// What is compared: builds of Rowbell, and a trigger with graphile-worker or NOTIFY. All use a login that only owns its database.
import { existsSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { start } from '../kafka/processes.mjs';
import { installRowbell } from './install.mjs';
import { KINDS, TENANTS } from './shop.mjs';
import { JOBS_PORT, RECEIVER, STREAMS_PORT } from './traffic.mjs';

/**
 * @typedef {object} System
 * @property {string} name
 * @property {(session: import('../tenants/server.mjs').Session, url: string, kind: string) => Promise<void>} install
 * @property {(url: string, kind: string) => import('../kafka/processes.mjs').Child[]} start
 * @property {string} [whenFull] SQL that runs once its queue has filled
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

/** @param {string} action what follows PERFORM */
const whenPaid = (action) => `
    create function paid() returns trigger language plpgsql as $$
    begin
      if old.status is distinct from 'paid' then
        perform ${action};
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
            ${whenPaid(ADD_JOB[kind])}`);
    },
    start: (url, kind) => [kind === 'job' ? startScript('worker', 'graphile', url, `${JOBS_PORT}`) : startScript('graphile', url)],
    whenFull: 'analyze graphile_worker._private_jobs', // without these statistics, it is less than half as fast
};

/** @type {System} */
const notify = {
    name: 'notify',
    async install(session) {
        await session.sql(whenPaid(`pg_notify('changes', json_build_object(
            'tenant', new.tenant, 'table', 'orders', 'key', new.id::text, 'op', 'create')::text)`));
    },
    start: (url) => [startScript('notify', url, `${STREAMS_PORT}`)],
};

export const PEERS = [graphile, notify];
/** @param {string} kind */
export const peerOf = (kind) => (kind === 'stream' ? notify : graphile);
