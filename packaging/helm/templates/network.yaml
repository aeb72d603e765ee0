{{- with .Values.networkPolicy }}
{{- if .enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "rowbell.metadata" (list $ "rowbell") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: rowbell}
  policyTypes: [Ingress, Egress]
  ingress:
    {{- with .metricsFrom }}
    - from: {{ toJson . }}
      ports: [{port: admin}]
    {{- end }}
    - ports: [{port: http}] # only gateways and portals have this port
      {{- with .httpFrom }}
      from: {{ toJson . }}
      {{- end }}
  egress: {{ toJson .egress }}
{{- range $component, $egress := dict "gateway" .gatewayEgress "dispatcher" .dispatcherEgress "migrate" .egress }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {{- include "rowbell.metadata" (list $ (print "rowbell-" $component)) | nindent 2 }}
  {{- if eq $component "migrate" }}
  # The migration runs before the other policies are made or changed.
  annotations:
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- end }}
spec:
  podSelector:
    matchLabels: {{ include "rowbell.labels" $component }}
  policyTypes: [Egress]
  egress: {{ toJson $egress }}
{{- end }}
{{- end }}
{{- end }}
