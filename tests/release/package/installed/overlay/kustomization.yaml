namespace: rowbell
resources: [../../../../../packaging/kubernetes/base]
components:
  - ../../../../../packaging/kubernetes/monitoring
  - ../../../../../packaging/kubernetes/autoscaling
configMapGenerator:
  - {name: rowbell-file, behavior: replace, literals: ['rowbell.yaml=tables: {posts: }']}
replicas: [{name: rowbell-portal, count: 3}]
