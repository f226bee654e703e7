# See docs/guides/kubernetes.md. Values name Secrets; never put a key or a token in them, because
# Helm stores values in the cluster.
#
# The chart also takes the file of `creto setup`. Its hosts then replace ledger.replicas, and its url
# replaces ingress.host and ingress.paths. Without its tls, the Ingress is on unless the route is.

image:
  # Required, such as registry.example.org/creto.
  repository: ""
  # Default: the chart's appVersion.
  tag: ""
  # sha256:..., used instead of the tag.
  digest: ""
  pullPolicy: IfNotPresent
  # Names of image pull Secrets.
  pullSecrets: []

# Prefix of all names. Default: the release's name, followed by -creto unless it contains "creto".
# Node addresses contain it, so it cannot change after `creto init`.
fullnameOverride: ""

# Ledger and gateway pods. Set an ID to null where the platform assigns it.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault

ledger:
  # Number of pods. This does not change the cluster's membership: a new pod waits for its seed.
  # With fewer than three, the disruption budget allows no eviction.
  replicas: 3
  # Confirms that `creto cluster remove` has removed the nodes that a lower count stops.
  allowScaleDown: false
  # Settings of node.yaml (docs/reference/node-config.md). The chart sets addresses and paths.
  # For an archive in S3, set archive and keep_local here, and any AWS variables in env.
  config:
    log:
      format: json
  # Secrets whose keys become files in /run/creto, for settings such as token_file. They are read
  # when a pod starts.
  secrets: []
  # A Secret with the key `token`, for `keks[].vault.token_file: /etc/creto/vault/token`. Running
  # nodes pick up a new value.
  vaultTokenSecret: ""
  # A kubernetes.io/tls Secret for the HTTP API and the console. Default: the node's certificate,
  # which names only its pod.
  apiTLSSecret: ""
  serviceAccount:
    # The nodes' cloud identity, such as eks.amazonaws.com/role-arn for the buckets.
    annotations: {}
  # Kubernetes does not allow changes to this after the installation.
  storage:
    size: 50Gi
    storageClass: ""
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests:
      cpu: "1"
      memory: 2Gi
  # One pod per host: required, preferred or none. Pods also spread over zones where they can.
  antiAffinity: required
  # Time that a restarted node has to catch up before an update stops the next one.
  minReadySeconds: 20
  # Time between a pod's removal from Services and SIGTERM.
  preStopSeconds: 5
  # These work in the same way for gateway and sandbox.
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  env: []
  extraVolumes: []
  extraVolumeMounts: []

# Scheduled, verified backups. Each volume is either a claim that all pods share (ReadWriteMany), or
# one new claim per pod. Only a shared claim can be added after the installation.
backup:
  enabled: false
  every: 24h
  keep: 7
  state:
    existingClaim: ""
    size: 200Gi
    storageClass: ""
  # Keyrings need their own volume, so that copies of the state hold no erasable keys.
  keyrings:
    existingClaim: ""
    size: 10Gi
    storageClass: ""

# Publishes the console, and sets console.url to https://HOST.
ingress:
  enabled: false
  host: ""
  className: ""
  # A kubernetes.io/tls Secret for the host. Default: the controller's certificate.
  tlsSecret: ""
  # /oauth/ serves `creto login` and token exchange. Add /hooks/ for Stripe and channels, or /v1/ for
  # the HTTP API.
  paths: [/console/, /oauth/]
  # The backend speaks only TLS 1.3. Tell other controllers so in their own way.
  annotations:
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS

# Publishes ingress.host and ingress.paths with an HTTPRoute. Needs Gateway API 1.4 or later.
route:
  enabled: false
  # Such as [{name: public, namespace: gateways, sectionName: https}].
  parentRefs: []
  # A ConfigMap whose ca.crt verifies the pods. Default with tls or ledger.apiTLSSecret: public CAs.
  caConfigMap: ""
  # Limits a whole response. 0s allows streams of any length, and "" leaves it to the controller.
  timeout: 0s

gateway:
  enabled: false
  replicas: 2
  # Secret with gateway.key, gateway.token and ca.pem from `creto inference register`.
  credentialsSecret: ""
  # Secret whose keys become files in /etc/creto/providers, for key_file. Changes need no restart.
  providerSecret: ""
  # A kubernetes.io/tls Secret. Required unless plaintext is true, as it can be in a service mesh.
  tlsSecret: ""
  plaintext: false
  # Settings of gateway.yaml (docs/reference/inference-config.md), such as deployments and aliases:
  #   deployments:
  #     - name: anthropic
  #       url: https://api.anthropic.com/v1
  #       key_file: /etc/creto/providers/anthropic
  config: {}
  # The gateway's cloud identity, for deployments with `credentials` (docs/guides/clouds.md).
  serviceAccount:
    # false uses an existing account, which name must then give.
    create: true
    # Default: the name of the gateway's StatefulSet.
    name: ""
    # Such as eks.amazonaws.com/role-arn, iam.gke.io/gcp-service-account or
    # azure.workload.identity/client-id. The last one also labels the pods for AKS's webhook.
    annotations: {}
    labels: {}
    # Tokens for a cloud that the cluster does not run in, as FILE: AUDIENCE. The files are in
    # /var/run/secrets/creto, and Kubernetes renews them.
    tokens: {}
  # Time that running calls have to finish when a pod stops. Longer ones become unresolved.
  drainSeconds: 120
  # Holds settlements until the ledger confirms them.
  storage:
    size: 1Gi
    storageClass: ""
  service:
    type: ClusterIP
    annotations: {}
  resources:
    requests:
      cpu: 250m
      memory: 512Mi
  antiAffinity: preferred
  preStopSeconds: 5
  podLabels: {}
  podAnnotations: {}
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  env: []
  extraVolumes: []
  extraVolumeMounts: []

# Sandbox nodes are privileged and run untrusted code. Give them hosts of their own.
sandbox:
  enabled: false
  # An existing namespace that allows privileged pods. It must not be the release's.
  namespace: ""
  replicas: 1
  tenant: ""
  # The node's configuration (docs/operations/sandbox-nodes.md).
  config: {}
  # Secrets in that namespace whose keys become files in /run/creto.
  secrets: []
  # A Secret in that namespace with the key `token`, for
  # `secrets.vault.token_file: /etc/creto/vault/token`. Running nodes pick up a new value.
  vaultTokenSecret: ""
  # Programs on the host.
  runsc: /usr/local/bin/runsc
  init: /usr/bin/creto-sandbox-init
  # gVisor's helper programs on the host. The default is gvisor-bin beside runsc. Set it if runsc is
  # a symbolic link, or if that directory is missing and cannot be created.
  gvisorBin: ""
  # Holds the node's keys and unpacked images.
  storage:
    size: 50Gi
    storageClass: ""
  # With cgroup v2, these include the pod's sandboxes.
  resources: {}
  podLabels: {}
  podAnnotations: {}
  # Required.
  nodeSelector: {}
  tolerations: []
  priorityClassName: ""
  env: []
  extraVolumes: []
  extraVolumeMounts: []

# Each list of callers holds NetworkPolicy peers. An empty list allows nobody.
networkPolicy:
  enabled: true
  # Callers of the ledger's APIs and the gateway, besides the chart's own pods.
  clients:
    - podSelector: {}
  # Callers of the HTTP API and the console. Required with ingress or route, unless there is a url:
  # an empty list then allows everybody.
  ingressController: []
  # Callers of the metrics ports. Required with serviceMonitor.enabled.
  monitoring: []
  # Egress rules for ledger and gateway pods. If there are any, the pods can reach only these, DNS
  # and the ledger. A node's first start needs the Kubernetes API.
  egress: []
  # More egress rules for gateway pods only: providers, token services and the node's metadata
  # service. If there are any, the gateway's egress is restricted even if the list above is empty.
  gatewayEgress: []

# Metrics are then served without authentication, so restrict them with networkPolicy.monitoring.
serviceMonitor:
  enabled: false
  interval: 15s
  labels: {}
  # The cluster label that alerts group by. Default: NAMESPACE/NAME.
  cluster: ""
