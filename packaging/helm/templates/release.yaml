{{- /*
The release step, in two hooks. Old processes cannot return after a migration. So only the migration runs before the pods are
replaced, and a file that is refused fails the release after that.
*/}}
{{- $own := .Values.release }}
{{- $items := list (dict "key" "rowbell.yaml" "path" "rowbell.yaml") }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "rowbell.metadata" (list . "rowbell-file") | nindent 2 }}
data:
  # Required, because an empty file would stop every subscription.
  rowbell.yaml: {{ required "give your rowbell.yaml: --set-file file=rowbell.yaml" .Values.file | toJson }}
  {{- range $path, $text := .Values.files }}
  {{- $key := include "rowbell.fileKey" $path }}
  {{- $items = append $items (dict "key" $key "path" $path) }}
  {{ quote $key }}: {{ toJson $text }}
  {{- end }}

{{- $volume := dict "name" "file" "configMap" (dict "name" "rowbell-file" "items" $items) }}
{{- $mount := dict "name" "file" "mountPath" "/etc/rowbell" "readOnly" true }}
{{- range $job := list "migrate" "release" }}
{{- $when := "pre" }}
{{- /* As process 1, the command ignores SIGTERM. It can be killed at any time. */}}
{{- $spec := dict "restartPolicy" "Never" "terminationGracePeriodSeconds" 1 }}
{{- $container := dict "command" (concat (list "rowbell" "release" "--schema-only") $.Values.releaseFlags) }}
{{- if eq $job "release" }}
  {{- $when = "post" }}
  {{- $_ := set $spec "volumes" (prepend ($own.volumes | default list) $volume) }}
  {{- $container = dict "command" (concat (list "rowbell" "release" "--file" "/etc/rowbell/rowbell.yaml") $.Values.releaseFlags)
        "volumeMounts" (prepend ($own.volumeMounts | default list) $mount) }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata: {{- include "rowbell.metadata" (list $ (print "rowbell-" $job)) | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $when }}-install,{{ $when }}-upgrade,{{ $when }}-rollback
    # The Job stays until the next release, so that its report can be read.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  backoffLimit: 2
  {{- if eq $job "migrate" }}
  # A migration that commits after Helm has given up would end the old pods, and no new ones would come.
  activeDeadlineSeconds: {{ int $.Values.migrationDeadlineSeconds }}
  {{- end }}
  # A wrong file or variable, and a schema that refuses this release, would fail again.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {operator: In, values: [2, 4]}
  template:
    {{- include "rowbell.pod" (dict "root" $ "component" $job "own" $own "secret" "rowbell-apply" "shares" "all" "env" dict
          "container" $container "spec" $spec) | nindent 4 }}
{{- end }}
