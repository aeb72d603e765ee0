// What packaging/compose.md says about the version of PostgreSQL, done. The tests are steps of one story: each needs those before it.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { after, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { blocks } from '../../support/pages.mjs';
import { until } from '../../system/reconcile/clock.mjs';
import { Stack, story } from './stack.mjs';

const HANG_MS = 120_000;
const RELEASE = 'e290f430'; // 0.8.0, the last one without the variable
const IMAGE_18 = process.env.ROWBELL_TEST_POSTGRES_18;
const [REFUSAL] = blocks('packaging/compose.md', 'text');

const root = fileURLToPath(new URL('../../..', import.meta.url));
const folder = mkdtempSync(`${tmpdir()}/rowbell-versions-`);
const stack = new Stack(process.env.ROWBELL_COMPOSE_PROJECT);
const shards = new Stack(`${stack.project}-shards`, `${root}examples/shards`);
const step = IMAGE_18 ? story() : (name) => test(name, { skip: 'an image of PostgreSQL 18 needs micromamba or --pull' });

after(async () => {
    if (step.failed) process.stderr.write(await stack.compose('logs', '--no-color', '--tail', '30').catch(String));
    await stack.remove();
    await shards.remove();
    rmSync(folder, { recursive: true });
});

// Makes the server's container again. Without an image, the file's default counts.
async function start(where, service, image) {
    where.environment.ROWBELL_POSTGRES_IMAGE = image;
    await where.compose('up', '-d', '--no-build', '--force-recreate', service);
}

async function opens(where, service, image) {
    await start(where, service, image);
    await where.ready(service, 1);
    const [{ Mounts }] = await where.containers(service);
    const unnamed = Mounts.filter(({ Type, Name }) => Type === 'volume' && !Name.startsWith(where.project));
    // The image of 18 makes one, which stays empty. A tmpfs in its place would take the data of an override's PGDATA.
    assert.deepEqual(unnamed.map(({ Destination }) => Destination), image ? ['/var/lib/postgresql'] : []);
}

async function refuses(where, service, image, message) {
    await start(where, service, image);
    await until('the server has ended', HANG_MS, async () => (await where.containers(service))[0].RestartCount > 0);
    const [{ Id }] = await where.containers(service);
    assert.ok((await where.said('logs', Id)).startsWith(message), await where.said('logs', Id));
}

const query = (where, service, sql) => where.exec(service, 'psql', '-h', '/var/run/postgresql', '-U', 'postgres', '-qXAtc', sql);
const keep = (where, service) => query(where, service, "create table kept as select 'row' as it");
const kept = (where, service) => query(where, service, "select it, current_setting('server_version_num')::int / 10000 from kept");
const swapped = (message) => message.replace(/15|18/g, (version) => (version === '15' ? '18' : '15'));

step('a volume of 0.8.0 opens with the default', async () => {
    await stack.remove(); // what --keep has left
    writeFileSync(`${folder}/docker-compose.yml`, execFileSync('git', ['-C', root, 'show', `${RELEASE}:docker-compose.yml`]));
    const former = new Stack(stack.project, folder);
    await opens(former, 'postgres');
    await keep(former, 'postgres');
    await opens(stack, 'postgres');
    assert.equal(await kept(stack, 'postgres'), 'row|15');
});

step('18 refuses that volume, and leaves it as it was', async () => {
    await refuses(stack, 'postgres', IMAGE_18, REFUSAL);
    await opens(stack, 'postgres');
    assert.equal(await kept(stack, 'postgres'), 'row|15');
});

step('18 keeps its data in a new volume, which the default refuses', async () => {
    await stack.remove();
    await opens(stack, 'postgres', IMAGE_18);
    await keep(stack, 'postgres');
    await stack.compose('down');
    await refuses(stack, 'postgres', undefined, swapped(REFUSAL));
    await opens(stack, 'postgres', IMAGE_18);
    assert.equal(await kept(stack, 'postgres'), 'row|18');
});

step('so does a server of examples/shards, which starts as root', async () => {
    await opens(shards, 'postgres-eu', IMAGE_18);
    await keep(shards, 'postgres-eu');
    await shards.compose('down');
    await refuses(shards, 'postgres-eu', undefined, swapped(REFUSAL));
    await opens(shards, 'postgres-eu', IMAGE_18);
    assert.equal(await kept(shards, 'postgres-eu'), 'row|18');
});
