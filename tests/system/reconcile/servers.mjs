// The PostgreSQL and the Redis of this run, controlled through the functions of dev/lib.sh that started them.
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import pg from 'pg';

const run = promisify(execFile);
const library = fileURLToPath(new URL('../../../dev/lib.sh', import.meta.url));

// Returns what `use` returns for a new session. The session ends afterwards, which rolls back an open transaction.
export async function withSession(address, use) {
    const client = new pg.Client(address);
    client.on('error', () => {}); // the next query fails
    await client.connect();
    try {
        return await use(client);
    } finally {
        await client.end();
    }
}

export class Servers {
    constructor(directory, databaseUrl, redisUrl) {
        this.directory = directory;
        this.databaseUrl = databaseUrl;
        this.redisUrl = redisUrl;
        this.pool = new pg.Pool({ connectionString: databaseUrl }).on('error', () => {});
    }

    // As the superuser.
    query(text, values) {
        return this.pool.query(text, values);
    }

    async value(text, values) {
        return (await this.pool.query({ text, values, rowMode: 'array' })).rows[0][0];
    }

    startPostgres(...settings) {
        return this.#shell(`pg_start "$run" ${settings.join(' ')}`);
    }

    // An immediate stop: no checkpoint, and asynchronous commits may be lost.
    crashPostgres() {
        return this.#shell('pg_stop "$run" immediate');
    }

    // Starts the stopped server without TCP, so that only `use` can reach it. Stops it afterwards.
    async inspectPostgres(use) {
        await this.startPostgres('listen_addresses=');
        const host = readFileSync(`${this.directory}/pg-socket`, 'utf8').trim();
        const { port, pathname, username } = new URL(this.databaseUrl);
        const result = await withSession({ host, port, user: username, database: pathname.slice(1) }, use);
        await this.crashPostgres();
        return result;
    }

    // Makes a standby that has everything up to now, and receives nothing more.
    makeStandby() {
        return this.#shell(`rm -rf "$data.standby"
            install -d -m 700 -o "$(stat -c %u "$data")" "$data.standby"
            as_postgres "$(pg_bin_find)/pg_basebackup" -h "$(cat "$run/pg-socket")" -p "$(cat "$run/pg-port")" -U postgres \\
                -D "$data.standby" --checkpoint fast --no-sync --no-manifest
            as_postgres touch "$data.standby/standby.signal"`);
    }

    // Starts it, still read-only, at the address of the stopped primary.
    startStandby() {
        return this.#shell('rm -rf "$data"; mv "$data.standby" "$data"; pg_start "$run"');
    }

    restartRedis() {
        return this.#shell('redis_stop "$run"; rm "$run/redis.log"; redis_start "$run"');
    }

    async redis(...command) {
        return (await run('redis-cli', ['-u', this.redisUrl, ...command])).stdout.trim();
    }

    #shell(commands) {
        const script = `set -euo pipefail; . "$1"; run=$2; data=$(readlink -f "$run/pg"); ${commands}`;
        return run('bash', ['-c', script, 'bash', library, this.directory]);
    }
}
