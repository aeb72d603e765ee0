{{- with .Values.ingress }}
{{- if and .portalHost (not $.Values.portal.replicas) }}
  {{- fail "ingress.portalHost needs portal.replicas above 0" }}
{{- end }}
{{- if and .gatewayHost (not $.Values.gateway.replicas) }}
  {{- fail "ingress.gatewayHost needs gateway.replicas above 0" }}
{{- end }}
{{- if or .gatewayHost .portalHost }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {{- include "rowbell.metadata" (list $ "rowbell") | nindent 2 }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- with .tls }}
  tls: {{ toJson . }}
  {{- end }}
  rules:
    {{- with .gatewayHost }}
    # Only these paths, so that the host can be that of your application, whose cookies a callout needs.
    - host: {{ quote . }}
      http:
        paths:
          {{- range list "/events" "/receipts" }}
          - path: {{ . }}
            pathType: Prefix
            backend:
              service: {name: rowbell-gateway, port: {name: http}}
          {{- end }}
    {{- end }}
    {{- with .portalHost }}
    - host: {{ quote . }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: rowbell-portal, port: {name: http}}
    {{- end }}
{{- end }}
{{- end }}
