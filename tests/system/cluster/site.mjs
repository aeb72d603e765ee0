// One installation of Rowbell: the world of dev/reconcile, with a machine for each process, and with workers, indexes
// and timers. Each way to the primary has a site in a database of its own, so one failover tests all ways.
import { execFile } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { promisify } from 'node:util';
import { Redis } from '../reconcile/brokers.mjs';
import { sleep } from '../reconcile/clock.mjs';
import { Fleet } from '../reconcile/fleet.mjs';
import {
    BROKER_TYPES, DOMAIN_TYPE, keepWriting, loginsMake, pgbenchRun, prepare, recorderRun, webhookAdd,
} from '../reconcile/load.mjs';
import { Receiver } from '../reconcile/receiver.mjs';
import { Channel } from '../reconcile/report.mjs';
import { Servers, withSession } from '../reconcile/servers.mjs';
import { Subscriber } from '../reconcile/subscribers.mjs';
import { World } from '../reconcile/world.mjs';
import { ask, FILES, HUB, SUBNET } from './network.mjs';
import { haproxyConfiguration } from './patroni.mjs';

const { ROWBELL_TEST_BIN: BINARIES, ROWBELL_TEST_LOGS: LOGS, ROWBELL_TEST_PG_BIN: PG_BIN, PATH } = process.env;
const ROWBELL = `${BINARIES}/cli/rowbell`;
const PGBENCH = `${PG_BIN}/pgbench`;

// A worker's command: $0 is its name, and $1 the site's folder. A job leaves a file, whose time is its arrival. The job
// that finds the file `hold` never ends.
const JOB = 'cd "$1"; if [ -e hold ] && mv hold "held-by-$0"; then exec sleep 600; fi; : >>"jobs/$ROWBELL_EVENT_ID"';

const PREPARE = `
  select rowbell.publish('ledger'), rowbell.add_worker('jobs', '{${DOMAIN_TYPE}}', all_scopes => true);
  grant select on ledger to rowbell_dispatcher;
  select rowbell.add_index('search-' || n, '{ledger.*}', null, '{"target": "postgres"}', true)
    from generate_series(1, 2) n;
  select rowbell.declare_type('alarm.rang');
  create table alarms (subject text primary key default 'alarms/' || gen_random_uuid(),
                       due timestamptz not null default now() + interval '1 s')`;

const ALARM_SET = `
  with alarm as (insert into alarms default values returning *)
  select rowbell.record_at(due, 'alarm.rang', subject) from alarm`;

// A shard's lock is its number plus a multiple of 128 for its lane (common/rules/locks.h and kinds.def).
const SHARD_OWNERS = `
  select count(distinct l.pid)::int as owners
    from rowbell.subscriptions s
    join (values ('webhook', 0), ('index', 128), ('broker', 256)) as lane(kind, first) on lane.kind = s.kind::text
    left join pg_locks l on l.classid = x'726f7763'::int and l.objid = lane.first + s.id % 64 and l.granted
         and l.database = (select oid from pg_database where datname = current_database())
   group by s.kind`;

export class Site extends World {
    receivers = [this.receiver, new Receiver()];
    workers = new Fleet(LOGS, { PATH });
    jobs = new Channel('worker', true);

    // way: as in Patroni.url, and the name of the database.
    constructor(patroni, way) {
        super({ 'directory': LOGS, 'gateway-port': [] });
        Object.assign(this, { patroni, way, network: patroni.network, folder: `${FILES}/site-${way}` });
        this.fleet = new Fleet(LOGS, { PATH });
        this.brokers = [new Redis('redis', this.folder, HUB)];
    }

    get channels() {
        return [...super.channels, this.receivers[1].channel, this.jobs];
    }

    // Points the test's own queries at the primary.
    follow() {
        this.servers = new Servers(LOGS, this.patroni.url(this.patroni.primary, 'postgres', this.way));
    }

    async start() {
        mkdirSync(`${this.folder}/jobs`, { recursive: true });
        await this.#install();
        this.#startProcesses();
        await this.ready();
        const balancer = `http://${this.network.address(`balancer.${this.way}`)}:8080`;
        this.subscribers = ['sse 1', 'sse 2'].map((name) => new Subscriber(name, balancer));
        await Promise.all(this.subscribers.map((subscriber) => subscriber.ready()));
    }

    // Resolves when all processes are ready, and the balancer knows it.
    async ready() {
        await this.fleet.ready();
        const statistics = `http://${this.network.address(`balancer.${this.way}`)}:8080/haproxy?stats;csv`;
        await this.expect('the balancer has both gateways',
            async () => (await ask(statistics))?.match(/^stream,gateway.*,UP,/gm)?.length === 2);
    }

    // Resolves when each dispatcher owns one webhook, one index and one broker. Call it while nothing is written.
    async divided() {
        const [first, second] = this.fleet.of('dispatcher');
        const owns = (member, shards) => this.expect(`${member.name} owns ${shards} shards of each lane`, async () =>
            (await this.metrics(member)).match(new RegExp(`^rowbell_shards_owned\\S+ ${shards}$`, 'gm'))?.length === 3);
        await this.expect('each dispatcher owns a subscription of each kind', async () => {
            await Promise.all([owns(first, 32), owns(second, 32)]);
            if ((await this.servers.query(SHARD_OWNERS)).rows.every(({ owners }) => owners === 2)) return true;
            // A dispatcher keeps its busy shards. An idle one that owns all gives up 32 consecutive shards.
            await this.fleet.restart(first, 'SIGTERM', () => owns(second, 64));
            await this.fleet.ready();
        });
    }

    async metrics(member) {
        return await ask(`http://${member.admin}/metrics`) ?? '';
    }

    async gauge(member, name) {
        const lines = (await this.metrics(member)).split('\n');
        return Number(lines.find((line) => line.startsWith(`${name} `))?.slice(name.length));
    }

    // The application, until `signal`. It always uses HAProxy, because Node's client takes no list of hosts.
    async write(signal) {
        const url = `${this.patroni.url('haproxy', `${this.way}_app`, this.way)}?application_name=load`;
        const writers = [
            () => pgbenchRun(PGBENCH, url, 2, signal),
            () => recorderRun(url, 5, {}, signal),
            () => withSession(url, async (client) => {
                for (; !signal.aborted; await sleep(300, signal)) await client.query(ALARM_SET);
            }),
        ];
        await Promise.all(writers.map((writer) => keepWriting(writer, signal, true)));
        await this.expect('the last commits end', () => this.servers.value(`
            select count(*) = 0 from pg_stat_activity
             where datname = current_database() and application_name = 'load'`));
    }

    // Resolves when each writer has committed something new, and all that is committed by then has been delivered.
    async flowing() {
        const count = () => this.servers.value(`
            select array[(select count(*) from ledger), (select count(*) from alarms),
                         (select count(*) from pgbench_history)]`);
        const before = await count();
        await this.expect('the application writes', async () => (await count()).every((rows, i) => rows !== before[i]));
        await this.caughtUp();
    }

    async caughtUp() {
        const due = await this.servers.value('select max(due)::text from alarms');
        await this.expect('the timers fire', () => this.servers.value(
            'select not exists (select from rowbell.timers where planned_at <= $1)', [due]));
        await super.caughtUp();
    }

    // Reads what the broker and the workers have received since the last call.
    async collect() {
        await this.brokers[0].collect();
        for (const id of readdirSync(`${this.folder}/jobs`)) {
            this.jobs.receive(id, null, '', statSync(`${this.folder}/jobs/${id}`).mtimeMs);
            rmSync(`${this.folder}/jobs/${id}`);
        }
    }

    async #install() {
        const { patroni, way } = this;
        await withSession(patroni.url(patroni.primary, 'postgres', 'postgres'),
            (client) => client.query(`create database ${way}`));
        this.follow();
        const { servers, receivers: [first, second], brokers: [broker] } = this;
        await promisify(execFile)(ROWBELL, ['migrate', '--database-url', servers.databaseUrl]);
        const logins = await loginsMake(servers, servers.databaseUrl, way);
        if (way === 'pooler') patroni.startPgbouncer(Object.values(logins).map((url) => new URL(url).username));
        // Subscriptions are added in pairs. These ids put the two into opposite shards.
        await servers.query('alter table rowbell.subscriptions alter id set increment by 32');
        await servers.query(`grant rowbell_index, rowbell_trusted to ${way}_app`);
        first.trust(await prepare(PGBENCH, logins.app, await first.listen(HUB)));
        await withSession(logins.app, async (client) => {
            second.trust(await webhookAdd(client, 'second', await second.listen(HUB)));
            await client.query(PREPARE);
        });
        second.channel.name = 'second webhook';
        await broker.start();
        await broker.subscribe(servers, { ...BROKER_TYPES, unordered: [...BROKER_TYPES.unordered, 'ledger.*'] });
    }

    #startProcesses() {
        const { network, patroni, way } = this;
        const start = (fleet, name, login, ...command) => {
            const url = (through) => patroni.url(through, `${way}_${login}`, way);
            const direct = way === 'pooler' ? [`DIRECT_DATABASE_URL=${url('haproxy')}`] : [];
            fleet.start(name, ...network.on(name, 'env', `DATABASE_URL=${url(way)}`, ...direct, ...command));
        };
        const flags = {
            relay: [],
            dispatcher: ['--allow-egress', SUBNET],
            // Subscribers get all that they missed, so that this limit never justifies a reset.
            gateway: ['--auth', 'none', '--allow-anonymous', '--listen', '0.0.0.0:8080', '--max-replay', '50000'],
        };
        for (const number of [1, 2]) {
            for (const [program, own] of Object.entries(flags)) {
                const name = `${program}-${number}.${way}`;
                start(this.fleet, name, program, `${BINARIES}/${program}/rowbell-${program}`,
                    '--admin-listen', `${network.address(name)}:9100`, ...own);
            }
            // The job of a worker that is cut off waits for the end of its lease, which is a minute by default.
            const name = `worker-${number}.${way}`;
            start(this.workers, name, 'app', ROWBELL, 'worker', 'jobs',
                '--concurrency', '4', '--lease', '20s', '--', 'sh', '-c', JOB, name, this.folder);
        }
        network.serve(`balancer.${way}`, ['haproxy', '-db', '-f'], haproxyConfiguration('http', [
            'listen stream', 'bind :8080', 'balance roundrobin', 'option redispatch 1', 'option httpchk GET /readyz',
            'stats enable',
            ...this.fleet.of('gateway').map(({ name }) => `server ${name} ${network.address(name)}:8080 check`)]));
    }
}
