{{- include "creto.applyDescription" . -}}
{{- if (.Values.route).enabled -}}
{{- $v := .Values.route -}}
{{- $name := include "creto.name" . -}}
{{- $nodeCerts := not (or .Values.tls .Values.ledger.apiTLSSecret) -}}
{{- if not $v.parentRefs -}}
  {{- fail "route.parentRefs is empty; name a Gateway and its HTTPS listener" -}}
{{- else if and $nodeCerts (not $v.caConfigMap) -}}
  {{- fail "route.caConfigMap is required: the Gateway needs the cluster's CA to verify the nodes" -}}
{{- else if and $nodeCerts (gt (int .Values.ledger.replicas) 5) -}}
  {{- fail "a BackendTLSPolicy can name only five pods; set ledger.apiTLSSecret to a certificate for the public host" -}}
{{- end -}}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  {{- include "creto.metadata" (list . "" "ledger") | nindent 2 }}
spec:
  parentRefs: {{ toJson $v.parentRefs }}
  hostnames: [{{ quote .Values.ingress.host }}]
  rules:
    - matches:
        {{- range .Values.ingress.paths }}
        - path: {type: PathPrefix, value: {{ quote . }}}
        {{- end }}
      backendRefs: [{name: {{ quote $name }}, port: 7404}]
      {{- with dig "timeout" "0s" $v }}
      timeouts: {request: {{ quote . }}}
      {{- end }}
---
apiVersion: gateway.networking.k8s.io/v1
kind: BackendTLSPolicy
metadata:
  {{- include "creto.metadata" (list . "" "ledger") | nindent 2 }}
spec:
  targetRefs: [{group: "", kind: Service, name: {{ quote $name }}, sectionName: https}]
  validation:
    hostname: {{ quote .Values.ingress.host }}
    {{- with $v.caConfigMap }}
    caCertificateRefs: [{group: "", kind: ConfigMap, name: {{ quote . }}}]
    {{- else }}
    wellKnownCACertificates: System
    {{- end }}
    {{- if $nodeCerts }}
    subjectAltNames:
      {{- range include "creto.addresses" . | splitList "," }}
      - {type: Hostname, hostname: {{ trimSuffix ":7401" . | quote }}}
      {{- end }}
    {{- end }}
{{- end }}
