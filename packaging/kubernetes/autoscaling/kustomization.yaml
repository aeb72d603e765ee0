# Optional. Needs an adapter that serves Prometheus metrics as external metrics.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [autoscalers.yaml]
patches:
  - target: {kind: Deployment, name: "rowbell-(relay|dispatcher)"}
    patch: '[{"op": "remove", "path": "/spec/replicas"}]'
