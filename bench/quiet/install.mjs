// Rowbell's set-up for a kind of order.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { given } from '../kafka/processes.mjs';
import { copyEndpoints } from '../tenants/endpoints.mjs';
import { TENANTS } from './shop.mjs';

/**
 * @param {import('../tenants/server.mjs').Session} session
 * @param {string} url
 * @param {import('./shop.mjs').Kind} kind
 * @param {string} binaries
 * @param {string} receiver an endpoint's URL is this and its tenant
 */
export async function installRowbell(session, url, { type, file, options }, binaries, receiver) {
    const cwd = given('DIRECTORY');
    writeFileSync(`${cwd}/rowbell.yaml`, JSON.stringify(file));
    execFileSync(`${binaries}/cli/rowbell`, ['apply', '--migrate', '--no-roles', '--database-url', url], { cwd, stdio: 'pipe' });
    if (!options) return;
    await session.sql(`select rowbell.add_webhook('model', $1, $2, '0', $3)`,
        [`${receiver}0`, [type], { ...options, allow_http: true, keep_answers: true }]);
    await session.sql(`update rowbell.subscriptions set customer = scope,
                              secrets = array['plain:whsec_' || encode(sha256('0'), 'base64')] where name = 'model'`);
    await copyEndpoints(session, { models: 1, endpoints: TENANTS, receiver });
}
