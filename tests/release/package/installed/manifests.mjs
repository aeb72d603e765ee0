// Checks the manifests on standard input against their schemas, and against the names of our metrics.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { parseAllDocuments } from 'yaml';

const manifests = parseAllDocuments(await text(process.stdin)).map(document => document.toJS());
for (const manifest of manifests) {
  const { apiVersion, kind, metadata, spec } = manifest;
  const schemas = kind === 'ServiceMonitor' ? '@kubernetes-models/prometheus-operator' : 'kubernetes-models';
  const { [kind]: Model } = await import(`${schemas}/${apiVersion}/${kind}`);
  new Model(manifest).validate();
  for (const { external, pods } of spec?.metrics ?? []) {
    const table = readFileSync(new URL(`../../../../${metadata.name.replace('rowbell-', '')}/metrics.def`, import.meta.url), 'utf8');
    assert.ok(table.includes(`"${(external ?? pods).metric.name}"`), `the metric of ${metadata.name} exists`);
  }
}
const containers = manifests.flatMap(({ spec }) => ['initContainers', 'containers'].flatMap(list => spec?.template?.spec[list] ?? []));
assert.deepEqual(containers.map(({ securityContext }) => securityContext.readOnlyRootFilesystem), Array(6).fill(true));
const listeners = containers.flatMap(({ env }) => env ?? []).filter(({ name }) => name.endsWith('_LISTEN'));
assert.deepEqual(listeners.map(({ value }) => value.split(/:[0-9]/)[0]), Array(6).fill('[::]'), 'probes reach a pod that has only IPv6');
assert.deepEqual(manifests.filter(({ kind }) => kind === 'Job'), [], 'Kubernetes refuses a new image for a Job');
const portal = containers.find(({ command }) => command[0] === 'rowbell-portal');
assert.deepEqual(portal.envFrom, [{ secretRef: { name: 'rowbell-portal' } }], 'the portal shares no Secret');
const deployed = manifests.find(({ kind, metadata }) => kind === 'Deployment' && metadata.name === 'rowbell-portal');
assert.equal(deployed.spec.replicas, deployed.metadata.namespace ? 3 : 0, 'only an overlay starts the portal');
const file = manifests.find(({ kind }) => kind === 'ConfigMap');
const apply = manifests.find(({ metadata }) => metadata.name === 'rowbell-apply').spec;
assert.deepEqual(Object.keys(file.data), ['rowbell.yaml']);
assert.equal(apply.template.spec.volumes[0].configMap.name, file.metadata.name);
assert.deepEqual([apply.replicas, apply.strategy], [1, { type: 'Recreate' }], 'an old file is never applied after a new one');
assert.deepEqual(containers.filter(({ envFrom }) => envFrom?.[0].secretRef.name === 'rowbell-apply'), apply.template.spec.initContainers);
