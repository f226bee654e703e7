// Package controller reconciles agent-sandbox's v1beta1 resources with Creto's sandboxes.
//
// Three loops share one queue. The template loop (templates.go) makes the ledger's templates match
// the cluster's. The claim loop (claim.go) gives each SandboxClaim a Sandbox. The sandbox loop
// (sandbox.go) gives each Sandbox at most one Creto sandbox. Creto's allocator hands out warm
// instances, so no Kubernetes object is ever adopted from a pool.
package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/creto-systems/creto/deploy/kubernetes/internal/creto"
	"github.com/creto-systems/creto/internal/boundedfile"
)

const (
	workers = 64
	// A creation can wait for a node, so creations must leave workers for running sandboxes.
	maxCreations = workers / 2
)

// Config configures a controller.
type Config struct {
	Kube      dynamic.Interface
	Creto     *creto.Client
	TokenFile string        // a tenant admin's token; read for each use, so that it can be rotated
	Poll      time.Duration // how often Creto's state is read; default 5s
	Log       *slog.Logger
}

type controller struct {
	Config
	cluster   types.UID
	caches    map[schema.GroupVersionResource]cache.Indexer
	queue     workqueue.TypedRateLimitingInterface[key]
	creations chan struct{} // semaphore

	// waiting maps a ledger template to why it cannot be used, or to "" if it can.
	waiting atomic.Pointer[map[string]string]

	// Only the template loop uses these, to avoid repeating Events and invalid requests.
	warned   map[warning]bool
	rejected map[creto.Template]error
}

type key struct {
	resource        schema.GroupVersionResource
	namespace, name string
}

// allTemplates is the only key of the template loop.
var allTemplates = key{resource: templates}

// Run reconciles all namespaces until ctx ends. Sandboxes keep running afterward.
func Run(ctx context.Context, cfg Config) error {
	cfg.Poll = cmp.Or(cfg.Poll, 5*time.Second)
	c := &controller{Config: cfg, caches: map[schema.GroupVersionResource]cache.Indexer{}, creations: make(chan struct{}, maxCreations)}
	c.waiting.Store(new(map[string]string))
	if _, err := c.adminToken(); err != nil {
		return err
	}
	system, err := c.Kube.Resource(namespaces).Get(ctx, metav1.NamespaceSystem, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("identify the cluster: %w", err)
	}
	c.cluster = system.GetUID()
	for _, resource := range []schema.GroupVersionResource{sandboxes, templates, pools, claims} {
		if _, err := c.Kube.Resource(resource).List(ctx, metav1.ListOptions{Limit: 1}); err != nil {
			return fmt.Errorf("list %s: %w; install agent-sandbox's v1beta1 CRDs and the controller's ClusterRole", resource.GroupResource(), err)
		}
	}

	var wg sync.WaitGroup
	defer wg.Wait()
	c.queue = workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedItemExponentialFailureRateLimiter[key](50*time.Millisecond, time.Minute))
	defer c.queue.ShutDown()
	var informers []cache.SharedIndexInformer
	for _, resource := range []schema.GroupVersionResource{sandboxes, templates, pools, claims, secrets} {
		informer, err := c.newInformer(resource)
		if err != nil {
			return err
		}
		c.caches[resource], informers = informer.GetIndexer(), append(informers, informer)
	}
	for _, informer := range informers {
		wg.Go(func() { informer.RunWithContext(ctx) })
	}
	for _, informer := range informers {
		if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
			return nil
		}
	}
	c.Log.Info("controller started", "templates", c.prefix()+"*")
	c.queue.Add(allTemplates)
	for range workers {
		wg.Go(func() {
			for c.work(ctx) {
			}
		})
	}
	<-ctx.Done()
	return nil
}

func (c *controller) newInformer(resource schema.GroupVersionResource) (cache.SharedIndexInformer, error) {
	client, selector := c.Kube.Resource(resource), ""
	if resource == secrets {
		selector = "metadata.name=" + agentSecret // the ClusterRole allows no other Secret
	}
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
			options.FieldSelector = selector
			return client.List(ctx, options)
		},
		WatchFuncWithContext: func(ctx context.Context, options metav1.ListOptions) (watch.Interface, error) {
			options.FieldSelector = selector
			return client.Watch(ctx, options)
		},
	}, new(unstructured.Unstructured), 0, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	_, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { c.changed(resource, nil, o.(*object)) },
		UpdateFunc: func(old, o any) { c.changed(resource, old.(*object), o.(*object)) },
		DeleteFunc: func(o any) {
			if last, ok := o.(cache.DeletedFinalStateUnknown); ok {
				o = last.Obj
			}
			if o, ok := o.(*object); ok {
				c.changed(resource, nil, o)
			}
		},
	})
	return informer, errors.Join(err, informer.SetTransform(func(o any) (any, error) {
		if u, ok := o.(*unstructured.Unstructured); ok {
			return decode(u), nil
		}
		return o, nil
	}))
}

// changed queues what depends on an object. old is nil if the object was added or deleted.
func (c *controller) changed(resource schema.GroupVersionResource, old, o *object) {
	// An object's own status is left out, because writing it would otherwise cancel the backoff.
	edited := old == nil || old.UID != o.UID || old.Generation != o.Generation || !old.DeletionTimestamp.Equal(o.DeletionTimestamp)
	switch {
	case resource == secrets:
		c.enqueueAll(sandboxes, o.Namespace)
	case resource == claims:
		c.queue.Add(key{claims, o.Namespace, o.Name})
	case resource == sandboxes:
		c.queue.Add(key{claims, o.Namespace, o.Name})
		if edited || o.condition(conditionReady) != nil && !maps.Equal(old.Labels, o.Labels) {
			c.queue.Add(key{sandboxes, o.Namespace, o.Name})
		}
		if edited {
			c.queue.AddAfter(allTemplates, 100*time.Millisecond) // one pass serves a burst
		}
	case edited:
		c.queue.Add(allTemplates)
		c.enqueueAll(claims, o.Namespace)
	}
}

func (c *controller) enqueueAll(resource schema.GroupVersionResource, namespace string) {
	for _, o := range c.list(resource, namespace) {
		c.queue.Add(key{resource, o.Namespace, o.Name})
	}
}

func (c *controller) work(ctx context.Context) bool {
	k, shutdown := c.queue.Get()
	if shutdown || ctx.Err() != nil {
		return false
	}
	defer c.queue.Done(k)
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var err error
	switch k.resource {
	case sandboxes:
		err = c.reconcileSandbox(ctx, k)
	case claims:
		err = c.reconcileClaim(ctx, k)
	default:
		c.reconcileTemplates(ctx)
	}
	switch {
	case err == nil:
		c.queue.Forget(k)
	case outdated(err), errors.Is(err, errBusy):
		c.queue.AddAfter(k, 500*time.Millisecond)
	case !errors.Is(err, context.Canceled):
		c.Log.Warn("reconcile failed", "resource", k.resource.Resource, "namespace", k.namespace, "name", k.name, "error", err)
		c.queue.AddRateLimited(k)
	}
	return true
}

// errBusy means that too many sandboxes are being created.
var errBusy = errors.New("busy")

// outdated reports whether a request to Kubernetes failed because the cache is behind.
func outdated(err error) bool { return apierrors.IsConflict(err) || apierrors.IsNotFound(err) }

// get returns a cached object, which must not be changed, or nil.
func (c *controller) get(resource schema.GroupVersionResource, namespace, name string) *object {
	item, _, _ := c.caches[resource].GetByKey(namespace + "/" + name)
	o, _ := item.(*object)
	return o
}

// list returns the cached objects of a namespace, or of all if it is empty.
func (c *controller) list(resource schema.GroupVersionResource, namespace string) (objects []*object) {
	var items []any
	if namespace == "" {
		items = c.caches[resource].List()
	} else {
		items, _ = c.caches[resource].ByIndex(cache.NamespaceIndex, namespace) // the index exists
	}
	for _, item := range items {
		objects = append(objects, item.(*object))
	}
	return objects
}

const maxTokenFileSize = 1 << 20

func (c *controller) adminToken() (string, error) {
	token, err := boundedfile.Read(c.TokenFile, maxTokenFileSize)
	if err != nil {
		return "", fmt.Errorf("read the controller's token: %w", err)
	}
	return strings.TrimSpace(string(token)), nil
}

func (c *controller) agentToken(namespace string) (string, error) {
	if secret := c.get(secrets, namespace, agentSecret); secret != nil {
		if token := strings.TrimSpace(string(secret.Data.Token)); token != "" {
			return token, nil
		}
	}
	return "", refuse("AgentTokenMissing", "namespace %s needs a Secret %s with an agent's token in the key \"token\"", namespace, agentSecret)
}

// reasonOf returns the condition reason for an error: NoCapacity for Creto's no_capacity.
func reasonOf(err error) string {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.reason
	}
	var reason string
	for word := range strings.FieldsFuncSeq(creto.Kind(err), func(r rune) bool { return r < 'a' || r > 'z' }) {
		reason += strings.ToUpper(word[:1]) + word[1:]
	}
	return cmp.Or(reason, "ReconcilerError")
}
