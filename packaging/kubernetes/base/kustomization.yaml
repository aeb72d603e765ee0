# Use this base from an overlay that sets the namespace and the image. See docs/setup/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - apply.yaml
  - relay.yaml
  - dispatcher.yaml
  - gateway.yaml
  - portal.yaml
  - admin.yaml
  - network.yaml
configMapGenerator:
  - {name: rowbell-file, files: [rowbell.yaml]}
labels:
  - pairs: {app.kubernetes.io/name: rowbell}
    includeSelectors: true
patches:
  - path: process.yaml
    target: {kind: Deployment, name: "rowbell-(relay|dispatcher|gateway|portal)"}
replicas:
  - {name: rowbell-portal, count: 0}
