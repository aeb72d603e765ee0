// Everything that runs during dev/reconcile, apart from the load: servers, network, our processes and their consumers.
import { brokersIn } from './brokers.mjs';
import { until } from './clock.mjs';
import { Fleet } from './fleet.mjs';
import { BROKER_TYPES, loginsMake, prepare } from './load.mjs';
import { NameServer } from './name_server.mjs';
import { Receiver } from './receiver.mjs';
import { Servers, withSession } from './servers.mjs';
import { Shop, SHOP_TABLES } from './shop.mjs';
import { Subscriber } from './subscribers.mjs';
import { Wire } from './wire.mjs';

const RECOVERY_MS = 120_000;

// True when no event up to $1 has work left for the subscriptions named in $2, or for any if that is null.
const DONE_UP_TO = `
  select not exists (select from rowbell.events where seq <= $1 and fanned_out_at is null and poisoned_at is null and retry_at is null)
     and not exists (select from (select subscription_id, event_seq from rowbell.jobs
                                  union all
                                  select subscription_id, event_seq from rowbell.jobs_waiting) j
                       join rowbell.subscriptions s on s.id = j.subscription_id
                      where j.event_seq <= $1 and ($2::text[] is null or s.name = any ($2)))`;

export class World {
    receiver = new Receiver();
    subscribers = []; // the last one roams
    names = new NameServer();
    wires = { database: new Wire(), redis: new Wire() }; // for our processes; the application connects directly
    problems = [];

    // options: those of main.mjs.
    constructor(options) {
        this.options = options;
        this.servers = new Servers(options.directory, options['database-url'], options['redis-url']);
        this.brokers = brokersIn(options.directory);
        this.shop = options.objects ? new Shop() : null;
        this.fleet = new Fleet(options.directory, { ROWBELL_ENVIRONMENT: process.env.ROWBELL_ENVIRONMENT });
        this.gatewayUrls = options['gateway-port'].map((port) => `http://127.0.0.1:${port}`);
    }

    get channels() {
        return [this.receiver, ...this.subscribers, ...this.brokers].map((consumer) => consumer.channel);
    }

    // wired: our processes connect through the wires. retention: of events, attempts and the stream, as a duration.
    async start({ wired, retention }) {
        this.logins = await loginsMake(this.servers, this.servers.databaseUrl);
        const receiverUrl = withHost(await this.receiver.listen(), 'receiver.test');
        this.receiver.trust(await prepare(this.options.pgbench, this.logins.app, receiverUrl, this.options));
        if (this.shop) {
            await this.servers.query('grant rowbell_trusted to reconcile_app'); // so that the dispatchers read its tables
            await withSession(this.logins.app, (client) => this.shop.open(client));
        }
        for (const broker of this.brokers) {
            await broker.start();
            await broker.subscribe(this.servers, BROKER_TYPES);
        }
        await this.#startFleet(wired, retention);
        const [one, two] = this.gatewayUrls;
        this.subscribers = [
            new Subscriber('sse 1a', one), new Subscriber('sse 1b', one), new Subscriber('sse 2a', two), new Subscriber('sse roams', two),
        ];
        for (const subscriber of this.subscribers) subscriber.ignoredTables = SHOP_TABLES;
        await Promise.all(this.subscribers.map((subscriber) => subscriber.ready()));
    }

    // Waits for something that the product must do. Throws if it does not.
    expect(what, condition) {
        return until(what, RECOVERY_MS, condition, 200);
    }

    // Resolves when all processes are ready and all work committed so far is done. It does not check what arrived.
    async recovered() {
        await this.caughtUp(['reconcile', 'stream']);
        await this.fleet.ready();
    }

    // Resolves when those subscriptions, or all, have done the work committed so far, and the subscribers have it.
    async caughtUp(subscriptions = null) {
        const newest = await this.servers.value('select max(seq) from rowbell.events');
        await this.expect('the queue catches up', () => this.servers.value(DONE_UP_TO, [newest, subscriptions]));
        const end = await this.streamEnd();
        for (const subscriber of this.subscribers) {
            await this.expect(`${subscriber.channel.name} reaches ${end}`, () => subscriber.position >= end);
        }
    }

    async streamEnd() {
        return Number(await this.servers.value('select max(position) from rowbell.stream_log where stream_id = 1'));
    }

    async #startFleet(wired, retention) {
        const hostOf = async (name, url) => {
            const port = Number(new URL(url).port);
            return `${name}.test:${wired ? await this.wires[name].lay(port) : port}`;
        };
        const database = await hostOf('database', this.servers.databaseUrl);
        const redis = ['--redis-url', `redis://${await hostOf('redis', this.servers.redisUrl)}`];
        const common = ['--dns-servers', await this.names.listen(), '--drain', '5s'];
        const keep = ['events', 'attempts', 'stream'].flatMap((what) => [`--keep-${what}`, retention]);
        for (const [index, url] of this.gatewayUrls.entries()) {
            const flags = {
                relay: [],
                dispatcher: [...redis, ...keep, '--allow-egress', '127.0.0.0/8'],
                // Subscribers come back soon and get all that they missed, so that these limits never justify a reset.
                gateway: [...redis, '--auth', 'none', '--listen', new URL(url).host, '--retry', '250ms', '--max-replay', '50000'],
            };
            for (const [program, own] of Object.entries(flags)) {
                const args = ['--database-url', withHost(this.logins[program], database), ...common, ...own];
                this.fleet.start(`${program}-${index + 1}`, `${this.options.binaries}/${program}/rowbell-${program}`, args);
            }
        }
        await this.fleet.ready();
    }
}

const withHost = (url, host) => Object.assign(new URL(url), { host }).href;
