{{- if .Values.gateway.enabled -}}
{{- $name := printf "%s-gateway" (include "creto.name" .) -}}
{{- $gateway := list . "-gateway" "gateway" -}}
{{- $v := .Values.gateway -}}
{{- $scheme := ternary "http" "https" (empty $v.tlsSecret) -}}
{{- /* `helm upgrade --reuse-values` from an older chart has no serviceAccount. */ -}}
{{- $account := $v.serviceAccount | default dict -}}
{{- $accountName := $account.name | default $name -}}
{{- $annotations := $account.annotations | default dict -}}
{{- $pod := include "creto.podMetadata" $gateway | fromYaml -}}
{{- if hasKey $annotations "azure.workload.identity/client-id" -}}
  {{- $_ := merge $pod.labels (dict "azure.workload.identity/use" "true") -}}
{{- end -}}
{{ include "creto.disruptionBudget" $gateway }}
{{- if dig "create" true $account }}
{{- $metadata := include "creto.metadata" $gateway | fromYaml }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ quote $accountName }}
  namespace: {{ quote $metadata.namespace }}
  labels: {{ merge $metadata.labels ($account.labels | default dict) | toJson }}
  annotations: {{ toJson $annotations }}
automountServiceAccountToken: false
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "creto.metadata" $gateway | nindent 2 }}
data:
  gateway.yaml: |
    {{- include "creto.gatewayConfig" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "creto.metadata" (list . "-gateway-pods" "gateway") | nindent 2 }}
spec:
  clusterIP: None
  selector:
    {{- include "creto.selector" $gateway | nindent 4 }}
  ports:
    - {name: metrics, port: 7481, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "creto.metadata" $gateway | nindent 2 }}
  annotations: {{ $v.service.annotations | default dict | toJson }}
spec:
  type: {{ $v.service.type | quote }}
  selector:
    {{- include "creto.selector" $gateway | nindent 4 }}
  ports:
    - {name: {{ $scheme }}, port: 7480, appProtocol: {{ $scheme }}}
---
# Each replica keeps unconfirmed settlements on its own volume.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "creto.metadata" $gateway | nindent 2 }}
spec:
  serviceName: {{ printf "%s-pods" $name | quote }}
  replicas: {{ int $v.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "creto.selector" $gateway | nindent 6 }}
  template:
    metadata:
      {{- toYaml $pod | nindent 6 }}
    spec:
      {{- include "creto.podSpec" $gateway | nindent 6 }}
      serviceAccountName: {{ quote $accountName }}
      terminationGracePeriodSeconds: {{ add $v.preStopSeconds $v.drainSeconds 15 }}
      initContainers:
        - name: bootstrap
          {{- include "creto.container" $gateway | nindent 10 }}
          {{- include "creto.restricted" . | nindent 10 }}
          args: [bootstrap, --copy-from=/mnt/secrets, --copy-to=/run/creto]
          volumeMounts:
            - {name: mounted-secrets, mountPath: /mnt/secrets, readOnly: true}
            - {name: secrets, mountPath: /run/creto}
      containers:
        - name: gateway
          {{- include "creto.container" $gateway | nindent 10 }}
          {{- include "creto.restricted" . | nindent 10 }}
          {{- include "creto.preStop" $v.preStopSeconds | nindent 10 }}
          args: [inference, serve, --config=/etc/creto/config/gateway.yaml, --drain={{ int $v.drainSeconds }}s]
          ports:
            - {name: api, containerPort: 7480}
            - {name: metrics, containerPort: 7481}
          # A gateway answers once it has reached the ledger, and then also during an outage.
          startupProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ upper $scheme }}}
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ upper $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ upper $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 3
          volumeMounts:
            - {name: data, mountPath: /var/lib/creto}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/creto/config, readOnly: true}
            - {name: secrets, mountPath: /run/creto, readOnly: true}
            {{- if $v.providerSecret }}
            - {name: providers, mountPath: /etc/creto/providers, readOnly: true}
            {{- end }}
            {{- if $v.tlsSecret }}
            - {name: tls, mountPath: /etc/creto/tls, readOnly: true}
            {{- end }}
            {{- if $account.tokens }}
            - {name: cloud-tokens, mountPath: /var/run/secrets/creto, readOnly: true}
            {{- end }}
            {{- with $v.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with $v.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "creto.volumes" (list $v.credentialsSecret) | nindent 8 }}
        - name: config
          configMap:
            name: {{ quote $name }}
        {{- with $v.providerSecret }}
        - name: providers
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with $v.tlsSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- with $account.tokens }}
        - name: cloud-tokens
          projected:
            defaultMode: 0440
            sources:
              {{- range $file, $audience := . }}
              - serviceAccountToken: {path: {{ quote $file }}, audience: {{ quote $audience }}, expirationSeconds: 3600}
              {{- end }}
        {{- end }}
  volumeClaimTemplates:
    {{- include "creto.claim" (list "data" $v.storage) | nindent 4 }}
{{- end }}
