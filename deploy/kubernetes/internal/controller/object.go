package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
)

const (
	coreGroup      = "agents.x-k8s.io"
	extensionGroup = "extensions.agents.x-k8s.io"
	cretoGroup     = "creto.dev"

	labelLaunchType = coreGroup + "/launch-type"
	labelClaimUID   = coreGroup + "/claim-uid"
	labelWarmPool   = coreGroup + "/warm-pool-sandbox"
	labelSandboxID  = cretoGroup + "/sandbox-id"
	finalizer       = cretoGroup + "/sandbox"

	conditionReady     = "Ready"
	conditionFinished  = "Finished"
	conditionSuspended = "Suspended"

	// agentSecret holds the token of the agent that pays for a namespace's sandboxes.
	agentSecret = "creto-agent"
)

var (
	sandboxes  = schema.GroupVersionResource{Group: coreGroup, Version: "v1beta1", Resource: "sandboxes"}
	templates  = schema.GroupVersionResource{Group: extensionGroup, Version: "v1beta1", Resource: "sandboxtemplates"}
	claims     = schema.GroupVersionResource{Group: extensionGroup, Version: "v1beta1", Resource: "sandboxclaims"}
	pools      = schema.GroupVersionResource{Group: extensionGroup, Version: "v1beta1", Resource: "sandboxwarmpools"}
	secrets    = schema.GroupVersionResource{Version: "v1", Resource: "secrets"}
	events     = schema.GroupVersionResource{Version: "v1", Resource: "events"}
	namespaces = schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}
)

// object has the fields that the controller reads, of all kinds that it watches.
type object struct {
	metav1.TypeMeta
	metav1.ObjectMeta `json:"metadata"`

	Spec   spec   `json:"spec"`
	Status status `json:"status"`
	Data   struct {
		Token []byte `json:"token"`
	} `json:"data"` // Secret

	rawSpec map[string]any // includes the fields that Spec omits
	invalid error          // why the object could not be decoded completely
}

type spec struct {
	// Sandbox and SandboxTemplate
	PodTemplate struct {
		Metadata podMetadata `json:"metadata"`
		Spec     podSpec     `json:"spec"`
	} `json:"podTemplate"`

	// Sandbox
	lifecycle
	OperatingMode string `json:"operatingMode"`

	// SandboxTemplate
	EnvPolicy string `json:"envVarsInjectionPolicy"`

	// SandboxWarmPool
	Replicas       int64                 `json:"replicas"`
	TemplateRef    reference             `json:"sandboxTemplateRef"`
	UpdateStrategy struct{ Type string } `json:"updateStrategy"`

	// SandboxClaim
	PoolRef     reference   `json:"warmPoolRef"`
	Lifecycle   lifecycle   `json:"lifecycle"`
	PodMetadata podMetadata `json:"additionalPodMetadata"`
	Env         []envVar    `json:"env"`
}

type lifecycle struct {
	ShutdownTime   *metav1.Time `json:"shutdownTime"`
	ShutdownPolicy string       `json:"shutdownPolicy"`
	TTL            *int32       `json:"ttlSecondsAfterFinished"`
}

type reference struct {
	Name string `json:"name"`
}

type podMetadata struct {
	Labels      map[string]string `json:"labels,omitempty"`
	Annotations map[string]string `json:"annotations,omitempty"`
}

type envVar struct {
	Name          string `json:"name"`
	Value         string `json:"value"`
	ContainerName string `json:"containerName,omitempty"`
}

type status struct {
	Conditions []metav1.Condition `json:"conditions"` // Sandbox and SandboxClaim
	Sandbox    *reference         `json:"sandbox"`    // SandboxClaim
	poolStatus
}

type poolStatus struct {
	Replicas           int64 `json:"replicas"`
	ReadyReplicas      int64 `json:"readyReplicas"`
	ObservedGeneration int64 `json:"observedGeneration"`
}

// decode never fails, so that one bad object cannot stop an informer.
func decode(u *unstructured.Unstructured) *object {
	o := new(object)
	data, err := u.MarshalJSON()
	if err == nil {
		err = json.Unmarshal(data, o)
	}
	if err != nil {
		o.invalid = refuse("InvalidSpec", "cannot read the object: %v", err)
	}
	o.rawSpec, _ = u.Object["spec"].(map[string]any)
	o.ManagedFields = nil
	return o
}

func (o *object) condition(kind string) *metav1.Condition {
	return meta.FindStatusCondition(o.Status.Conditions, kind)
}

func (o *object) setCondition(kind string, value metav1.ConditionStatus, reason, message string) {
	const maxMessage = 4096 // messages quote users' values, and the API server limits their size
	message = strings.ToValidUTF8(message[:min(len(message), maxMessage)], "")
	meta.SetStatusCondition(&o.Status.Conditions, metav1.Condition{Type: kind, Status: value, Reason: reason, Message: message, ObservedGeneration: o.Generation})
}

// A refusal is why an object is not ready. The controller tries again when an object changes.
type refusal struct{ reason, message string }

func (r *refusal) Error() string { return r.message }

func refuse(reason, format string, args ...any) error {
	return &refusal{reason, fmt.Sprintf(format, args...)}
}

// An editor changes a copy of a cached object. Writes fail if the object has changed since.
type editor struct {
	*object
	c        *controller
	resource schema.GroupVersionResource
	saved    *object
}

// edit returns nil if the object does not exist.
func (c *controller) edit(k key) *editor {
	o := c.get(k.resource, k.namespace, k.name)
	if o == nil {
		return nil
	}
	return &editor{object: o.clone(), c: c, resource: k.resource, saved: o}
}

// clone copies what an editor may change.
func (o *object) clone() *object {
	c := *o
	o.ObjectMeta.DeepCopyInto(&c.ObjectMeta)
	c.Status.Conditions = append([]metav1.Condition(nil), o.Status.Conditions...)
	return &c
}

// save writes changed labels and finalizers, and then a changed status, so that a client that waits for a
// condition also sees the labels.
func (e *editor) save(ctx context.Context) error {
	if !equality.Semantic.DeepEqual(e.Labels, e.saved.Labels) || !equality.Semantic.DeepEqual(e.Finalizers, e.saved.Finalizers) {
		labels := map[string]any{}
		for name := range e.saved.Labels {
			labels[name] = nil
		}
		for name, value := range e.Labels {
			labels[name] = value
		}
		if err := e.patch(ctx, map[string]any{"labels": labels, "finalizers": e.Finalizers}, nil); err != nil {
			return err
		}
	}
	if !equality.Semantic.DeepEqual(e.Status.Conditions, e.saved.Status.Conditions) || !equality.Semantic.DeepEqual(e.Status.Sandbox, e.saved.Status.Sandbox) {
		status := map[string]any{"conditions": e.Status.Conditions}
		if e.resource == claims {
			status["sandbox"] = e.Status.Sandbox
		}
		if err := e.patch(ctx, map[string]any{}, status); err != nil {
			return err
		}
	}
	e.saved = e.clone()
	return nil
}

func (e *editor) patch(ctx context.Context, metadata map[string]any, status any) error {
	metadata["resourceVersion"] = e.ResourceVersion
	patch, subresource := map[string]any{"metadata": metadata}, []string(nil)
	if status != nil {
		patch["status"], subresource = status, []string{"status"}
	}
	data, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	u, err := e.c.Kube.Resource(e.resource).Namespace(e.Namespace).Patch(ctx, e.Name, types.MergePatchType, data, metav1.PatchOptions{}, subresource...)
	if err != nil {
		return err
	}
	e.ResourceVersion = u.GetResourceVersion()
	return nil
}

// report saves the object with the result of reconciling it, and returns an error that needs a retry.
func (e *editor) report(ctx context.Context, err error) error {
	if outdated(err) || errors.Is(err, errBusy) {
		return err
	}
	if err != nil {
		e.setCondition(conditionReady, metav1.ConditionFalse, reasonOf(err), err.Error())
	}
	if _, ok := errors.AsType[*refusal](err); ok {
		err = nil
	}
	return errors.Join(err, e.save(ctx))
}

// delete deletes an object unless it has changed, for example to a later shutdownTime.
func (c *controller) delete(ctx context.Context, resource schema.GroupVersionResource, o *object, policy metav1.DeletionPropagation) error {
	err := c.Kube.Resource(resource).Namespace(o.Namespace).Delete(ctx, o.Name, metav1.DeleteOptions{
		PropagationPolicy: &policy, Preconditions: &metav1.Preconditions{UID: &o.UID, ResourceVersion: &o.ResourceVersion},
	})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
