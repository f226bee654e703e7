{{/* Templates that take a list get the root context and a component: ledger, gateway or sandbox. */}}

{{/* A StatefulSet's name has at most 52 characters, including "-gateway". */}}
{{- define "creto.name" -}}
{{- $name := ternary .Release.Name (printf "%s-creto" .Release.Name) (contains "creto" .Release.Name) -}}
{{- .Values.fullnameOverride | default $name | trunc 44 | trimSuffix "-" -}}
{{- end -}}

{{/* Sets the values that follow from the file of `creto setup`. Calling it again changes nothing. */}}
{{- define "creto.applyDescription" -}}
{{- $v := .Values -}}
{{- if $v.url -}}
  {{- $_ := set $v.ledger "replicas" (len $v.hosts) -}}
  {{- $_ := set $v.ingress "enabled" (or $v.ingress.enabled (not (or $v.tls ($v.route).enabled))) -}}
  {{- $_ := set $v.ingress "host" (lower (urlParse $v.url).hostname) -}}
  {{- $_ := set $v.ingress "paths" (list "/") -}}
  {{- /* Model calls are large and slow. The node has its own limits. */ -}}
  {{- $limits := dict "nginx.ingress.kubernetes.io/proxy-body-size" "0" "nginx.ingress.kubernetes.io/proxy-read-timeout" "3600" -}}
  {{- $_ := set $v.ingress "annotations" (merge ($v.ingress.annotations | default dict) $limits) -}}
{{- end -}}
{{- end -}}

{{- define "creto.selector" -}}
app.kubernetes.io/name: creto
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end -}}

{{/* The name, namespace and labels of an object. The list has a name suffix in the middle. */}}
{{- define "creto.metadata" -}}
{{- $ := first . -}}
name: {{ printf "%s%s" (include "creto.name" $) (index . 1) | quote }}
namespace: {{ ternary $.Values.sandbox.namespace $.Release.Namespace (eq (last .) "sandbox") | quote }}
labels:
  {{- include "creto.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ $.Values.image.tag | default $.Chart.AppVersion | trunc 63 | trimAll "-._" | quote }}
  app.kubernetes.io/managed-by: {{ $.Release.Service | quote }}
  helm.sh/chart: {{ printf "creto-%s" $.Chart.Version | replace "+" "_" | quote }}
{{- end -}}

{{/* The domain of the ledger's pods. Their search path supplies the cluster's domain. */}}
{{- define "creto.domain" -}}
{{ include "creto.name" . }}-peers.{{ .Release.Namespace }}.svc
{{- end -}}

{{- define "creto.addresses" -}}
{{- include "creto.applyDescription" . -}}
{{- range $i := until (int .Values.ledger.replicas) -}}
{{ if $i }},{{ end }}{{ include "creto.name" $ }}-{{ $i }}.{{ include "creto.domain" $ }}:7401
{{- end -}}
{{- end -}}

{{/* A pod's metadata. The checksum replaces the pods when their configuration changes. */}}
{{- define "creto.podMetadata" -}}
{{- $values := get (first .).Values (last .) -}}
{{- $checksums := dict "checksum/config" (include (printf "creto.%sConfig" (last .)) (first .) | sha256sum) -}}
{{- /* The clouds' webhooks read the annotations only when a pod is created. */ -}}
{{- with ($values.serviceAccount).annotations -}}
  {{- $_ := set $checksums "checksum/service-account" (toJson . | sha256sum) -}}
{{- end -}}
labels:
  {{- merge (include "creto.selector" . | fromYaml) $values.podLabels | toYaml | nindent 2 }}
annotations:
  {{- merge $checksums $values.podAnnotations | toYaml | nindent 2 }}
{{- end -}}

{{- define "creto.podSpec" -}}
{{- $ := first . -}}
{{- $values := get $.Values (last .) -}}
automountServiceAccountToken: false
# Service links would set variables that start with CRETO_.
enableServiceLinks: false
{{- if ne (last .) "sandbox" }}
securityContext: {{ toJson $.Values.podSecurityContext }}
{{- end }}
{{- with $.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with pick $values "nodeSelector" "tolerations" "priorityClassName" }}
{{ toYaml . }}
{{- end }}
{{- $selector := dict "matchLabels" (include "creto.selector" . | fromYaml) }}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
{{- $mode := $values.antiAffinity | default "required" }}
{{- if ne $mode "none" }}
affinity:
  podAntiAffinity:
    {{- if eq $mode "required" }}
    requiredDuringSchedulingIgnoredDuringExecution:
      - {{ toJson $term }}
    {{- else }}
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm: {{ toJson $term }}
    {{- end }}
{{- end }}
topologySpreadConstraints:
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector: {{ toJson $selector }}
{{- end -}}

{{/* Fields of every container. */}}
{{- define "creto.container" -}}
{{- $ := first . -}}
{{- $values := get $.Values (last .) -}}
{{- $repository := required "image.repository is required: push the Creto image to your registry and name it here" $.Values.image.repository -}}
{{- if $.Values.image.digest -}}
image: {{ printf "%s@%s" $repository $.Values.image.digest | quote }}
{{- else -}}
image: {{ printf "%s:%s" $repository ($.Values.image.tag | default $.Chart.AppVersion) | quote }}
{{- end }}
imagePullPolicy: {{ $.Values.image.pullPolicy | quote }}
terminationMessagePolicy: FallbackToLogsOnError
resources: {{ $values.resources | default dict | toJson }}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef:
        fieldPath: metadata.name
  {{- with $values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}

{{- define "creto.restricted" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{- define "creto.preStop" -}}
{{- if . -}}
lifecycle:
  preStop:
    sleep:
      seconds: {{ int . }}
{{- end -}}
{{- end -}}

{{/*
Volumes of every pod, for a list of Secret names. Creto refuses key files that a group can read, so
the init container copies the Secrets into memory.
*/}}
{{- define "creto.volumes" -}}
- name: tmp
  emptyDir: {}
- name: secrets
  emptyDir:
    medium: Memory
- name: mounted-secrets
  projected:
    defaultMode: 0440
    sources:
      {{- range . }}
      - secret:
          name: {{ quote . }}
      {{- else }} []
      {{- end }}
{{- end -}}

{{/* API credentials, which only the init container mounts. */}}
{{- define "creto.serviceAccountVolume" -}}
- name: service-account
  projected:
    defaultMode: 0440
    sources:
      - serviceAccountToken:
          path: token
          expirationSeconds: 600
      - configMap:
          name: kube-root-ca.crt
      - downwardAPI:
          items:
            - path: namespace
              fieldRef:
                fieldPath: metadata.namespace
{{- end -}}

{{/* A service account that can read and delete its pods' seeds, and nothing else. */}}
{{- define "creto.seedAccess" -}}
{{- $metadata := include "creto.metadata" . | fromYaml -}}
apiVersion: v1
kind: ServiceAccount
metadata: {{ merge (dict) $metadata ((get (first .).Values (last .)).serviceAccount | default dict) | toJson }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, delete]
    # An empty list would match every Secret.
    resourceNames:
      {{- range until (max 1 (get (first .).Values (last .)).replicas | int) }}
      - {{ printf "%s-%d-seed" $metadata.name . | quote }}
      {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ quote $metadata.name }}
subjects:
  - kind: ServiceAccount
    name: {{ quote $metadata.name }}
    namespace: {{ quote $metadata.namespace }}
{{- end -}}

{{/* A volume claim template, for a list of a name and storage values. */}}
{{- define "creto.claim" -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: {{ first . }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with (last .).storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests:
        storage: {{ (last .).size | quote }}
{{- end -}}

{{- define "creto.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "creto.metadata" . | nindent 2 }}
spec:
  {{- /* Fewer than three voters have none to spare. */}}
  maxUnavailable: {{ if and (eq (last .) "ledger") (lt (int (first .).Values.ledger.replicas) 3) }}0{{ else }}1{{ end }}
  # A pod that cannot start must not block the drain of its host.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "creto.selector" . | nindent 6 }}
{{- end -}}

{{/* A network policy's types and egress rules, for a list of rules and the peer for ledger pods. */}}
{{- define "creto.egress" -}}
{{- $rules := first . -}}
policyTypes: [Ingress{{ if $rules }}, Egress{{ end }}]
{{- with $rules }}
egress:
  - to: [{{ toJson (last $) }}]
    ports: [{port: 7400}, {port: 7401}]
  - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}
