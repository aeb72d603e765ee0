{{/* Takes a component. These labels are selectors, and Kubernetes refuses to change the selector of a Deployment. */}}
{{- define "rowbell.labels" -}}
{app.kubernetes.io/name: rowbell, app.kubernetes.io/component: {{ . }}}
{{- end }}

{{/* Takes a list: the chart, a name, and perhaps further labels. Each object says its namespace, for `helm template`. */}}
{{- define "rowbell.metadata" -}}
name: {{ index . 1 }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{ merge (dict "app.kubernetes.io/name" "rowbell") (index (append . dict) 2) | toJson }}
{{- end }}

{{/* Takes a path of `files`. A ConfigMap's keys have no slashes. */}}
{{- define "rowbell.fileKey" -}}
{{ sha256sum . | trunc 8 }}-{{ base . }}
{{- end }}

{{/*
The template of every pod. Takes a dict:
  root       the chart
  component  its label
  own        its section of the values
  secret     its Secret, unless its section names one
  shares     what it gets of the common Secret instead: "all", a list of keys, or nothing
  env        the variables that the chart depends on
  container  further fields of the container
  spec       further fields of the pod
*/}}
{{- define "rowbell.pod" -}}
{{- $values := .root.Values }}
{{- $isShared := and $values.secret .shares (not .own.secret) }}
{{- $keys := and $isShared (kindIs "slice" .shares) .shares | default list }}
{{- $env := dict }}
{{- range list $values.env .own.env .env }}
  {{- range $name, $value := . }}
    {{- $_ := set $env $name (kindIs "string" $value | ternary $value (toJson $value)) }}
  {{- end }}
{{- end -}}
metadata:
  labels: {{ include "rowbell.labels" .component }}
  {{- with $values.podAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  # Service links would add variables named ROWBELL_*.
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65534
    runAsGroup: 65534
    seccompProfile: {type: RuntimeDefault}
  {{- with $values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- range $field, $value := merge dict .spec (pick $values "nodeSelector" "tolerations") (pick .own "serviceAccountName" "volumes") }}
  {{- if not (has $value (list "" list dict)) }}
  {{ $field }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
  containers:
    - name: rowbell
      {{- $tag := $values.image.tag | default .root.Chart.AppVersion }}
      image: {{ printf "%s:%s" $values.image.repository (kindIs "string" $tag | ternary $tag (toJson $tag)) | quote }}
      {{- if not $keys }}
      envFrom:
        - secretRef: {name: {{ .own.secret | default (and $isShared $values.secret) | default .secret | quote }}}
      {{- end }}
      env:
        {{- range $name, $value := $env }}
        - {name: {{ quote $name }}, value: {{ replace "$" "$$" $value | toJson }}}
        {{- end }}
        {{- range $keys }}
        {{- if not (hasKey $env .) }}
        - name: {{ . }}
          valueFrom:
            secretKeyRef: {name: {{ quote $values.secret }}, key: {{ . }}, optional: {{ ne . "DATABASE_URL" }}}
        {{- end }}
        {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      {{- range $field, $value := merge dict .container (pick .own "resources" "volumeMounts") }}
      {{ $field }}: {{ toJson $value }}
      {{- end }}
{{- end }}
