// node prepare.mjs [USE...]: makes a database for each use. This is quicker before the server runs under callgrind.
import { execFileSync } from 'node:child_process';
import { given } from '../kafka/processes.mjs';
import { installRowbell } from '../quiet/install.mjs';
import { TABLES } from '../quiet/shop.mjs';
import { admin, connect } from '../tenants/server.mjs';
import { chooseUses } from './uses.mjs';

const uses = chooseUses(process.argv.slice(2));

await admin.sql('create role app login');
await admin.sql('create database shop owner app');
execFileSync(`${given('BINARIES')}/cli/rowbell`, ['migrate', '--no-roles', '--database-url', `${given('APP')}/shop`], { stdio: 'pipe' });
const shop = await connect('shop');
await shop.sql(`set session authorization app; ${TABLES}`);
await shop.end();

for (const [name, use] of uses) {
    await admin.sql(`create database "${name}" template shop owner app`);
    const session = await connect(name);
    await session.sql('set session authorization app');
    if (name === 'computed') await session.sql('truncate orders, lines'); // else its tracker would first read them all
    await installRowbell(session, `${given('APP')}/${name}`, use, given('BINARIES'), `http://127.0.0.1:${given('RECEIVER_PORT')}/`);
    await session.sql('reset session authorization');
    await session.sql('vacuum (freeze, analyze)');
    await session.end();
}
await admin.end();
