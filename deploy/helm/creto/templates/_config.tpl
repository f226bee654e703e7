{{/* The configuration files. The chart's own settings override those in the values. */}}

{{- define "creto.ledgerConfig" -}}
{{- $own := dict "listen" (dict "peer" ":7400" "grpc" ":7401" "read" ":7402" "metrics" ":7403" "api" ":7404" "health" ":7406") -}}
{{- if .Values.serviceMonitor.enabled -}}
  {{- $_ := set $own "health_metrics" true -}}
{{- end -}}
{{- if and (or .Values.ingress.enabled (.Values.route).enabled) (not .Values.url) -}}
  {{- $_ := set $own "console" (dict "url" (printf "https://%s" .Values.ingress.host)) -}}
{{- end -}}
{{- if .Values.ledger.apiTLSSecret -}}
  {{- $_ := set $own "api_tls" (dict "cert" "/etc/creto/tls/tls.crt" "key" "/etc/creto/tls/tls.key") -}}
{{- end -}}
{{- if .Values.backup.enabled -}}
  {{- $dirs := dict "dir" "/var/backups/creto/state" "keyring_dir" "/var/backups/creto/keyrings" -}}
  {{- $_ := set $own "backup" (merge $dirs (pick .Values.backup "every" "keep")) -}}
{{- end -}}
{{- mergeOverwrite (deepCopy (.Values.ledger.config | default dict)) $own | toYaml -}}
{{- end -}}

{{- define "creto.gatewayConfig" -}}
{{- $cluster := dict "addresses" (include "creto.addresses" . | splitList ",") "ca_file" "/run/creto/ca.pem" "key_file" "/run/creto/gateway.key" "token_file" "/run/creto/gateway.token" -}}
{{- $own := dict "listen" ":7480" "data_dir" "/var/lib/creto/gateway" "cluster" $cluster "tls" (dict "disabled" true) -}}
{{- if .Values.gateway.tlsSecret -}}
  {{- $_ := set $own "tls" (dict "cert_file" "/etc/creto/tls/tls.crt" "key_file" "/etc/creto/tls/tls.key") -}}
{{- end -}}
{{- if .Values.serviceMonitor.enabled -}}
  {{- $_ := set $own "metrics_listen" ":7481" -}}
{{- end -}}
{{- mergeOverwrite (deepCopy .Values.gateway.config) $own | toYaml -}}
{{- end -}}

{{- define "creto.sandboxConfig" -}}
{{- .Values.sandbox.config | default dict | toYaml -}}
{{- end -}}
