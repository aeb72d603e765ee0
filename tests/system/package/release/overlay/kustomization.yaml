namespace: rowbell
resources: [../../../../../packaging/kubernetes/base]
components:
  - ../../../../../packaging/kubernetes/monitoring
  - ../../../../../packaging/kubernetes/autoscaling
