{{- include "creto.applyDescription" . -}}
{{- if .Values.ingress.enabled -}}
{{- $v := .Values.ingress -}}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "creto.metadata" (list . "" "ledger") | nindent 2 }}
  annotations: {{ $v.annotations | default dict | toJson }}
spec:
  {{- with $v.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts: [{{ quote $v.host }}]
      {{- with $v.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $v.host }}
      http:
        paths:
          {{- range $v.paths }}
          - path: {{ quote . }}
            pathType: Prefix
            backend:
              service:
                name: {{ include "creto.name" $ | quote }}
                port: {name: https}
          {{- end }}
{{- end }}
