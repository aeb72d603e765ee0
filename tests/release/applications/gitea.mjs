// Runs Gitea on a site's database, with everything switched off that would use another host.
import assert from 'node:assert/strict';
import { chmodSync, chownSync, mkdirSync, writeFileSync } from 'node:fs';
import { freePort, until } from '../../support/world.mjs';

export const GITEA = process.env.ROWBELL_TEST_GITEA;
const NOBODY = 65534; // Gitea refuses to run as root

/** @param {Record<string, string>} env @param {number} port */
const settings = (env, port) => `[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = ${port}
DOMAIN = 127.0.0.1
OFFLINE_MODE = true
DISABLE_SSH = true
[database]
DB_TYPE = postgres
HOST = ${env.PGHOST}:${env.PGPORT}
NAME = ${env.PGDATABASE}
USER = ${env.PGUSER}
PASSWD = ${env.PGPASSWORD}
[security]
INSTALL_LOCK = true
[picture]
DISABLE_GRAVATAR = true
ENABLE_FEDERATED_AVATAR = false
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[indexer]
ISSUE_INDEXER_TYPE = db
[webhook]
ALLOWED_HOST_LIST = loopback
[log]
LEVEL = Warn
`;

/**
 * Returns a function that makes a request to the REST API as the administrator ann. The request must succeed.
 * @param {Awaited<ReturnType<import('./site.mjs').openSite>>} site
 */
export async function startGitea(site) {
  const home = `${site.folder}/gitea`, file = `${home}/app.ini`, port = await freePort();
  mkdirSync(home);
  writeFileSync(file, settings(site.env, port));
  chmodSync(site.folder, 0o711);
  for (const path of [home, file]) chownSync(path, NOBODY, NOBODY);
  const command = ['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups',
    'env', '-i', `PATH=${GITEA}/bin:/usr/bin:/bin`, `HOME=${home}`, 'gitea', '--work-path', home, '--config', file];
  // The tests store passwords with one iteration of SCRAM, which Gitea's driver refuses.
  site.sql(`alter role current_user password '${site.env.PGPASSWORD}'`);
  await site.run(...command, 'migrate');
  const created = await site.run(...command, 'admin', 'user', 'create', '--admin', '--username', 'ann',
    '--email', 'ann@gitea.example', '--random-password', '--access-token');
  const headers = { authorization: `token ${created.match(/[0-9a-f]{40}/)}`, 'content-type': 'application/json' };

  const server = site.start(...command, 'web'), base = `http://127.0.0.1:${port}/api/v1`;
  await until('Gitea answers', () => {
    assert.equal(server.child.exitCode, null, server.log);
    return fetch(`${base}/version`).then(response => response.ok, () => false);
  });
  /** @param {string} method @param {string} path @param {object} [body] */
  return async (method, path, body) => {
    const response = await fetch(`${base}/${path}`, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}\n${server.log}`);
    return text ? JSON.parse(text) : null;
  };
}
