// The Compose files, read without an engine. Compose builds services in parallel, and two builds of one tag can fail.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { test } from 'node:test';
import * as yaml from 'js-yaml';
import { blocks } from '../../support/pages.mjs';
import { output, root } from './world.mjs';

const files = output('find', root, '(', '-name', '.rowbell', '-o', '-name', 'node_modules', ')', '-prune',
  '-o', '-name', '*compose*.y*ml', '-print').split('\n');
const servicesOf = file => Object.entries(yaml.load(readFileSync(file, 'utf8'), { schema: yaml.YAML11_SCHEMA }).services);

test('compose: one service builds each tag, it starts by default, and the others do not pull that tag', () => {
  assert.ok(files.length >= 3);
  for (const file of files) {
    const services = servicesOf(file);
    for (const [name, { image, pull_policy: policy }] of services) {
      const builders = services.filter(([, other]) => other.build && other.image === image);
      if (builders.length === 0 && policy !== 'never') continue;
      assert.equal(builders.length, 1, `${file}: the builds of ${image}`);
      assert.equal(builders[0][1].profiles, undefined, `${file}: the profiles that build ${image}`);
      assert.equal(policy, 'never', `${file}: the pull_policy of ${name}`);
    }
  }
});

test('compose: each PostgreSQL has the same image, the same check of its version, and its data in its volume', () => {
  const services = files.flatMap(servicesOf).filter(([, { image }]) => image.includes('postgres'));
  for (const [name, { image }] of services) assert.equal(image, '${ROWBELL_POSTGRES_IMAGE:-postgres:15}', name);
  const servers = services.filter(([name]) => name.startsWith('postgres'));
  assert.equal(servers.length, 3);
  for (const [name, { entrypoint, environment, volumes }] of servers) {
    assert.ok(volumes.includes(`${name}:${environment.PGDATA}`), name);
    assert.deepEqual(entrypoint, servers[0][1].entrypoint, name);
  }
});

test('compose: PostgreSQL starts on a new volume and on one of its version, and refuses any other', t => {
  const folder = mkdtempSync(`${tmpdir()}/rowbell-volume-`);
  t.after(() => rmSync(folder, { recursive: true }));
  writeFileSync(`${folder}/docker-entrypoint.sh`, '#!/bin/sh\necho "started: $*"\n', { mode: 0o755 });
  const { entrypoint, command } = Object.fromEntries(servicesOf(`${root}/docker-compose.yml`)).postgres;
  const [shell, ...words] = [...entrypoint, ...command].map(word => word.replaceAll('$$', () => '$'));
  const start = major => {
    const env = { PATH: `${folder}:${process.env.PATH}`, PGDATA: folder, PG_MAJOR: major };
    const { status, stdout, stderr } = spawnSync(shell, words, { env, encoding: 'utf8' });
    return [status, stdout + stderr];
  };
  assert.deepEqual(start('18'), [0, 'started: postgres\n']);
  writeFileSync(`${folder}/PG_VERSION`, '15\n');
  for (const major of ['15', undefined]) assert.deepEqual(start(major), [0, 'started: postgres\n']);
  assert.deepEqual(start('18'), [1, blocks('packaging/compose.md', 'text')[0]]);
});
