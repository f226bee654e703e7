# The names and subresources of agent-sandbox's CRDs, without their schemas.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sandboxes.agents.x-k8s.io}
spec:
  group: agents.x-k8s.io
  scope: Namespaced
  names: {kind: Sandbox, plural: sandboxes}
  versions:
    - name: v1beta1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sandboxtemplates.extensions.agents.x-k8s.io}
spec:
  group: extensions.agents.x-k8s.io
  scope: Namespaced
  names: {kind: SandboxTemplate, plural: sandboxtemplates}
  versions:
    - name: v1beta1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sandboxclaims.extensions.agents.x-k8s.io}
spec:
  group: extensions.agents.x-k8s.io
  scope: Namespaced
  names: {kind: SandboxClaim, plural: sandboxclaims}
  versions:
    - name: v1beta1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: sandboxwarmpools.extensions.agents.x-k8s.io}
spec:
  group: extensions.agents.x-k8s.io
  scope: Namespaced
  names: {kind: SandboxWarmPool, plural: sandboxwarmpools}
  versions:
    - name: v1beta1
      served: true
      storage: true
      subresources: {status: {}}
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
