{{- include "creto.applyDescription" . -}}
{{- $name := include "creto.name" . -}}
{{- $ledger := list . "" "ledger" -}}
{{- $backups := ternary (pick .Values.backup "state" "keyrings") dict .Values.backup.enabled -}}
{{ include "creto.seedAccess" $ledger }}
---
{{ include "creto.disruptionBudget" $ledger }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "creto.metadata" $ledger | nindent 2 }}
data:
  node.yaml: |
    {{- include "creto.ledgerConfig" . | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "creto.metadata" (list . "-peers" "ledger") | nindent 2 }}
spec:
  clusterIP: None
  # Nodes must find each other to elect the leader that makes them ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "creto.selector" $ledger | nindent 4 }}
  ports:
    - {name: peer, port: 7400, appProtocol: tcp}
    - {name: grpc, port: 7401, appProtocol: tcp}
    - {name: health, port: 7406, appProtocol: http}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "creto.metadata" $ledger | nindent 2 }}
  annotations: {{ .Values.ledger.service.annotations | default dict | toJson }}
spec:
  type: {{ .Values.ledger.service.type | quote }}
  selector:
    {{- include "creto.selector" $ledger | nindent 4 }}
  ports:
    # Clients verify the node's own certificate, so a proxy must not end their TLS.
    - {name: grpc, port: 7401, appProtocol: tcp}
    - {name: read, port: 7402, appProtocol: https}
    - {name: https, port: 7404, appProtocol: https}
{{- if and .Values.url (not (or .Values.ingress.enabled (.Values.route).enabled)) }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "creto.metadata" (list . "-public" "ledger") | nindent 2 }}
  annotations: {{ .Values.ledger.service.annotations | default dict | toJson }}
spec:
  type: LoadBalancer
  selector:
    {{- include "creto.selector" $ledger | nindent 4 }}
  ports:
    - {name: https, port: {{ regexFind ":[0-9]+" .Values.url | trimPrefix ":" | default 443 }}, targetPort: https, appProtocol: tcp}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "creto.metadata" $ledger | nindent 2 }}
spec:
  serviceName: {{ printf "%s-peers" $name | quote }}
  replicas: {{ int .Values.ledger.replicas }}
  # No node is ready until a majority runs. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.ledger.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "creto.selector" $ledger | nindent 6 }}
  template:
    metadata:
      {{- include "creto.podMetadata" $ledger | nindent 6 }}
    spec:
      {{- include "creto.podSpec" $ledger | nindent 6 }}
      serviceAccountName: {{ quote $name }}
      # On SIGTERM a node finishes its calls, hands over leadership and flushes its store.
      terminationGracePeriodSeconds: {{ add .Values.ledger.preStopSeconds 60 }}
      initContainers:
        - name: bootstrap
          {{- include "creto.container" $ledger | nindent 10 }}
          {{- include "creto.restricted" . | nindent 10 }}
          args:
            - bootstrap
            - --dir=/var/lib/creto/node
            - --from=$(POD_NAME)-seed
            - --settings=/etc/creto/config/node.yaml
            {{- if .Values.url }}
            - --update=/mnt/settings/$(POD_NAME).tar.gz
            {{- end }}
            - {{ printf "--peer-address=$(POD_NAME).%s:7400" (include "creto.domain" .) | quote }}
            - --copy-from=/mnt/secrets
            - --copy-to=/run/creto
          volumeMounts:
            - {name: data, mountPath: /var/lib/creto}
            - {name: config, mountPath: /etc/creto/config, readOnly: true}
            - {name: mounted-secrets, mountPath: /mnt/secrets, readOnly: true}
            - {name: secrets, mountPath: /run/creto}
            - {name: service-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- if .Values.url }}
            - {name: settings, mountPath: /mnt/settings, readOnly: true}
            {{- end }}
      containers:
        - name: ledger
          {{- include "creto.container" $ledger | nindent 10 }}
          {{- include "creto.restricted" . | nindent 10 }}
          {{- include "creto.preStop" .Values.ledger.preStopSeconds | nindent 10 }}
          args: [server, --dir=/var/lib/creto/node]
          ports:
            - {name: peer, containerPort: 7400}
            - {name: grpc, containerPort: 7401}
            - {name: read, containerPort: 7402}
            - {name: metrics, containerPort: 7403}
            - {name: https, containerPort: 7404}
            - {name: health, containerPort: 7406}
          # A node listens only after it has opened its store.
          startupProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 900
          # This passes without a quorum, and fails when the store or consensus hangs.
          livenessProbe:
            httpGet: {path: /livez, port: health}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Three failures outlast an election.
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 3
          volumeMounts:
            - {name: data, mountPath: /var/lib/creto}
            - {name: tmp, mountPath: /tmp}
            - {name: secrets, mountPath: /run/creto, readOnly: true}
            {{- if .Values.ledger.vaultTokenSecret }}
            - {name: vault-token, mountPath: /etc/creto/vault, readOnly: true}
            {{- end }}
            {{- if .Values.ledger.apiTLSSecret }}
            - {name: tls, mountPath: /etc/creto/tls, readOnly: true}
            {{- end }}
            {{- range $kind, $_ := $backups }}
            - {name: backup-{{ $kind }}, mountPath: /var/backups/creto/{{ $kind }}}
            {{- end }}
            {{- with .Values.ledger.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with .Values.ledger.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "creto.volumes" .Values.ledger.secrets | nindent 8 }}
        {{- include "creto.serviceAccountVolume" . | nindent 8 }}
        - name: config
          configMap:
            name: {{ quote $name }}
        {{- if .Values.url }}
        - name: settings
          secret: {secretName: {{ printf "%s-settings" $name | quote }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.ledger.vaultTokenSecret }}
        - name: vault-token
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: token, path: token}]}
        {{- end }}
        {{- with .Values.ledger.apiTLSSecret }}
        - name: tls
          secret: {secretName: {{ quote . }}, defaultMode: 0440}
        {{- end }}
        {{- range $kind, $volume := $backups }}
        {{- with $volume.existingClaim }}
        - name: backup-{{ $kind }}
          persistentVolumeClaim:
            claimName: {{ quote . }}
        {{- end }}
        {{- end }}
  volumeClaimTemplates:
    {{- include "creto.claim" (list "data" .Values.ledger.storage) | nindent 4 }}
    {{- range $kind, $volume := $backups }}
    {{- if not $volume.existingClaim }}
    {{- include "creto.claim" (list (printf "backup-%s" $kind) $volume) | nindent 4 }}
    {{- end }}
    {{- end }}
