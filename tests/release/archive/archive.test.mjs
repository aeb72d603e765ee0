// The archive on systems that have none of its libraries.
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { machine } from 'node:os';
import { test } from 'node:test';
import { TLSSocket } from 'node:tls';
import { output, root } from '../package/world.mjs';
import { beforeEnd, identity, listen, newIdentity, payOrder, readmeBlock } from './example.mjs';
import { BOOKWORM, build, debianRoot, glibcRoot, newDirectory, PLACE, put, USER, worldIn } from './systems.mjs';

const HANG = { timeout: 600_000 };
const DEBIAN = '/etc/ssl/certs/ca-certificates.crt', RED_HAT = '/etc/pki/tls/certs/ca-bundle.crt';
const OLDEST_GLIBC = process.env.ROWBELL_TEST_GLIBC;
const archive = build(machine());

async function followReadme(t, fs, authorities) {
  put(fs + authorities, identity.cert);
  const world = worldIn(t, fs);
  const arrival = await payOrder(t, world, `${fs}/home`);
  const serve = world.start(`env ${readmeBlock('rowbell serve').split(' --listen ')[0]}`);
  await arrival(serve);
  serve.kill('SIGINT');
  assert.equal(await serve.ended, 0);
}

test('archive: the README works in a new Debian 13', HANG, t => followReadme(t, debianRoot(archive), DEBIAN));
test('archive: the README works with only glibc', HANG, t => followReadme(t, glibcRoot(archive), '/etc/ssl/ca-bundle.pem'));
test('archive: the README works with only glibc 2.34', { ...HANG, skip: !OLDEST_GLIBC && 'needs micromamba and amd64' },
  t => followReadme(t, glibcRoot(archive, OLDEST_GLIBC), RED_HAT));

test('archive: what root builds belongs to the owner of the checkout, also after a failure', { skip: !BOOKWORM && 'needs Debian 12' }, () => {
  const checkout = newDirectory();
  output('env', '-C', root, 'cp', '--parents', 'dev/package', 'dev/lib.sh', 'meson.build', 'packaging/archive/build.sh', checkout);
  put(`${checkout}/apt.conf`, 'Dir::Etc::sourcelist "/dev/null"; Dir::Etc::sourceparts "/dev/null";\n');
  output('chown', '-R', `${USER}:${USER}`, checkout);
  assert.throws(() => output('env', `APT_CONFIG=${checkout}/apt.conf`, `${checkout}/dev/package`, '--archive'), /apt-get failed/);
  assert.equal(output('find', checkout, '!', '-user', `${USER}`), '');
});

// ---- TLS

const tested = (kind, words) => `(rowbell type declare a.b --webhook && rowbell subscription add ${kind} NAME ${words} --type a.b)
  exec rowbell subscription test NAME`;
const CLIENTS = {
  webhook: tested('webhook', 'https://ADDRESS/'),
  oauth: `echo x | ${tested('webhook', 'https://127.0.0.1:1/ --oauth-token-url https://ADDRESS/ --oauth-client-id a --oauth-client-secret-file -')}`,
  kafka: `echo x | ${tested('kafka', 'kafkas://ADDRESS --user a --password-file - --mechanism scram-sha-256')}`,
  nats: tested('nats', 'tls://ADDRESS'),
  redis: tested('redis', 'rediss://ADDRESS'),
  rabbitmq: tested('rabbitmq', 'amqps://ADDRESS'),
  sqs: `echo x | ${tested('sqs', 'https://ADDRESS/123456789012/a --user a --password-file -')}`,
  engine: `rowbell publish posts; rowbell subscription add index NAME --target meilisearch --url https://ADDRESS --type posts.*
    exec rowbell index verify NAME`,
  jwks: 'exec rowbell-gateway --auth jwt --jwt-jwks https://ADDRESS/',
  tail: 'exec rowbell tail --url https://ADDRESS/events',
};

let dials = 0;
// Starts a client against a new server. `trusts` waits for its first bytes after the handshake, and fails if it ends without any.
async function dial(t, world, client, { variables = '', flags = '' } = {}) {
  const server = createServer(async socket => {
    socket.on('error', () => {});
    if (client === 'nats') await new Promise(resolve => socket.write('INFO {"tls_required":true}\r\n', resolve));
    new TLSSocket(socket, { isServer: true, ...identity }).on('error', () => {}).on('data', () => server.emit('spoken'));
  });
  const spoken = once(server, 'spoken');
  const script = CLIENTS[client].replace('ADDRESS', await listen(t, server)).replaceAll('NAME', `s${dials++}`);
  const child = world.start(`env ${variables} sh -ec '${script} ${flags}'`);
  const until = event => event.finally(() => child.kill('SIGKILL'));
  return { trusts: () => until(beforeEnd(child, spoken)), prints: pattern => until(child.prints(pattern)) };
}

test('archive: each client finds the authorities of Red Hat, and says if there are none', HANG, async t => {
  const fs = glibcRoot(archive, OLDEST_GLIBC), world = worldIn(t, fs, { migrated: true });
  for (const client of Object.keys(CLIENTS)) {
    await t.test(client, async () => {
      rmSync(fs + RED_HAT, { force: true });
      await (await dial(t, world, client)).prints(/no file of certificate authorities: install ca-certificates, or set SSL_CERT_FILE/);
      put(`${fs}/home/named.pem`, identity.cert);
      await (await dial(t, world, client, { variables: 'SSL_CERT_FILE=/home/named.pem' })).trusts();
      put(fs + RED_HAT, identity.cert);
      await (await dial(t, world, client)).trusts();
    });
  }
  put(`${fs}/home/named.pem`, newIdentity('unrelated').cert);
  await (await dial(t, world, 'webhook', { variables: 'SSL_CERT_FILE=/home/named.pem' })).trusts();
});

test('archive: each usual path counts beside --ca-file, and not with --ca-only', HANG, async t => {
  const fs = glibcRoot(archive), world = worldIn(t, fs, { migrated: true });
  put(`${fs}/home/private.pem`, newIdentity('private').cert);
  for (const path of [DEBIAN, RED_HAT, '/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem', '/etc/ssl/ca-bundle.pem',
    '/var/lib/ca-certificates/ca-bundle.pem', '/etc/ssl/cert.pem']) {
    put(fs + path, identity.cert);
    for (const client of ['webhook', 'redis']) {
      await (await dial(t, world, client, { flags: '--ca-file private.pem' })).trusts();
      await (await dial(t, world, client, { flags: '--ca-file private.pem --ca-only' })).prints(/self-signed certificate/);
    }
    put(fs + path, ''); // an empty file must not hide the next
  }
});

test('archive: no library, OpenSSL configuration or SASL plugin of the system is loaded', HANG, async t => {
  const fs = glibcRoot(archive), world = worldIn(t, fs, { migrated: true });
  put(fs + DEBIAN, identity.cert);
  put(`${fs}/foreign.c`, '#include <stdlib.h>\n__attribute__((constructor)) static void loaded(void) { exit(99); }\n');
  output('cc', '-shared', '-fPIC', '-o', `${fs}/foreign.so`, `${fs}/foreign.c`);
  const libraries = `/usr/lib/${archive.cpu}-linux-gnu`;
  for (const path of [`${libraries}/sasl2/libplain.so`, `${libraries}/ossl-modules/fips.so`, '/foreign/libssl.so.3', '/foreign/libz.so.1']) {
    put(fs + path, readFileSync(`${fs}/foreign.so`));
  }
  put(`${fs}/usr/lib/ssl/openssl.cnf`, 'openssl_conf = init\n[init]\nproviders = providers\n[providers]\nfips = fips\n[fips]\nactivate = 1\n');
  for (const variables of ['', `LD_LIBRARY_PATH=/foreign OPENSSL_CONF=/usr/lib/ssl/openssl.cnf SASL_PATH=${libraries}/sasl2`]) {
    for (const client of ['webhook', 'kafka', 'nats', 'jwks']) await (await dial(t, world, client, { variables })).trusts();
  }
});

// ---- the rest of the system

test('archive: the command of a worker gets none of its libraries, and no variable for them', HANG, async t => {
  const { sql, run, start } = worldIn(t, debianRoot(archive), { migrated: true });
  run('rowbell type declare a.b; rowbell subscription add worker jobs --type a.b');
  sql("select rowbell.record('a.b', 'a/1', '{}')");
  run('rowbell-relay --once');
  const worker = start(`env -i PATH="$PATH" DATABASE_URL="$DATABASE_URL" OPENSSL_CONF=/mine \
    rowbell worker jobs -- sh -c 'env; ldd /usr/bin/openssl; echo finished'`);
  const { input: printed } = await worker.prints(/^finished/m);
  assert.deepEqual(printed.match(/^(?!ROWBELL_)[A-Z_]+(?==)/gm).sort(), ['OPENSSL_CONF', 'PATH', 'PWD']);
  assert.match(printed, /^OPENSSL_CONF=\/mine$.*libssl\.so\.3 => (\/usr)?\/lib\//ms);
});

test('archive: the commands of the README and installing.md install it for one user, and for systemd', HANG, () => {
  const fs = debianRoot(archive);
  const section = readFileSync(`${root}docs/setup/installing.md`, 'utf8').split('\n## ').find(part => part.startsWith('The archive'));
  const [forUser, forSystem] = section.match(/(?<=```sh\n).*?(?=```)/gs);
  output('install', '-d', '-o', '65534', `${fs}/home/you`);
  output('cp', archive.file, `${fs}/home/you`);
  const as = (user, script) => output('env', 'HOME=/home/you', 'PATH=/usr/local/bin:/usr/bin', 'unshare', '--mount-proc', `--root=${fs}`,
    '--wd=/home/you', `--setuid=${user}`, 'bash', '-ec', script);
  assert.match(as(65534, forUser), /^rowbell \d/);
  const unpack = readmeBlock('tar -xf').replace(/^docker .*/, 'rm -r rowbell; install -D -t .rowbell/archive rowbell-*.tar.gz');
  assert.match(as(65534, `${unpack}rowbell --version`), /^rowbell \d/);
  // This root has no systemd.
  assert.match(as(0, `${forSystem.replace(/^sudo (system.*)?/gm, '')}\nrowbell --version`), /^rowbell \d/);
  assert.match(as(0, 'cat /usr/local/lib/systemd/system/rowbell-relay@.service'), /=-\/etc\/rowbell\/.*^ExecStart=\/usr\/local\/bin\/rowbell-relay/ms);
  as(0, 'ls /usr/local/lib/sysusers.d/rowbell.conf /usr/local/share/man/man1/rowbell.1');
});

test('archive: each library has a version and a licence, with the texts that it refers to', () => {
  const tree = glibcRoot(archive) + PLACE, documents = `${tree}/share/doc/rowbell`;
  const packages = readFileSync(`${documents}/VERSIONS`, 'utf8').match(/^[^#\s]+(?= +\d)/gm);
  const lists = `${archive.glibc}/../../../archives`;
  const files = readdirSync(lists).filter(name => name.endsWith('.list') && packages.includes(name.split('_')[0]))
    .map(name => readFileSync(`${lists}/${name}`, 'utf8')).join('');
  assert.deepEqual(readdirSync(`${tree}/lib/rowbell`).filter(name => !files.includes(`/${name}\n`)), []);
  for (const name of [...packages, 'node-llhttp', 'uthash-dev']) {
    for (const [common] of readFileSync(`${documents}/licenses/${name}.txt`, 'utf8').matchAll(/common-licenses\/[\w.-]*\w/g)) {
      assert.ok(existsSync(`${documents}/licenses/${common}`), `${name} refers to ${common}`);
    }
  }
  assert.ok(existsSync(`${documents}/LICENSE`));
});

test('archive: the build refuses a program or a library that needs a newer glibc', () => {
  for (const [main, culprit] of [['arc4random()', 'program'], ['roll()', 'libdice.so']]) {
    const work = newDirectory();
    put(`${work}/dice.c`, '#include <stdlib.h>\nint roll(void) { return arc4random(); }\n');
    put(`${work}/main.c`, `#include <stdlib.h>\nint roll(void);\nint main(void) { return ${main}; }\n`);
    assert.throws(() => output('sh', '-ec', `cd "$0"; mkdir bin any-linux-gnu; touch dice_1.deb libc6_1.deb
      echo any-linux-gnu/libdice.so >dice_1.list; echo any-linux-gnu/libc.so.6 >libc6_1.list
      cc -shared -fPIC -o any-linux-gnu/libdice.so dice.c
      cc -o bin/program main.c -Lany-linux-gnu -ldice -Wl,--disable-new-dtags,-rpath,'$ORIGIN/../lib/rowbell'
      python3 "$1" . . .`, work, `${root}packaging/archive/bundle.py`), new RegExp(`${culprit} needs GLIBC_2.36 \\(arc4random\\)`));
  }
});
