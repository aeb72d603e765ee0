apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: rowbell
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: rowbell}
  podTargetLabels: [app.kubernetes.io/component]
  endpoints:
    - {port: admin, interval: 15s}
