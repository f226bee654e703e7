{{- /* Rules that span several values. values.schema.json has the others. */ -}}
{{- include "creto.applyDescription" . -}}
{{- $v := .Values -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "creto.name" .) -}}
{{- if and $running (not $v.ledger.allowScaleDown) (lt (int $v.ledger.replicas) (int $running.spec.replicas)) -}}
  {{- fail "a lower ledger.replicas would stop voters; remove them with `creto cluster remove`, then set ledger.allowScaleDown=true" -}}
{{- end -}}

{{- range $i, $host := $v.hosts -}}
  {{- $want := printf "%s-%d.%s" (include "creto.name" $) $i (include "creto.domain" $) -}}
  {{- if ne $host $want -}}
    {{- fail (printf "hosts has %s, but this release's pod is %s; use the namespace and the release name (or fullnameOverride) that hosts has" $host $want) -}}
  {{- end -}}
{{- end -}}

{{- if and (or $v.ingress.enabled ($v.route).enabled) (not $v.url) -}}
  {{- $_ := required "ingress.host is required: passkeys are bound to the console's host name" $v.ingress.host -}}
  {{- if and $v.networkPolicy.enabled (not $v.networkPolicy.ingressController) -}}
    {{- fail "the network policy would block the ingress; select its pods in networkPolicy.ingressController" -}}
  {{- end -}}
{{- end -}}

{{- if and $v.serviceMonitor.enabled $v.networkPolicy.enabled (not $v.networkPolicy.monitoring) -}}
  {{- fail "the network policy would block Prometheus; select its pods in networkPolicy.monitoring" -}}
{{- end -}}

{{- if and $v.backup.enabled $v.backup.state.existingClaim (eq $v.backup.state.existingClaim $v.backup.keyrings.existingClaim) -}}
  {{- fail "backup.keyrings.existingClaim must differ from backup.state.existingClaim, so that copies of the state hold no erasable keys" -}}
{{- end -}}

{{- if $v.gateway.enabled -}}
  {{- $_ := required "gateway.credentialsSecret is required: create it from the files of `creto inference register`" $v.gateway.credentialsSecret -}}
  {{- if not $v.gateway.config.deployments -}}
    {{- fail "gateway.config.deployments is empty; add one with a name and a url" -}}
  {{- end -}}
  {{- $account := $v.gateway.serviceAccount | default dict -}}
  {{- if and (not (dig "create" true $account)) (or (not $account.name) $account.annotations $account.labels) -}}
    {{- fail "gateway.serviceAccount.create=false needs the name of an existing account; set annotations and labels on that account" -}}
  {{- end -}}
  {{- if eq ($account.name | default "") (include "creto.name" .) -}}
    {{- fail "gateway.serviceAccount.name is the ledger's account, which can read the nodes' seeds; choose another name" -}}
  {{- end -}}
  {{- if eq (empty $v.gateway.tlsSecret) (not $v.gateway.plaintext) -}}
    {{- fail "the gateway receives tokens and prompts; set either gateway.tlsSecret or gateway.plaintext=true" -}}
  {{- end -}}
{{- end -}}

{{- if $v.sandbox.enabled -}}
  {{- $_ := required "sandbox.tenant is required: a sandbox node serves one tenant" $v.sandbox.tenant -}}
  {{- if has $v.sandbox.namespace (list "" .Release.Namespace) -}}
    {{- fail "sandbox.namespace must name another namespace than the release's, because sandbox nodes are privileged" -}}
  {{- end -}}
  {{- if not $v.sandbox.nodeSelector -}}
    {{- fail "sandbox.nodeSelector is required: select hosts that have runsc and run no ledger pod" -}}
  {{- end -}}
{{- end -}}
