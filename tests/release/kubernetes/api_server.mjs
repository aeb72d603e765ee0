// A real kube-apiserver with its etcd, on loopback. There are no nodes, so `withKubelet` runs the commands of Jobs.
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { after } from 'node:test';
import { setDefaultCACertificates } from 'node:tls';
import { freePort, path, until } from '../../support/world.mjs';

const home = mkdtempSync(`${tmpdir()}/rowbell-kubernetes-`), token = randomUUID(), servers = [];
const env = { PATH: `${process.env.ROWBELL_TEST_KUBERNETES}:${process.env.PATH}`, HOME: home, KUBECONFIG: `${home}/config` };
let address;
after(async () => {
  await Promise.all(servers.map(server => server.kill('SIGKILL') && once(server, 'exit')));
  rmSync(home, { recursive: true });
});

export const newFolder = () => mkdtempSync(`${home}/folder-`);

export async function api(method, resource, body) {
  const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
  const answer = await fetch(address + resource, {
    method, headers: { 'authorization': `Bearer ${token}`, 'content-type': type }, body: body && JSON.stringify(body),
  });
  const text = await answer.text();
  assert.ok(answer.ok, `${method} ${resource}: ${text}`);
  return text.startsWith('{') ? JSON.parse(text) : text;
}

export async function startApiServer() {
  const [etcd, peer, port] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`, await freePort()];
  const log = openSync(`${home}/log`, 'w'), certificate = `${home}/apiserver.crt`;
  const start = (program, flags) => servers.push(spawn(program, Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`),
    { env, cwd: home, stdio: ['ignore', log, log] }));
  address = `https://127.0.0.1:${port}`;
  writeFileSync(`${home}/key`, generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ type: 'sec1', format: 'pem' }));
  writeFileSync(`${home}/tokens`, `${token},admin,1,system:masters\n`);
  // Each namespace is restricted.
  writeFileSync(`${home}/admission`, JSON.stringify({
    apiVersion: 'apiserver.config.k8s.io/v1', kind: 'AdmissionConfiguration',
    plugins: [{ name: 'PodSecurity', configuration: {
      apiVersion: 'pod-security.admission.config.k8s.io/v1', kind: 'PodSecurityConfiguration', defaults: { enforce: 'restricted' } } }],
  }));
  writeFileSync(env.KUBECONFIG, JSON.stringify({
    'apiVersion': 'v1', 'kind': 'Config', 'current-context': 'test',
    'clusters': [{ name: 'test', cluster: { 'server': address, 'certificate-authority': certificate } }],
    'users': [{ name: 'test', user: { token } }], 'contexts': [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
  }), { mode: 0o600 });
  start('etcd', { 'listen-client-urls': etcd, 'advertise-client-urls': etcd, 'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer, 'initial-cluster': `default=${peer}` });
  start('kube-apiserver', {
    'etcd-servers': etcd, 'bind-address': '127.0.0.1', 'advertise-address': '127.0.0.1', 'secure-port': port, 'cert-dir': home,
    'endpoint-reconciler-type': 'none', 'service-cluster-ip-range': '10.0.0.0/24', 'token-auth-file': 'tokens',
    'service-account-key-file': 'key', 'service-account-signing-key-file': 'key', 'service-account-issuer': address,
    'admission-control-config-file': 'admission', 'disable-admission-plugins': 'ServiceAccount', // no controller makes accounts
  });
  await until('the API server', async () => {
    assert.ok(servers.every(({ exitCode }) => exitCode === null), readFileSync(`${home}/log`, 'utf8').slice(-3000));
    if (!existsSync(`${home}/apiserver.key`)) return false; // it is written after the certificate
    setDefaultCACertificates(readFileSync(certificate, 'utf8').match(/-----BEGIN.*?END CERTIFICATE-----/gs));
    return api('GET', '/readyz').catch(() => false);
  }, 3);
  for (const kind of ['ServiceMonitor', 'PrometheusRule']) {
    const plural = `${kind.toLowerCase()}s`, group = 'monitoring.coreos.com';
    const schema = { openAPIV3Schema: { 'type': 'object', 'x-kubernetes-preserve-unknown-fields': true } };
    await api('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', { metadata: { name: `${plural}.${group}` },
      spec: { group, scope: 'Namespaced', names: { kind, plural }, versions: [{ name: 'v1', served: true, storage: true, schema }] } });
    await until(kind, () => api('GET', `/apis/${group}/v1/${plural}`).catch(() => false));
  }
}

/** Runs a script that may call helm and kubectl. */
export async function shell(script, cwd) {
  const child = spawn('bash', ['-eo', 'pipefail', '-c', script], { env, cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  const result = { status: undefined, out: '', error: '' };
  child.stdout.setEncoding('utf8').on('data', text => { result.out += text; });
  child.stderr.setEncoding('utf8').on('data', text => { result.error += text; });
  [result.status] = await once(child, 'close');
  return result;
}

/** The variables that a container would get. */
export async function variablesOf(namespace, { envFrom = [], env: single = [] }) {
  const read = async name => Object.fromEntries(Object.entries((await api('GET', `/api/v1/namespaces/${namespace}/secrets/${name}`)).data)
    .map(([key, value]) => [key, Buffer.from(value, 'base64').toString()]));
  const variables = Object.assign({}, ...await Promise.all(envFrom.map(({ secretRef }) => read(secretRef.name))));
  for (const { name, value = '', valueFrom: { secretKeyRef: from } = {} } of single) {
    const found = from ? (await read(from.name))[from.key] : value.replaceAll('$$', () => '$');
    assert.ok(found !== undefined || from.optional, `the Secret has ${name}`);
    if (found !== undefined) variables[name] = found;
  }
  return variables;
}

/** Runs a pod's command with its variables. Its ConfigMaps are mounted below a new folder. */
async function runPod(namespace, { containers: [container], volumes }) {
  const folder = newFolder();
  for (const { name, mountPath } of container.volumeMounts ?? []) {
    const { configMap } = volumes.find(volume => volume.name === name);
    if (!configMap) continue;
    const { data } = await api('GET', `/api/v1/namespaces/${namespace}/configmaps/${configMap.name}`);
    for (const item of configMap.items) {
      mkdirSync(dirname(`${folder}${mountPath}/${item.path}`), { recursive: true });
      writeFileSync(`${folder}${mountPath}/${item.path}`, data[item.key]);
    }
  }
  const [program, ...words] = container.command.map(word => word.startsWith('/') ? folder + word : word);
  const own = { PATH: path, ROWBELL_DNS_SERVERS: process.env.ROWBELL_DNS_SERVERS };
  return spawnSync(program, words, { env: { ...own, ...await variablesOf(namespace, container) }, cwd: folder, encoding: 'utf8' });
}

/** Like `shell`, but runs each new Job meanwhile. `jobs` has their names and exit statuses, and `log` their output. */
export async function withKubelet(namespace, script, cwd) {
  const jobs = [], list = `/apis/batch/v1/namespaces/${namespace}/jobs`;
  let result, log = '';
  shell(script, cwd).then(ended => { result = ended; });
  await until(script, async () => {
    const hasEnded = Boolean(result);
    for (const { metadata, spec } of (await api('GET', list)).items.filter(job => !job.status.conditions)) {
      const { status, stdout, stderr } = await runPod(namespace, spec.template.spec), now = new Date().toISOString();
      jobs.push(`${metadata.name} ${status}`);
      log += stderr + stdout;
      const conditions = (status === 0 ? ['SuccessCriteriaMet', 'Complete'] : ['FailureTarget', 'Failed']).map(type => ({ type, status: 'True' }));
      await api('PATCH', `${list}/${metadata.name}/status`,
        { status: { startTime: now, conditions, ...status === 0 ? { succeeded: 1, completionTime: now } : { failed: 1 } } });
    }
    return hasEnded;
  }, 3);
  return { ...result, jobs, log };
}
