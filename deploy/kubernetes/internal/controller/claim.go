package controller

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
)

// reconcileClaim gives a claim the Sandbox of the same name. Kubernetes' garbage collector deletes
// that Sandbox with the claim.
func (c *controller) reconcileClaim(ctx context.Context, k key) error {
	claim := c.edit(k)
	if claim == nil || claim.DeletionTimestamp != nil {
		return nil
	}
	sandbox := c.get(sandboxes, k.namespace, k.name)
	owned := sandbox != nil && metav1.IsControlledBy(sandbox, claim)
	if claim.Status.Sandbox = nil; owned {
		claim.Status.Sandbox = &reference{sandbox.Name}
	}

	deadline := claim.deadline()
	if expired(deadline) {
		if err := claim.report(ctx, refuse("ClaimExpired", "the claim has expired")); err != nil {
			return err
		}
		switch policy := claim.Spec.Lifecycle.ShutdownPolicy; {
		case policy == "Delete":
			return c.delete(ctx, claims, claim.object, metav1.DeletePropagationBackground)
		case policy == "DeleteForeground":
			return c.delete(ctx, claims, claim.object, metav1.DeletePropagationForeground)
		case owned && sandbox.DeletionTimestamp == nil:
			return c.delete(ctx, sandboxes, sandbox, metav1.DeletePropagationBackground)
		}
		return nil
	}
	if deadline != nil {
		c.queue.AddAfter(k, time.Until(deadline.Time))
	}

	switch {
	case sandbox == nil:
		meta.RemoveStatusCondition(&claim.Status.Conditions, conditionFinished)
		err := c.createSandbox(ctx, claim.object)
		if err == nil && claim.condition(conditionReady) != nil {
			err = refuse("SandboxNotReady", "the Sandbox is starting")
		}
		return claim.report(ctx, err)
	case !owned:
		return claim.report(ctx, refuse("SandboxNotOwned", "Sandbox %q exists and belongs to something else", k.name))
	}
	if finished := sandbox.condition(conditionFinished); finished != nil {
		mirrored := *finished // with its time, from which the TTL counts
		mirrored.ObservedGeneration = claim.Generation
		meta.SetStatusCondition(&claim.Status.Conditions, mirrored)
	}
	ready := sandbox.condition(conditionReady)
	switch {
	case sandbox.DeletionTimestamp != nil:
		return claim.report(ctx, refuse("SandboxNotReady", "the Sandbox is being deleted"))
	case ready == nil:
		return nil // most Sandboxes are ready before a status update could say that they are not
	}
	claim.setCondition(conditionReady, ready.Status, ready.Reason, ready.Message)
	return claim.save(ctx)
}

// deadline returns when a claim expires, or nil.
func (o *object) deadline() *metav1.Time {
	life := o.Spec.Lifecycle
	if finished := o.condition(conditionFinished); finished != nil && life.TTL != nil {
		end := metav1.NewTime(finished.LastTransitionTime.Add(time.Duration(*life.TTL) * time.Second))
		if life.ShutdownTime == nil || end.Before(life.ShutdownTime) {
			return &end
		}
	}
	return life.ShutdownTime
}

func (c *controller) createSandbox(ctx context.Context, claim *object) error {
	if err := checkFields(claim); err != nil {
		return err
	}
	pool := c.get(pools, claim.Namespace, claim.Spec.PoolRef.Name)
	if pool == nil {
		return refuse("WarmPoolNotFound", "SandboxWarmPool %q not found", claim.Spec.PoolRef.Name)
	}
	template, _, err := c.poolTemplate(pool)
	if err != nil {
		return err
	}
	podTemplate, err := claimPodTemplate(template, claim)
	if err != nil {
		return err
	}

	// The cache can still hold a claim whose Sandbox was deleted with it.
	live, err := c.Kube.Resource(claims).Namespace(claim.Namespace).Get(ctx, claim.Name, metav1.GetOptions{})
	if err != nil || live.GetResourceVersion() != claim.ResourceVersion {
		return err // the claim's change queues it again
	}
	sandbox := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": sandboxes.GroupVersion().String(), "kind": "Sandbox", "spec": map[string]any{"podTemplate": podTemplate},
	}}
	sandbox.SetName(claim.Name)
	sandbox.SetLabels(map[string]string{labelClaimUID: string(claim.UID)})
	sandbox.SetAnnotations(map[string]string{coreGroup + "/sandbox-template-ref": template.Name})
	sandbox.SetFinalizers([]string{finalizer})
	sandbox.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(claim, claims.GroupVersion().WithKind("SandboxClaim"))})
	_, err = c.Kube.Resource(sandboxes).Namespace(claim.Namespace).Create(ctx, sandbox, metav1.CreateOptions{})
	if apierrors.IsAlreadyExists(err) {
		return nil // its arrival in the cache queues the claim again
	}
	return err
}

// claimPodTemplate returns a valid template's podTemplate with a claim's metadata and variables.
func claimPodTemplate(template, claim *object) (map[string]any, error) {
	base, extra := template.Spec.PodTemplate.Metadata, claim.Spec.PodMetadata
	labels, err := mergeMetadata(base.Labels, extra.Labels)
	if err != nil {
		return nil, err
	}
	annotations, err := mergeMetadata(base.Annotations, extra.Annotations)
	if err != nil {
		return nil, err
	}
	env, err := injectEnv(template, claim.Spec.Env)
	if err != nil {
		return nil, err
	}

	pod := runtime.DeepCopyJSONValue(template.rawSpec["podTemplate"]).(map[string]any)
	pod["metadata"] = podMetadata{labels, annotations}
	if len(env) > 0 {
		pod["spec"].(map[string]any)["containers"].([]any)[0].(map[string]any)["env"] = env
	}
	// An unstructured object must contain only JSON's types.
	data, err := json.Marshal(pod)
	if err != nil {
		return nil, err
	}
	var plain map[string]any
	err = json.Unmarshal(data, &plain)
	return plain, err
}

// mergeMetadata joins labels or annotations, without the keys that are reserved for controllers.
func mergeMetadata(base, extra map[string]string) (map[string]string, error) {
	merged := map[string]string{}
	for _, source := range []map[string]string{base, extra} {
		for _, name := range slices.Sorted(maps.Keys(source)) {
			if domain, _, ok := strings.Cut(name, "/"); ok && (domain == coreGroup || domain == extensionGroup || domain == cretoGroup) {
				continue
			}
			if old, ok := merged[name]; ok && old != source[name] {
				return nil, refuse("InvalidMetadata", "additionalPodMetadata cannot change %q, which the template sets", name)
			}
			merged[name] = source[name]
		}
	}
	return merged, nil
}

func injectEnv(template *object, vars []envVar) ([]envVar, error) {
	const reason = "EnvVarsInjectionRejected"
	main, policy := template.Spec.PodTemplate.Spec.Containers[0], template.Spec.EnvPolicy
	env := slices.Clone(main.Env)
	for _, v := range vars {
		i := slices.IndexFunc(env, func(e envVar) bool { return e.Name == v.Name })
		switch {
		case policy != "Allowed" && policy != "Overrides":
			return nil, refuse(reason, "the envVarsInjectionPolicy of SandboxTemplate %q does not allow env", template.Name)
		case len(main.Command) == 0:
			return nil, refuse(reason, "env applies to the container's command, and SandboxTemplate %q has none", template.Name)
		case v.ContainerName != "" && v.ContainerName != main.Name:
			return nil, refuse(reason, "SandboxTemplate %q has no container %q", template.Name, v.ContainerName)
		case i < 0:
			env = append(env, envVar{Name: v.Name, Value: v.Value})
		case policy == "Overrides":
			env[i].Value = v.Value
		default:
			return nil, refuse(reason, "the envVarsInjectionPolicy of SandboxTemplate %q does not allow overriding %s", template.Name, v.Name)
		}
	}
	return env, nil
}
