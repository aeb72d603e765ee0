// Two PostgreSQL servers under Patroni, with asynchronous replication, and the three ways to their primary.
import { rmSync, writeFileSync } from 'node:fs';
import { until } from '../reconcile/clock.mjs';
import { withSession } from '../reconcile/servers.mjs';
import { ask, FILES, PATIENCE_MS, SUBNET } from './network.mjs';

// A busy machine must not cause a failover, so the leader's lease is short only for drills that wait for its end.
const LONG_LEASE = { ttl: 120, retry_timeout: 50 };
const SHORT_LEASE = { ttl: 20, retry_timeout: 8 }; // the shortest ttl that Patroni 4 accepts

export const haproxyConfiguration = (mode, lines) => `global
  maxconn 400
  nbthread 1
defaults
  mode ${mode}
  timeout connect 3s
  timeout check 30s
  timeout client 30m
  timeout server 30m
  default-server inter 1s fall 3 rise 1
${lines.join('\n')}`;

const expect = (what, condition) => until(what, PATIENCE_MS, condition, 250);
const send = (url, body, method = 'POST') => ask(url, { method, body: JSON.stringify(body) });

export class Patroni {
    nodes = ['db1', 'db2']; // the first primary comes first
    #down = [...this.nodes];

    constructor(network) {
        this.network = network;
        this.etcd = `http://${network.address('etcd')}:2379`;
    }

    get standby() {
        return this.nodes.find((node) => node !== this.primary);
    }

    // The machines through which a process can reach the database.
    get machines() {
        return [...this.nodes, 'haproxy', 'pooler'];
    }

    // way: haproxy, hosts, pooler, or the name of a node.
    url(way, login, database) {
        const hosts = (way === 'hosts' ? this.nodes : [way]).map((machine) => this.network.address(machine));
        const parameters = way === 'hosts' ? '?target_session_attrs=read-write&connect_timeout=3' : '';
        return `postgres://${login}@${hosts.join(',')}/${database}${parameters}`;
    }

    async start() {
        const { network, nodes, etcd } = this;
        network.serve('etcd',
            ['etcd', '--data-dir=etcd', `--listen-client-urls=${etcd}`, `--advertise-client-urls=${etcd}`]);
        network.serve('haproxy', ['haproxy', '-db', '-f'], haproxyConfiguration('tcp', [
            'listen primary', 'bind :5432', 'option httpchk OPTIONS /primary',
            ...nodes.map((node) => `server ${node} ${network.address(node)}:5432 check port 8008 `
                + 'on-marked-down shutdown-sessions')]));
        await expect('etcd answers', () => ask(`${etcd}/health`));
        this.#bootAll();
        await expect('Patroni has a primary', async () => {
            for (const node of nodes) if (await this.#leads(node)) this.primary = node;
            return this.primary;
        });
        this.nodes = [this.primary, this.standby];
    }

    // A transaction pooler in front of HAProxy.
    startPgbouncer(logins) {
        writeFileSync(`${FILES}/logins`, logins.map((login) => `"${login}" ""\n`).join(''), { mode: 0o644 });
        this.network.serve('pooler', ['pgbouncer'], [
            '[databases]', `* = host=${this.network.address('haproxy')}`,
            '[pgbouncer]', 'listen_addr = 0.0.0.0', 'listen_port = 5432', 'unix_socket_dir =',
            'pool_mode = transaction', 'auth_type = trust', `auth_file = ${FILES}/logins`,
            'server_login_retry = 1', // by default, PgBouncer refuses its clients for 15 s after a failed login
        ].join('\n'));
    }

    // Replaces a dead node, and resolves when the standby has all that is committed.
    async whole() {
        this.#bootAll();
        await this.#session(this.primary, async (client) => {
            const { rows: [{ lsn }] } = await client.query('select pg_current_wal_flush_lsn() as lsn');
            const caughtUp = `select from pg_stat_replication where application_name = $1 and replay_lsn >= $2`;
            await expect('the standby follows',
                async () => (await client.query(caughtUp, [this.standby, lsn])).rowCount);
        });
        await expect('Patroni knows the standby', () => ask(this.#api(this.standby, 'replica')));
    }

    async shortenLease() {
        await expect('Patroni takes the setting', () => send(this.#api(this.primary, 'config'), SHORT_LEASE, 'PATCH'));
        const etcd = async (path, body) => JSON.parse(await send(`${this.etcd}/v3/${path}`, body));
        await expect('the leader has a short lease', async () => {
            const ID = (await etcd('kv/range', { key: btoa('/service/drills/leader') }))?.kvs?.[0].lease;
            return ID && Number((await etcd('lease/timetolive', { ID }))?.grantedTTL) === SHORT_LEASE.ttl;
        });
    }

    // Patroni declines if the standby takes over 2 s to answer it, so this asks until the standby leads.
    switchOver() {
        const { primary: leader, standby: candidate } = this;
        return expect('Patroni switches over', async () => await this.#leads(candidate)
            || await send(this.#api(leader, 'switchover'), { leader, candidate }));
    }

    // Waits until the standby is the primary. Returns its timeline.
    async promoted() {
        const { standby } = this;
        const timeline = `select ('x' || left(pg_walfile_name(pg_current_wal_lsn()), 8))::bit(32)::int as timeline`;
        await expect(`${standby} is promoted`, async () => await this.#leads(standby)
            && this.#session(standby, (client) => client.query(timeline)).catch(() => false));
        this.primary = standby;
        return (await this.#session(standby, (client) => client.query(timeline))).rows[0].timeline;
    }

    // Opens the former primary's data on a port that only `use` knows, and then discards it.
    async inspectFormer(use) {
        const { network, standby: node } = this;
        const url = (database) => `postgres://postgres@${network.address(node)}:5433/${database}`;
        await network.crash(node);
        rmSync(`${FILES}/${node}/postmaster.pid`, { force: true }); // its process may be a zombie yet
        network.serve(node, [`${process.env.ROWBELL_TEST_PG_BIN}/postgres`, '-D', node, '-p', '5433']);
        try {
            await expect(`${node} recovers`, () => withSession(url('postgres'), () => true).catch(() => false));
            return await use(url);
        } finally {
            await network.crash(node);
            rmSync(`${FILES}/${node}`, { recursive: true });
            this.#down.push(node);
        }
    }

    #api(node, path) {
        return `http://${this.network.address(node)}:8008/${path}`;
    }

    #leads(node) {
        return ask(this.#api(node, 'primary'));
    }

    #session(node, use) {
        return withSession(this.url(node, 'postgres', 'postgres'), use);
    }

    #bootAll() {
        for (const name of this.#down.splice(0)) {
            const on = (port) => `${this.network.address(name)}:${port}`;
            this.network.serve(name, ['patroni'], JSON.stringify({
                scope: 'drills',
                name,
                etcd3: { host: new URL(this.etcd).host },
                restapi: { listen: on(8008), connect_address: on(8008) },
                watchdog: { mode: 'off' },
                bootstrap: {
                    dcs: { ...LONG_LEASE, loop_wait: 1,
                        postgresql: { parameters: { max_connections: 200, track_commit_timestamp: 'on' } } },
                    initdb: [{ encoding: 'UTF8' }, { locale: 'C.UTF-8' }, 'no-sync'],
                },
                postgresql: {
                    listen: on(5432),
                    connect_address: on(5432),
                    data_dir: `${FILES}/${name}`,
                    bin_dir: process.env.ROWBELL_TEST_PG_BIN,
                    pgpass: `${FILES}/${name}.pgpass`,
                    basebackup: [{ checkpoint: 'fast' }, 'no-manifest'],
                    authentication: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
                    // A killed server would leave POSIX shared memory in the machine's /dev/shm.
                    parameters: { unix_socket_directories: '', dynamic_shared_memory_type: 'sysv' },
                    pg_hba: ['all', 'replication'].map((database) => `host ${database} all ${SUBNET} trust`),
                },
            }));
        }
    }
}
