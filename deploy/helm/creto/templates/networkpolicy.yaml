{{- include "creto.applyDescription" . -}}
{{- if .Values.networkPolicy.enabled -}}
{{- $v := .Values.networkPolicy -}}
{{- $pods := dict -}}
{{- range list "ledger" "gateway" "sandbox" -}}
  {{- $_ := set $pods . (dict "podSelector" (dict "matchLabels" (include "creto.selector" (list $ .) | fromYaml))) -}}
{{- end -}}
{{- $callers := list $pods.ledger $pods.gateway -}}
{{- if .Values.sandbox.enabled -}}
  {{- $namespace := dict "matchLabels" (dict "kubernetes.io/metadata.name" .Values.sandbox.namespace) -}}
  {{- $callers = append $callers (merge (dict "namespaceSelector" $namespace) $pods.sandbox) -}}
{{- end -}}

# A rule without peers would allow everyone, so an empty list gets no rule.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "creto.metadata" (list . "" "ledger") | nindent 2 }}
spec:
  podSelector: {{ toJson $pods.ledger.podSelector }}
  {{- include "creto.egress" (list $v.egress $pods.ledger) | nindent 2 }}
  ingress:
    - from: [{{ toJson $pods.ledger }}]
      ports: [{port: 7400}]
    - from: {{ toJson $callers }}
      ports: [{port: 7401}]
    {{- with $v.clients }}
    - from: {{ toJson . }}
      ports: [{port: 7401}, {port: 7402}, {port: 7404}]
    {{- end }}
    {{- with $v.ingressController }}
    - from: {{ toJson . }}
      ports: [{port: 7404}]
    {{- end }}
    {{- if and .Values.url (not $v.ingressController) }}
    - ports: [{port: 7404}] # the public port
    {{- end }}
    {{- with $v.monitoring }}
    - from: {{ toJson . }}
      ports: [{port: 7403}, {port: 7406}]
    {{- end }}
{{- if .Values.gateway.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "creto.metadata" (list . "-gateway" "gateway") | nindent 2 }}
spec:
  podSelector: {{ toJson $pods.gateway.podSelector }}
  {{- include "creto.egress" (list (concat ($v.egress | default list) ($v.gatewayEgress | default list)) $pods.ledger) | nindent 2 }}
  ingress:
    - from: {{ concat (rest $callers) ($v.clients | default list) | toJson }}
      ports: [{port: 7480}]
    {{- with $v.monitoring }}
    - from: {{ toJson . }}
      ports: [{port: 7481}]
    {{- end }}
{{- end }}
{{- if .Values.sandbox.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "creto.metadata" (list . "-sandbox" "sandbox") | nindent 2 }}
spec:
  podSelector: {{ toJson $pods.sandbox.podSelector }}
  policyTypes: [Ingress]
{{- end }}
{{- end }}
