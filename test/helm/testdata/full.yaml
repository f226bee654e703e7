# Every optional part, with values that YAML would not read as text unless they are quoted.
image: {repository: registry.example.org/creto, tag: "1.10", pullSecrets: ["007"]}
ledger:
  secrets: ["true"]
  apiTLSSecret: "1e3"
  vaultTokenSecret: "0x1"
  storage: {storageClass: "null"}
  podLabels: {version: "1.10", app.kubernetes.io/component: other}
  podAnnotations: {note: &text "a: \"b\" # {{ .Chart.Name }} $1\n---\nkind: 'x' é"}
  nodeSelector: {dedicated: "yes"}
  tolerations: [{key: dedicated, operator: Exists}]
  extraVolumes: &volumes [{name: roots, configMap: {name: roots}}]
  extraVolumeMounts: &mounts [{name: roots, mountPath: /etc/roots}]
  service: {annotations: {note: *text}}
  config: {witness: {policy: *text}}
backup: {enabled: true, keyrings: {existingClaim: "no"}}
ingress: {enabled: true, host: console.example.org, className: "on", tlsSecret: "0x10", annotations: {note: *text}}
gateway:
  enabled: true
  credentialsSecret: "off"
  providerSecret: "y"
  tlsSecret: "n"
  extraVolumes: *volumes
  extraVolumeMounts: *mounts
  config: {deployments: [{name: main, url: "https://provider.example.org/v1"}]}
sandbox:
  enabled: true
  namespace: sandboxes
  vaultTokenSecret: "0x1"
  extraVolumes: *volumes
  extraVolumeMounts: *mounts
  tenant: aaaaaaaaaaaaaaaaaaaaaaaaay
  nodeSelector: {sandboxes: "true"}
networkPolicy:
  clients: []
  ingressController: [{namespaceSelector: {matchLabels: {role: ingress}}}]
  monitoring: [{namespaceSelector: {matchLabels: {role: monitoring}}}]
  egress: [{ports: [{port: 443}]}]
serviceMonitor: {enabled: true, cluster: "2026", labels: {release: "false"}}
