# The sandbox controller and its permissions. See docs/guides/sandbox-kubernetes.md.
apiVersion: v1
kind: Namespace
metadata:
  name: creto-system
  labels:
    pod-security.kubernetes.io/enforce: restricted
    pod-security.kubernetes.io/warn: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: creto-sandbox-controller
  namespace: creto-system
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: creto-sandbox-controller
rules:
  - apiGroups: [agents.x-k8s.io]
    resources: [sandboxes]
    verbs: [list, watch, create, patch, delete]
  - apiGroups: [agents.x-k8s.io]
    resources: [sandboxes/status]
    verbs: [patch]
  - apiGroups: [extensions.agents.x-k8s.io]
    resources: [sandboxtemplates, sandboxwarmpools]
    verbs: [list, watch]
  - apiGroups: [extensions.agents.x-k8s.io]
    resources: [sandboxclaims]
    verbs: [get, list, watch, delete]
  - apiGroups: [extensions.agents.x-k8s.io]
    resources: [sandboxclaims/status, sandboxwarmpools/status]
    verbs: [patch]
  # Lets a Sandbox block the foreground deletion of its claim.
  - apiGroups: [extensions.agents.x-k8s.io]
    resources: [sandboxclaims/finalizers]
    verbs: [update]
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [creto-agent]
    verbs: [list, watch]
  # This namespace's UID identifies the cluster in the names of Creto's templates.
  - apiGroups: [""]
    resources: [namespaces]
    resourceNames: [kube-system]
    verbs: [get]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: creto-sandbox-controller
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: creto-sandbox-controller
subjects:
  - kind: ServiceAccount
    name: creto-sandbox-controller
    namespace: creto-system
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: creto-sandbox-controller
  namespace: creto-system
spec:
  replicas: 1 # there is no leader election
  strategy:
    type: Recreate
  selector:
    matchLabels:
      app.kubernetes.io/name: creto-sandbox-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: creto-sandbox-controller
    spec:
      serviceAccountName: creto-sandbox-controller
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: controller
          image: registry.example/creto-sandbox-controller # replace with your build
          args: [--ca=/etc/creto/ca.pem, --token-file=/etc/creto/token]
          env:
            - name: CRETO_API_URL
              valueFrom:
                secretKeyRef: {name: creto-controller, key: api-url}
            - name: CRETO_TENANT
              valueFrom:
                secretKeyRef: {name: creto-controller, key: tenant}
          resources:
            requests: {cpu: 100m, memory: 128Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: creto, mountPath: /etc/creto, readOnly: true}
      volumes:
        - name: creto
          secret:
            secretName: creto-controller
