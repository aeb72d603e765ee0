# One relay for every 5,000 waiting events. Each relay reports the whole backlog, so the adapter must use max(), not sum().
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: rowbell-relay
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: rowbell-relay}
  minReplicas: 2
  maxReplicas: 4
  metrics:
    - type: External
      external:
        metric: {name: rowbell_events_pending}
        target: {type: AverageValue, averageValue: "5000"}
---
# One dispatcher for every 1,000 due webhooks. The gauge leaves out failing endpoints, because more dispatchers cannot help them.
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: rowbell-dispatcher
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: rowbell-dispatcher}
  minReplicas: 2
  maxReplicas: 8
  metrics:
    - type: External
      external:
        metric:
          name: rowbell_backlog_due_jobs
          selector:
            matchLabels: {lane: webhook}
        target: {type: AverageValue, averageValue: "1000"}
