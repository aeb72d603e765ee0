# The metrics of all processes, including those that are not ready.
apiVersion: v1
kind: Service
metadata: {{- include "rowbell.metadata" (list . "rowbell-admin") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: rowbell}
  ports:
    - {name: admin, port: 9090, targetPort: admin}

{{- with .Values.monitoring }}
{{- if .serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata: {{- include "rowbell.metadata" (list $ "rowbell" .labels) | nindent 2 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: rowbell}
  podTargetLabels: [app.kubernetes.io/component]
  endpoints:
    - {port: admin, interval: 15s}
{{- end }}
{{- if .alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {{- include "rowbell.metadata" (list $ "rowbell" .labels) | nindent 2 }}
spec: {{- $.Files.Get "monitoring/alerts.yml" | nindent 2 }}
{{- end }}
{{- if .dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata: {{- include "rowbell.metadata" (list $ "rowbell-dashboard" .dashboardLabels) | nindent 2 }}
data:
  rowbell.json: {{ $.Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
{{- end }}
