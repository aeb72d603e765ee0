{{- $keys := .Files.Get "shared-keys.yaml" | fromYaml }}
{{- $shares := dict "relay" (concat $keys.both $keys.relay) "dispatcher" "all" "gateway" (concat $keys.both $keys.gateway) }}
{{- $ports := dict "gateway" 8080 "portal" 8090 }}

{{- define "rowbell.processContainer" -}}
command: [rowbell-{{ .process }}]
ports:
  - {name: admin, containerPort: 9090}
  {{- if .port }}
  - {name: http, containerPort: {{ .port }}}
# Keep accepting clients until the ingress has removed this pod.
lifecycle:
  preStop:
    exec: {command: [sleep, "5"]}
  {{- end }}
# /healthz ignores the database, so an outage restarts no running pod.
livenessProbe:
  httpGet: {path: /healthz, port: admin}
  timeoutSeconds: 5
readinessProbe:
  httpGet: {path: /readyz, port: admin}
  periodSeconds: 5
  timeoutSeconds: 3
{{- end }}

{{- range $process := list "relay" "dispatcher" "gateway" "portal" }}
{{- $name := print "rowbell-" $process }}
{{- $labels := include "rowbell.labels" $process }}
{{- $port := get $ports $process }}
{{- $own := deepCopy (get $.Values $process) }}
{{- if not (hasKey $.Values.env "ROWBELL_LOG_FORMAT") }}
  {{- $_ := merge $own (dict "env" (dict "ROWBELL_LOG_FORMAT" "json")) }}
{{- end }}
{{- $env := dict "ROWBELL_ADMIN_LISTEN" "[::]:9090" }}
{{- with $port }}
  {{- $_ := set $env "ROWBELL_LISTEN" (print "[::]:" .) }}
{{- end }}
{{- $spread := list }}
{{- range $.Values.topologySpread }}
  {{- $spread = append $spread (merge (dict "labelSelector" (dict "matchLabels" (fromYaml $labels))) .) }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "rowbell.metadata" (list $ $name) | nindent 2 }}
spec:
  {{- if not ($own.autoscaling).enabled }}
  replicas: {{ $own.replicas }}
  {{- end }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels: {{ $labels }}
  template:
    {{- include "rowbell.pod" (dict "root" $ "component" $process "own" $own "secret" $name "shares" (get $shares $process) "env" $env
          "container" (include "rowbell.processContainer" (dict "process" $process "port" $port) | fromYaml)
          "spec" (dict "terminationGracePeriodSeconds" $.Values.terminationGracePeriodSeconds "topologySpreadConstraints" $spread))
        | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "rowbell.metadata" (list $ $name) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ $labels }}
{{- if $port }}
---
apiVersion: v1
kind: Service
metadata: {{- include "rowbell.metadata" (list $ $name) | nindent 2 }}
spec:
  selector: {{ $labels }}
  ports:
    - {name: http, port: {{ $port }}, targetPort: http}
{{- end }}
{{- end }}
