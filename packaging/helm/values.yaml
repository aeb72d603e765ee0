# docs/setup/kubernetes.md is the guide.

image:
  repository: rowbell
  tag: "" # the default is the chart's version
  pullSecrets: [] # names

# The text of your rowbell.yaml: --set-file file=rowbell.yaml
file: ""
# The schemas and templates that it names, by their paths: --set-file 'files.schemas/paid\.json=schemas/paid.json'
files: {}

# One Secret for all but the portal. Relays and gateways get only their own keys of it.
# If this is empty, each process has a Secret: rowbell-apply, rowbell-relay, rowbell-dispatcher and rowbell-gateway.
secret: ""

# For every pod, also those of the Jobs.
env: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []

# For the pods of each Deployment. The chart adds the labelSelector.
# Example: [{topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway}]
topologySpread: []

# 5 s in which a gateway or portal still accepts clients, ROWBELL_DRAIN (25 s), and 5 s more.
terminationGracePeriodSeconds: 35

# Further flags of `rowbell release`, for both Jobs. Example: [--no-roles, --skip-broken]
releaseFlags: []
# Then the migration is ended, and rolls back. Keep this below Helm's --timeout, which is 300 s by default.
migrationDeadlineSeconds: 270

# The next five sections also take secret, env, volumes, volumeMounts and serviceAccountName.
release: # both Jobs
  resources:
    requests: {cpu: 100m, memory: 64Mi}
    limits: {memory: 512Mi}

relay:
  replicas: 2
  resources: &resources
    requests: {cpu: 100m, memory: 128Mi}
    limits: {memory: 1Gi}
  # One relay for every `backlog` waiting events. `replicas` is then the least number.
  autoscaling: {enabled: false, maxReplicas: 4, backlog: 5000}

dispatcher:
  replicas: 2
  resources: *resources
  # One dispatcher for every `backlog` due jobs.
  autoscaling: {enabled: false, maxReplicas: 8, backlog: 1000}

gateway:
  replicas: 2
  resources: *resources

portal: # its Secret is rowbell-portal
  replicas: 0
  resources: *resources

# There is an Ingress if a host is set.
ingress:
  gatewayHost: ""
  portalHost: ""
  className: ""
  tls: []
  annotations:
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "120" # above two heartbeats

networkPolicy:
  enabled: true
  # Who may scrape the metrics.
  metricsFrom:
    - namespaceSelector:
        matchLabels: {kubernetes.io/metadata.name: monitoring}
  # Who may call gateways and portals. Empty means everybody.
  httpFrom: []
  # Where every pod may connect: DNS, PostgreSQL and PgBouncer.
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53}, {port: 5432}, {port: 6432}]
  gatewayEgress:
    # Redis, and a JWK Set or a callout outside the cluster.
    - ports: [{port: 6379}, {port: 443}]
    # A callout inside it. Narrow this to your application's pods.
    - to: [{namespaceSelector: {}}]
      ports: [{protocol: TCP}]
  # Webhooks can use any port. The dispatcher itself refuses private addresses (--allow-egress, --allow-customer-egress).
  dispatcherEgress:
    - ports: [{protocol: TCP}]

monitoring:
  serviceMonitor: false # needs the Prometheus Operator
  alerts: false # a PrometheusRule with alerts.yml; needs it too
  labels: {} # by which your Prometheus selects these two
  dashboard: false # a ConfigMap with dashboard.json, for Grafana's sidecar
  dashboardLabels: {grafana_dashboard: "1"}
