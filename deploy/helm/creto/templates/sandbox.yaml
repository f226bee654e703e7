{{- if .Values.sandbox.enabled -}}
{{- $name := printf "%s-sandbox" (include "creto.name" .) -}}
{{- $sandbox := list . "-sandbox" "sandbox" -}}
{{- $v := .Values.sandbox -}}
{{ include "creto.seedAccess" $sandbox }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "creto.metadata" $sandbox | nindent 2 }}
data:
  sandbox.yaml: |
    {{- include "creto.sandboxConfig" . | nindent 4 }}
---
# A sandbox node opens no port, so it has no Service and no probes.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "creto.metadata" $sandbox | nindent 2 }}
spec:
  serviceName: {{ quote $name }}
  replicas: {{ int $v.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "creto.selector" $sandbox | nindent 6 }}
  template:
    metadata:
      {{- include "creto.podMetadata" $sandbox | nindent 6 }}
    spec:
      {{- include "creto.podSpec" $sandbox | nindent 6 }}
      serviceAccountName: {{ quote $name }}
      securityContext: {runAsUser: 0, runAsGroup: 0}
      terminationGracePeriodSeconds: 60
      initContainers:
        - name: bootstrap
          {{- include "creto.container" $sandbox | nindent 10 }}
          {{- include "creto.restricted" . | nindent 10 }}
          args:
            - bootstrap
            - --dir=/var/lib/creto/node
            - --from=$(POD_NAME)-seed
            - --copy-from=/mnt/secrets
            - --copy-to=/run/creto
          volumeMounts:
            - {name: data, mountPath: /var/lib/creto}
            - {name: mounted-secrets, mountPath: /mnt/secrets, readOnly: true}
            - {name: secrets, mountPath: /run/creto}
            - {name: service-account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      containers:
        - name: sandbox-node
          {{- include "creto.container" $sandbox | nindent 10 }}
          securityContext:
            privileged: true
          args:
            - sandbox-node
            - --dir=/var/lib/creto/node
            - --config=/etc/creto/config/sandbox.yaml
            - --log-format=json
            - {{ printf "--tenant=%s" $v.tenant | quote }}
            - {{ printf "--addr=%s" (include "creto.addresses" .) | quote }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/creto}
            - {name: tmp, mountPath: /tmp}
            - {name: config, mountPath: /etc/creto/config, readOnly: true}
            - {name: secrets, mountPath: /run/creto, readOnly: true}
            {{- if $v.vaultTokenSecret }}
            - {name: vault-token, mountPath: /etc/creto/vault, readOnly: true}
            {{- end }}
            - {name: bundles, mountPath: /run/creto-sandbox}
            - {name: cgroups, mountPath: /sys/fs/cgroup}
            - {name: runsc, mountPath: /usr/bin/runsc, readOnly: true}
            - {name: gvisor-bin, mountPath: /usr/bin/gvisor-bin, readOnly: true}
            - {name: init, mountPath: /usr/bin/creto-sandbox-init, readOnly: true}
            {{- with $v.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- with $v.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- include "creto.volumes" $v.secrets | nindent 8 }}
        {{- include "creto.serviceAccountVolume" . | nindent 8 }}
        - name: config
          configMap:
            name: {{ quote $name }}
        {{- with $v.vaultTokenSecret }}
        - name: vault-token
          secret: {secretName: {{ quote . }}, defaultMode: 0440, items: [{key: token, path: token}]}
        {{- end }}
        - name: bundles
          emptyDir: {medium: Memory}
        - name: cgroups
          hostPath: {path: /sys/fs/cgroup, type: Directory}
        - name: runsc
          hostPath: {path: {{ quote $v.runsc }}, type: File}
        # Older gVisor builds have no helper programs, and accept an empty directory.
        - name: gvisor-bin
          hostPath: {path: {{ $v.gvisorBin | default (printf "%s/gvisor-bin" (dir $v.runsc)) | quote }}, type: DirectoryOrCreate}
        - name: init
          hostPath: {path: {{ quote $v.init }}, type: File}
  volumeClaimTemplates:
    {{- include "creto.claim" (list "data" $v.storage) | nindent 4 }}
{{- end }}
