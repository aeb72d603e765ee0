// The chart, with the commands of docs/setup/kubernetes.md.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { before, describe, test } from 'node:test';
import { load, loadAll } from 'js-yaml';
import { api, newFolder, shell, startApiServer, variablesOf, withKubelet } from './api_server.mjs';
import { blocks, root, world } from '../../support/world.mjs';

const [VALUES] = blocks('docs/setup/kubernetes.md', 'yaml'), [INSTALL, TAKE_OVER, TEMPLATE] = blocks('docs/setup/kubernetes.md', 'sh');
const UPGRADE = INSTALL.trim().split('\n').at(-1), BOTH = ['rowbell-migrate 0', 'rowbell-release 0'];
const [ROLLBACK] = /(?<=`)helm [^`]*rollback[^`]*/.exec(readFileSync(`${root}docs/setup/kubernetes.md`, 'utf8'));
const LAST_KUSTOMIZE = 'e290f430';
const TABLES = 'tables: {orders: {}}\n', PARTNER = 'subscriptions: {partner: {kind: webhook, url: "https://partner.example/", types: [orders.*]}}\n';
const KEY = Buffer.alloc(32, 2).toString('base64');
const containerOf = workload => workload.spec.template.spec.containers[0];

/** The reader's folder and database. The guide's namespace is replaced. */
async function site(t, namespace, { roles }) {
  const database = await world(t, 'create table orders (id int primary key)', [], { migrated: false, roles }), folder = newFolder();
  const write = (name, text) => writeFileSync(`${folder}/${name}`, text);
  symlinkSync(root, `${folder}/rowbell`);
  write('values.yaml', VALUES);
  write('rowbell.yaml', TABLES + PARTNER);
  write('production.env', `DATABASE_URL=${database.url}\nROWBELL_ENVIRONMENT=production\nROWBELL_SECRET_KEY=${KEY}\n`);
  const run = async (script, expected = 0) => {
    const result = await withKubelet(namespace, script.replace(/(-n|namespace) rowbell/g, `$1 ${namespace}`), folder);
    assert.equal(result.status, expected, `${script}\n${result.error}${result.log}`);
    return result;
  };
  const all = async (group, plural) => Object.fromEntries((await api('GET', `/${group}/namespaces/${namespace}/${plural}`)).items
    .map(item => [item.metadata.name.replace('rowbell-', ''), item]));
  return {
    ...database, folder, write, run, all, deployments: () => all('apis/apps/v1', 'deployments'),
    secrets: (...names) => run(names.map(name => `kubectl -n rowbell create secret generic ${name} --from-env-file production.env`).join('\n')),
    // The level is enforced only on pods, and no controller makes them here.
    async admitsPods() {
      const workloads = [...Object.values(await all('apis/apps/v1', 'deployments')), ...Object.values(await all('apis/batch/v1', 'jobs'))];
      const admit = spec => api('POST', `/api/v1/namespaces/${namespace}/pods?dryRun=All`, { metadata: { name: 'pod' }, spec });
      assert.equal(workloads.length, 6);
      for (const { spec: { template: { spec } } } of workloads) {
        await admit(spec);
        await assert.rejects(admit({ ...spec, securityContext: {} }), /violates PodSecurity \\"restricted/);
        assert.equal(spec.containers[0].securityContext.readOnlyRootFilesystem, true);
        assert.equal(spec.automountServiceAccountToken, false);
      }
    },
  };
}

describe('the chart', { skip: !process.env.ROWBELL_TEST_KUBERNETES && 'needs micromamba' }, () => {
  before(startApiServer);

  test('it passes helm lint, and wrong values are refused', async () => {
    const helm = words => shell(`helm ${words} packaging/helm`, root);
    for (const values of ['', `-f ${import.meta.dirname}/all-options.yaml`]) {
      const { status, out } = await helm(`lint --strict --set file=tables: ${values}`);
      assert.equal(status, 0, out);
    }
    for (const [values, message] of [
      ['file=', /give your rowbell.yaml/], ['relay.replica=3', /replica/], ['relay.replicas=two', /replicas/],
      ['gateway.autoscaling.enabled=true', /autoscaling/], ['ingress.portalHost=a.example', /portal.replicas/], ['files./a=b', /\/a/],
      ['relay.autoscaling.enabled=true,relay.replicas=6', /relay.replicas must be from 1 to relay.autoscaling.maxReplicas, which is 4/],
      ['dispatcher.autoscaling.enabled=true,dispatcher.replicas=0', /dispatcher.replicas must be from 1/],
    ]) {
      const { status, error } = await helm(`template --set file=tables: --set ${values}`);
      assert.equal(status, 1, values);
      assert.match(error, message);
    }
  });

  test('a copy of the chart works alone, and relays and gateways get all their variables of the one Secret', async () => {
    const { status, out, error } = await shell(`cp -r ${root}packaging/helm chart; test -z "$(find chart -type l)"
      helm template chart --set file=tables:,secret=one,monitoring.alerts=true,monitoring.dashboard=true`, newFolder());
    assert.equal(status, 0, error);
    const surface = readFileSync(`${root}tests/release/surface/surface.txt`, 'utf8');
    for (const program of ['rowbell-relay', 'rowbell-gateway']) {
      const { env, envFrom } = containerOf(loadAll(out).find(object => object?.kind === 'Deployment' && object.metadata.name === program));
      const read = surface.match(new RegExp(`(?<=^variable ${program} )\\w+$`, 'gm')).filter(name => !/^ROWBELL_(CHECK|ONCE)$/.test(name));
      const given = new Set(env.map(({ name }) => name.replace(/_FILE$/, '')).filter(name => !name.startsWith('PG')));
      assert.deepEqual([given, envFrom], [new Set(read), undefined]);
      assert.ok(!given.has('ROWBELL_SECRET_KEY'));
    }
  });

  test('one Secret and the login of production.md: installs, upgrades, refuses and rolls back', async t => {
    const { run, write, sql, env, deployments, admitsPods } = await site(t, 'one', { roles: false });
    const image = async () => containerOf((await deployments()).dispatcher).image.split(':')[1];
    assert.deepEqual((await run(INSTALL)).jobs, BOTH);
    await admitsPods();

    const { portal, ...running } = await deployments();
    assert.deepEqual([portal.spec.replicas, containerOf(portal).envFrom], [0, [{ secretRef: { name: 'rowbell-portal' } }]]);
    for (const [name, deployment] of Object.entries(running)) {
      const variables = await variablesOf('one', containerOf(deployment));
      assert.equal(variables.ROWBELL_SECRET_KEY, name === 'dispatcher' ? KEY : undefined);
      const { status, stderr } = spawnSync(containerOf(deployment).command[0], ['--check'],
        { env: { ...variables, PATH: env.PATH, ROWBELL_DNS_SERVERS: env.ROWBELL_DNS_SERVERS }, encoding: 'utf8' });
      assert.equal(status, name === 'gateway' ? 5 : 0, stderr); // the callout does not run
    }

    const jobsAfterOrder = id => {
      sql(`insert into orders values (${id})`);
      spawnSync('rowbell-relay', ['--once'], { env });
      return sql(`select jobs_open, jobs_held from rowbell.subscription_health where name = 'partner'`);
    };
    write('rowbell.yaml', TABLES);
    assert.deepEqual((await run(`${UPGRADE} --set image.tag=second`)).jobs, BOTH);
    assert.equal(jobsAfterOrder(1), '0|1', 'a deleted webhook is stopped, and not pruned');

    write('rowbell.yaml', 'tables: {misspelt: {}}');
    assert.deepEqual((await run(`${UPGRADE} --set image.tag=third`, 1)).jobs, ['rowbell-migrate 0', 'rowbell-release 2']);
    assert.equal(await image(), 'third', 'a refused file holds back no pod');

    sql(`insert into rowbell.migrations (name, version, compatible_from, checksum) values ('9999_later', 9999, 9999, 'x')`);
    assert.deepEqual((await run(`${ROLLBACK} 2`, 1)).jobs, ['rowbell-migrate 4']);
    assert.equal(await image(), 'third', 'pods that cannot use the schema do not start');

    sql('update rowbell.migrations set compatible_from = 1 where version = 9999');
    const { jobs, log } = await run(`${ROLLBACK} 1`);
    assert.deepEqual(jobs, BOTH);
    assert.match(log, /newer version 9999/);
    assert.equal(jobsAfterOrder(2), '1|1', 'the webhook gets jobs again; a dispatcher would release the held one');
  });

  test('all options, and the login of fleet.md', async t => {
    const { run, write, folder, sql, secrets, all, deployments, admitsPods } = await site(t, 'all', { roles: true });
    mkdirSync(`${folder}/schemas`);
    write('schemas/paid.json', '{"type": "object", "title": "Paid"}');
    write('rowbell.yaml', `${TABLES}types: {order.paid: {schema: schemas/paid.json}}`);
    await run('kubectl create namespace rowbell');
    await secrets('deployer', 'rowbell-portal');
    const files = String.raw`--set-file 'files.schemas/paid\.json=schemas/paid.json'`;
    assert.deepEqual((await run(`${UPGRADE} -f ${import.meta.dirname}/all-options.yaml ${files}`)).jobs, BOTH);
    await admitsPods();
    assert.equal(sql(`select nspowner::regrole from pg_namespace where nspname = 'rowbell'`), 'rowbell_owner');
    assert.match(sql('select rowbell.export()'), /"Paid"/);

    const { migrate, release } = await all('apis/batch/v1', 'jobs');
    assert.deepEqual([migrate, release].map(job => [containerOf(job).command.at(-1), job.spec.activeDeadlineSeconds]),
      [['--skip-broken', 200], ['--skip-broken', undefined]]);

    const { dispatcher, gateway, portal } = await deployments(), { spec: pod } = dispatcher.spec.template;
    assert.deepEqual(pod.topologySpreadConstraints[0].labelSelector, dispatcher.spec.selector);
    assert.deepEqual([pod.containers[0].image, pod.containers[0].resources.limits.memory], ['registry.example/rowbell:20270109', '2Gi']);
    const given = Object.fromEntries(containerOf(gateway).env.map(({ name, value }) => [name, value]));
    assert.deepEqual([given.ROWBELL_MAX_CONNECTIONS, given.ROWBELL_ALLOW_ANONYMOUS, given.ROWBELL_LOG_FORMAT], ['1000000', 'false', 'logfmt']);
    assert.equal((await variablesOf('all', containerOf(portal))).ROWBELL_NAME, 'Shop: "$(HOME)" {{ .Values }}');

    const monitoring = name => readFileSync(`${root}packaging/monitoring/${name}`, 'utf8');
    assert.deepEqual((await all('apis/monitoring.coreos.com/v1', 'prometheusrules')).rowbell.spec, load(monitoring('alerts.yml')));
    assert.equal((await all('api/v1', 'configmaps')).dashboard.data['rowbell.json'], monitoring('dashboard.json'));
    const { spec: scaler } = (await all('apis/autoscaling/v2', 'horizontalpodautoscalers')).dispatcher;
    assert.deepEqual([scaler.minReplicas, scaler.maxReplicas], [3, 20]);
    assert.deepEqual(scaler.metrics[0].external.metric.selector, { matchExpressions: [{ key: 'lane', operator: 'NotIn', values: ['worker'] }] });
    const { rowbell: ingress } = await all('apis/networking.k8s.io/v1', 'ingresses');
    assert.equal(ingress.metadata.annotations['nginx.ingress.kubernetes.io/proxy-buffering'], 'off');
    assert.deepEqual(ingress.spec.rules.map(({ http }) => http.paths[0].backend.service.name), ['rowbell-gateway', 'rowbell-portal']);
    const policies = await all('apis/networking.k8s.io/v1', 'networkpolicies');
    assert.deepEqual(Object.keys(policies), ['rowbell', 'dispatcher', 'gateway']);
    assert.deepEqual(policies.gateway.spec.egress.at(-1), { to: [{ namespaceSelector: {} }], ports: [{ protocol: 'TCP' }] });
  });

  test('with the default values, Helm takes over the objects of kustomize', async t => {
    const { run, write, secrets, all, deployments, admitsPods } = await site(t, 'old', { roles: true });
    write('kustomization.yaml', 'namespace: old\nresources: [packaging/kubernetes/base]');
    write('values.yaml', '');
    await run(`git -C rowbell archive ${LAST_KUSTOMIZE} packaging/kubernetes | tar -x; kubectl create namespace rowbell; kubectl apply -k .`);
    await secrets('rowbell-apply');
    const kept = async () => {
      const workloads = Object.values(await deployments()).filter(({ metadata }) => metadata.name !== 'rowbell-apply');
      for (const container of workloads.map(containerOf)) {
        delete container.image;
        for (const list of [container.env, container.ports]) list.sort((a, b) => a.name.localeCompare(b.name));
      }
      const others = await Promise.all([all('api/v1', 'services'), all('apis/policy/v1', 'poddisruptionbudgets')]);
      return [...workloads, ...others.flatMap(Object.values)].map(({ metadata: { uid }, spec }) => ({ uid, spec }));
    };
    const earlier = await kept();
    assert.equal(earlier.length, 11);
    assert.deepEqual((await run(TAKE_OVER)).jobs, BOTH);
    assert.deepEqual(await kept(), earlier);
    await admitsPods();

    // kubectl still owns these fields too.
    const relay = async () => (({ relay }) => [relay.spec.replicas, containerOf(relay).resources.limits.memory])(await deployments());
    assert.deepEqual((await run(`${UPGRADE} --set relay.replicas=3,relay.resources.limits.memory=2Gi`)).jobs, BOTH);
    assert.deepEqual(await relay(), [3, '2Gi']);
    await run('kubectl -n rowbell scale deployment rowbell-relay --replicas 5');
    assert.deepEqual((await run(ROLLBACK)).jobs, BOTH);
    assert.deepEqual(await relay(), [2, '1Gi']);
  });

  test('helm template serves kustomize, also for a second image', async t => {
    const { run, write, secrets, admitsPods } = await site(t, 'rendered', { roles: false });
    await run('kubectl create namespace rowbell');
    await secrets('rowbell');
    for (const tag of ['first', 'second']) {
      write('kustomization.yaml', `resources: [rendered.yaml]\nimages: [{name: registry.example/rowbell, newTag: ${tag}}]`);
      assert.deepEqual((await run(TEMPLATE)).jobs, BOTH);
    }
    await admitsPods();
  });
});
