# A value for each option of the chart.
image: {repository: registry.example/rowbell, tag: 20270109, pullSecrets: [registry]}
env: {ROWBELL_LOG_LEVEL: debug}
podAnnotations: {example.com/team: shop}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: spot, operator: Exists}]
topologySpread: [{topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]
terminationGracePeriodSeconds: 60
releaseFlags: [--check-environment, --skip-broken]
migrationDeadlineSeconds: 200
release:
  secret: deployer
  volumes: &volumes [{name: ca, secret: {secretName: ca}}]
  volumeMounts: &mounts [{name: ca, mountPath: /etc/ca}]
relay: {autoscaling: {enabled: true, backlog: 1000000}}
dispatcher:
  replicas: 3
  resources: {limits: {memory: 2Gi}}
  autoscaling: {enabled: true, maxReplicas: 20}
  serviceAccountName: sender
  volumes: *volumes
  volumeMounts: *mounts
gateway: {env: {ROWBELL_MAX_CONNECTIONS: 1000000, ROWBELL_ALLOW_ANONYMOUS: false, ROWBELL_LOG_FORMAT: logfmt}}
portal: {replicas: 2, env: {ROWBELL_NAME: 'Shop: "$(HOME)" {{ .Values }}'}}
ingress:
  gatewayHost: app.example
  portalHost: webhooks.example
  className: nginx
  tls: [{hosts: [app.example, webhooks.example], secretName: tls}]
networkPolicy:
  httpFrom: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: ingress}}}]
monitoring: {serviceMonitor: true, alerts: true, dashboard: true, labels: {release: prometheus}}
