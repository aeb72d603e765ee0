{{- range $process := list "relay" "dispatcher" }}
{{- $own := get $.Values $process }}
{{- if $own.autoscaling.enabled }}
{{- if not (and (ge (int $own.replicas) 1) (le (int $own.replicas) (int $own.autoscaling.maxReplicas))) }}
  {{- fail (printf "%s.replicas must be from 1 to %[1]s.autoscaling.maxReplicas, which is %v" $process $own.autoscaling.maxReplicas) }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "rowbell.metadata" (list $ (print "rowbell-" $process)) | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: rowbell-{{ $process }}}
  minReplicas: {{ $own.replicas }}
  maxReplicas: {{ $own.autoscaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric:
          {{- if eq $process "relay" }}
          # Each relay reports the whole backlog, so the adapter must take the maximum.
          name: rowbell_events_pending
          {{- else }}
          # Kubernetes adds up the lanes. More dispatchers cannot help workers, nor the failing endpoints that the gauge leaves out.
          name: rowbell_backlog_due_jobs
          selector:
            matchExpressions: [{key: lane, operator: NotIn, values: [worker]}]
          {{- end }}
        target: {type: AverageValue, averageValue: "{{ int $own.autoscaling.backlog }}"}
{{- end }}
{{- end }}
