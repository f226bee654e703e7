package controller

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
)

// maxTemplates is the ledger's limit for a tenant.
const maxTemplates = 32

// A demand is a ledger template and the objects that need it.
type demand struct {
	template  creto.Template
	templates []*object
	pools     []*object
	sandboxes []*object
}

// reconcileTemplates compares all of this cluster's ledger templates with the objects that need
// them. It keeps no record, so it also removes what was deleted while the controller was down.
func (c *controller) reconcileTemplates(ctx context.Context) {
	warnings := map[*object][]error{}
	demands, unserved := c.demands(warnings)
	current, failures, err := c.applyTemplates(ctx, demands)
	if err != nil {
		for name := range demands {
			failures[name] = err
		}
	}

	waiting, previous := map[string]string{}, *c.waiting.Load()
	for name, d := range demands {
		pool := current[name]
		problem := cmp.Or(failures[name], problemOf(pool))
		switch {
		case pool.Nodes > 0:
			waiting[name] = ""
		case problem != nil:
			waiting[name] = problem.Error()
		default:
			waiting[name] = "no node has prepared the image with isolation " + d.template.Isolation + " yet"
		}
		if problem != nil {
			for _, o := range slices.Concat(d.templates, d.pools) {
				warnings[o] = append(warnings[o], problem)
			}
		}
	}
	c.waiting.Store(&waiting)

	errs, delay := []error{err}, c.Poll
	for name, d := range demands {
		if old, ok := previous[name]; !ok || old != waiting[name] {
			for _, o := range d.sandboxes {
				c.queue.Add(key{sandboxes, o.Namespace, o.Name})
			}
		}
		pool := current[name]
		if failures[name] == nil && (pool.Nodes == 0 || pool.Ready != d.template.Warm) {
			delay = min(delay, time.Second)
		}
		// Pools of equal templates share the ledger's pool.
		for _, o := range d.pools {
			var s poolStatus
			if pool.Nodes > 0 {
				s = poolStatus{Replicas: min(o.Spec.Replicas, pool.Template.Warm), ReadyReplicas: min(o.Spec.Replicas, pool.Template.Warm, pool.Ready)}
				pool.Template.Warm -= s.Replicas
				pool.Ready -= s.ReadyReplicas
			}
			errs = append(errs, c.setPoolStatus(ctx, o, s))
		}
	}
	for _, o := range unserved {
		errs = append(errs, c.setPoolStatus(ctx, o, poolStatus{}))
	}
	c.warn(ctx, warnings)
	if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
		c.Log.Warn("template update failed", "error", err)
	}
	// There is no backoff, because one namespace's bad template must not delay the others.
	c.queue.AddAfter(allTemplates, delay)
}

func problemOf(pool creto.Pool) error {
	if len(pool.Problems) == 0 {
		return nil
	}
	return refuse("NodeProblem", "%s", strings.Join(pool.Problems, "; "))
}

// demands returns the needed ledger templates by name, and the pools that have none.
func (c *controller) demands(warnings map[*object][]error) (demands map[string]*demand, unserved []*object) {
	demands = map[string]*demand{}
	need := func(t creto.Template) *demand {
		if demands[t.Name] == nil {
			demands[t.Name] = &demand{template: t}
		}
		return demands[t.Name]
	}
	for _, o := range c.list(templates, "") {
		w, err := c.translate(o)
		if err != nil {
			warnings[o] = append(warnings[o], err)
			continue
		}
		d := need(w.template)
		d.templates = append(d.templates, o)
	}
	all := c.list(pools, "")
	slices.SortFunc(all, func(a, b *object) int { return strings.Compare(a.Name, b.Name) })
	for _, o := range all {
		_, w, err := c.poolTemplate(o)
		if err != nil {
			warnings[o], unserved = append(warnings[o], err), append(unserved, o)
			continue
		}
		if o.Spec.UpdateStrategy.Type == "OnReplenish" {
			warnings[o] = append(warnings[o], refuse("UpdateStrategy", "OnReplenish acts like Recreate: Creto replaces idle sandboxes when their template changes"))
		}
		d := need(w.template)
		d.pools, d.template.Warm = append(d.pools, o), d.template.Warm+o.Spec.Replicas
	}
	for _, o := range c.list(sandboxes, "") {
		// Keeping a running Sandbox's template lets the next equal one start without a download.
		if w, err := c.translate(o); err == nil && !ended(o) {
			d := need(w.template)
			d.sandboxes = append(d.sandboxes, o)
		}
	}
	return demands, unserved
}

func (c *controller) poolTemplate(pool *object) (*object, *workload, error) {
	name := pool.Spec.TemplateRef.Name
	t := c.get(templates, pool.Namespace, name)
	if t == nil {
		return nil, nil, refuse("TemplateNotFound", "SandboxTemplate %q not found", name)
	}
	w, err := c.translate(t)
	if r, ok := errors.AsType[*refusal](err); ok {
		err = refuse(r.reason, "SandboxTemplate %q: %s", name, r.message)
	}
	return t, w, err
}

// applyTemplates returns the ledger's pools before the change, and the templates that it refused.
func (c *controller) applyTemplates(ctx context.Context, demands map[string]*demand) (current map[string]creto.Pool, failures map[string]error, err error) {
	current, failures = map[string]creto.Pool{}, map[string]error{}
	token, err := c.adminToken()
	if err != nil {
		return current, failures, err
	}
	listed, err := c.Creto.Templates(ctx, token)
	for _, pool := range listed {
		name := pool.Template.Name
		if strings.HasPrefix(name, c.prefix()) && demands[name] == nil {
			err = errors.Join(err, c.Creto.DeleteTemplate(ctx, token, name))
		} else {
			current[name] = pool
		}
	}
	if err != nil {
		return current, failures, err
	}
	rejected := map[creto.Template]error{}
	count := len(current)
	for _, name := range slices.Sorted(maps.Keys(demands)) {
		t := demands[name].template
		pool, exists := current[name]
		switch {
		case pool.Template == t:
		case c.rejected[t] != nil:
			failures[name], rejected[t] = c.rejected[t], c.rejected[t]
		case !exists && count >= maxTemplates:
			failures[name] = refuse("TooManyTemplates", "the Creto tenant has reached its limit of %d sandbox templates", maxTemplates)
		default:
			failures[name] = c.Creto.SetTemplate(ctx, token, t)
			if creto.Kind(failures[name]) == "invalid" {
				rejected[t] = failures[name]
			} else if failures[name] == nil && !exists {
				count++
			}
		}
	}
	c.rejected = rejected
	return current, failures, nil
}

func (c *controller) setPoolStatus(ctx context.Context, pool *object, s poolStatus) error {
	if s.ObservedGeneration = pool.Generation; s == pool.Status.poolStatus {
		return nil
	}
	err := (&editor{object: pool.clone(), c: c, resource: pools}).patch(ctx, map[string]any{}, s)
	if outdated(err) {
		return nil // the next pass sees the change
	}
	return err
}

type warning struct {
	uid     types.UID
	message string
}

// warn creates an Event for each new warning. Templates and pools have no conditions.
func (c *controller) warn(ctx context.Context, warnings map[*object][]error) {
	warned := map[warning]bool{}
	for o, errs := range warnings {
		for _, err := range errs {
			w := warning{o.UID, err.Error()}
			if c.warned[w] {
				warned[w] = true
				continue
			}
			now := time.Now().UTC().Format(time.RFC3339)
			_, err := c.Kube.Resource(events).Namespace(o.Namespace).Create(ctx, &unstructured.Unstructured{Object: map[string]any{
				"apiVersion": "v1", "kind": "Event", "metadata": map[string]any{"generateName": "creto-"},
				"involvedObject": map[string]any{"apiVersion": o.APIVersion, "kind": o.Kind, "namespace": o.Namespace, "name": o.Name, "uid": string(o.UID)},
				"type":           "Warning", "reason": reasonOf(err), "message": w.message, "count": int64(1),
				"firstTimestamp": now, "lastTimestamp": now, "source": map[string]any{"component": "creto-sandbox-controller"},
			}}, metav1.CreateOptions{})
			warned[w] = err == nil
			c.Log.Warn(w.message, "kind", o.Kind, "namespace", o.Namespace, "name", o.Name)
		}
	}
	c.warned = warned
}
