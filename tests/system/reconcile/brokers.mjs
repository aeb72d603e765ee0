// A NATS server and a Redis that take the events of broker subscriptions. They keep what they acknowledge in files, so they can be
// killed. tests/dispatcher/broker/kafka does the same with Kafka, which needs Java.
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { until } from './clock.mjs';
import { Channel, changeOf } from './report.mjs';

const TOPIC = 'events';
const PAGE = 1000;
const run = promisify(execFile);

// A broker is read late, so what a failover has lost can still come after it.
class BrokerChannel extends Channel {
    #undone = new Set();

    receive(id, ...rest) {
        if (!this.#undone.has(id)) super.receive(id, ...rest);
    }

    failOver(lost, entries) {
        for (const id of lost) this.#undone.add(id);
        return super.failOver(lost, entries);
    }
}

class Broker {
    read = 0; // how many messages

    constructor(name, directory, host = '127.0.0.1') {
        this.name = name;
        this.directory = directory;
        this.host = host;
        this.channel = new BrokerChannel(name, true);
    }

    async start() {
        if (!this.port) {
            const probe = createServer().listen(0, this.host);
            await once(probe, 'listening');
            this.port = probe.address().port;
            await once(probe.close(), 'close');
        }
        const [program, ...args] = this.command();
        this.child = spawn('setpriv', ['--pdeathsig', 'KILL', program, ...args], { cwd: this.directory, stdio: 'ignore' });
        await until(`${this.name} answers`, 60_000, () => this.prepare().then(() => true, () => false), 100);
    }

    async kill() {
        const ended = once(this.child, 'exit');
        this.child.kill('SIGKILL');
        await ended;
    }

    // A few rows of pgbench change more often than an ordered subscription can send them.
    async subscribe(client, types) {
        const add = `select rowbell.add_broker($1, $2, $3, null, jsonb_build_object('topic', '${TOPIC}', 'ordered', $4::boolean), true)`;
        const url = `${this.name}://${this.host}:${this.port}`;
        await client.query(add, [`${this.name}-ordered`, url, types.ordered, true]);
        await client.query(add, [this.name, url, types.unordered, false]);
    }

    async collect() {
        for (let page; (page = await this.page()).length > 0; this.read += page.length) {
            for (const { body, at } of page) {
                const { id, type, data: { table, key, op } } = JSON.parse(body);
                this.channel.receive(id, type === `${table}.${op}` ? changeOf(table, key, op) : null, body, at);
            }
        }
    }
}

export class Redis extends Broker {
    #last = '0';

    command() {
        return ['redis-server', '--bind', this.host, '--port', String(this.port), '--protected-mode', 'no',
            '--save', '', '--appendonly', 'yes'];
    }

    async #ask(...words) {
        const place = ['-h', this.host, '-p', String(this.port)];
        const { stdout } = await run('redis-cli', ['-e', '--json', ...place, ...words], { maxBuffer: 1 << 26 });
        return JSON.parse(stdout);
    }

    prepare() {
        return this.#ask('XLEN', TOPIC);
    }

    async page() {
        const entries = await this.#ask('XRANGE', TOPIC, `(${this.#last}`, '+', 'COUNT', String(PAGE));
        this.#last = entries.at(-1)?.[0] ?? this.#last;
        return entries.map(([id, fields]) => ({ body: fields.at(-1), at: parseInt(id) }));
    }
}

class Nats extends Broker {
    command() {
        return [existsSync('/usr/sbin/nats-server') ? '/usr/sbin/nats-server' : 'nats-server',
            '-a', this.host, '-p', String(this.port), '-js', '-sd', 'nats'];
    }

    // Sends requests to JetStream's API, and returns the answers in any order. Each is one line of JSON.
    async #ask(subject, requests) {
        const socket = connect(this.port, this.host).setTimeout(30_000, () => socket.destroy());
        const lines = createInterface(socket).on('error', () => lines.close());
        const publish = (text) => `PUB $JS.API.STREAM.${subject} answers ${text.length}\r\n${text}\r\n`;
        socket.write(`CONNECT {"verbose":false}\r\nSUB answers 1\r\n${requests.map((it) => publish(JSON.stringify(it))).join('')}`);
        socket.on('close', () => lines.close());
        const answers = [];
        for await (const line of lines) {
            if (line.startsWith('{') && answers.push(JSON.parse(line)) === requests.length) break;
        }
        socket.destroy();
        const error = answers.length < requests.length ? 'the connection ended' : answers.find((it) => it.error)?.error.description;
        if (error) throw new Error(`NATS: ${error}`);
        return answers;
    }

    prepare() {
        return this.#ask('CREATE.ALL', [{ name: 'ALL', subjects: [TOPIC], storage: 'file' }]);
    }

    async page() {
        const [{ state }] = await this.#ask('INFO.ALL', [{}]);
        const wanted = Array.from({ length: Math.min(state.last_seq - this.read, PAGE) }, (_, i) => ({ seq: this.read + 1 + i }));
        return wanted.length === 0 ? [] : (await this.#ask('MSG.GET.ALL', wanted)).map(({ message }) => (
            { body: Buffer.from(message.data, 'base64').toString(), at: Date.parse(message.time) }));
    }
}

/** @param {string} directory for their files */
export const brokersIn = (directory) => [new Nats('nats', directory), new Redis('redis', directory)];
