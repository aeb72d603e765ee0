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
    const table = readFileSync(new URL(`../../../${metadata.name.replace('rowbell-', '')}/metrics.def`, import.meta.url), 'utf8');
    assert.ok(table.includes(`"${(external ?? pods).metric.name}"`), `the metric of ${metadata.name} exists`);
  }
}
const containers = manifests.flatMap(({ spec }) => spec?.template?.spec.containers ?? []);
assert.deepEqual(containers.map(({ securityContext }) => securityContext.readOnlyRootFilesystem), [true, true, true, true, true]);
const portal = containers.find(({ command }) => command[0] === 'rowbell-portal');
assert.deepEqual(portal.envFrom, [{ secretRef: { name: 'rowbell-portal' } }], 'the portal shares no Secret');
const deployed = manifests.find(({ kind, metadata }) => kind === 'Deployment' && metadata.name === 'rowbell-portal');
assert.equal(deployed.spec.replicas, deployed.metadata.namespace ? 3 : 0, 'only an overlay starts the portal');
const [file, job] = ['ConfigMap', 'Job'].map(wanted => manifests.find(({ kind }) => kind === wanted));
assert.deepEqual(Object.keys(file.data), ['rowbell.yaml']);
assert.equal(job.spec.template.spec.volumes[0].configMap.name, file.metadata.name);
