package daemon

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/attest"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	prepareTimeout = 30 * time.Minute
	pruneInterval  = time.Minute
	maxProblem     = 1024 // bytes of NodePool.problem
)

// A template is one version of a tenant's template, with its pool. The node's mutex guards it, but
// body never changes, and image does not once it is set.
type template struct {
	body   *kind.TemplateBody
	cancel context.CancelFunc

	image   *image.Prepared // nil until the node can serve the template
	problem error
	removed bool

	warm    int // this node's share of the pool
	idle    []*instance
	retry   backoff
	retryAt time.Time
}

func templateBackoff() backoff { return backoff{min: 500 * time.Millisecond, max: time.Minute} }

// addTemplates starts to prepare the new templates of a list, and returns the IDs of all. The caller
// holds n.mu.
func (n *Node) addTemplates(ctx context.Context, list []*cretov1.NodeTemplate) map[nhi.Digest]bool {
	wanted := make(map[nhi.Digest]bool, len(list))
	for _, entry := range list {
		body, err := kind.DecodeTemplateBody(entry.GetBody())
		if err != nil {
			n.Log.Error("invalid template ignored; upgrade the node", "err", err)
			continue
		}
		id := body.ID()
		if n.templates[id] == nil {
			ctx, cancel := context.WithCancel(ctx)
			t := &template{body: body, cancel: cancel, retry: templateBackoff()}
			n.templates[id] = t
			n.tasks.Go(func() { n.keepPreparing(ctx, t) })
		}
		wanted[id], n.templates[id].warm = true, int(entry.GetWarm())
	}
	return wanted
}

// removeTemplates drops the templates that are not wanted. The caller holds n.mu.
func (n *Node) removeTemplates(wanted map[nhi.Digest]bool) {
	for id, t := range n.templates {
		if !wanted[id] {
			t.cancel()
			n.outdated = append(n.outdated, t.idle...)
			t.removed, t.idle = true, nil
			delete(n.templates, id)
		}
	}
}

func (n *Node) sortedTemplates() []*template {
	return slices.SortedFunc(maps.Values(n.templates), func(a, b *template) int { return strings.Compare(a.body.Name, b.body.Name) })
}

// keepPreparing prepares a template until that works or ctx ends.
func (n *Node) keepPreparing(ctx context.Context, t *template) {
	var logged string
	for retry := templateBackoff(); ; {
		prepared, err := n.prepare(ctx, t.body)
		if ctx.Err() != nil {
			return
		}
		n.mu.Lock()
		t.image, t.problem = prepared, err
		n.changed.notify()
		n.mu.Unlock()
		if err == nil {
			n.Log.Info("template ready", "template", t.body.Name, "image", t.body.Image)
			return
		}
		if err.Error() != logged {
			logged = err.Error()
			n.Log.Warn("template not ready; retrying", "template", t.body.Name, "err", err)
		}
		if ctxtime.Sleep(ctx, retry.next()) != nil {
			return
		}
	}
}

func (n *Node) prepare(ctx context.Context, body *kind.TemplateBody) (*image.Prepared, error) {
	if _, err := n.backends.atLeast(body.Class); err != nil {
		return nil, err
	}
	if _, err := n.evidenceFor(body); err != nil {
		return nil, err
	}
	if n.memory > 0 && body.Resources.Memory > n.memory {
		return nil, fmt.Errorf("the template needs %d MiB of memory, and the node has %d MiB for sandboxes", body.Resources.Memory>>20, n.memory>>20)
	}
	// A prune that started before the template was added could remove its image.
	if err := n.await(ctx, func() bool { return !n.pruning }); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, prepareTimeout)
	defer cancel()
	prepared, err := n.images.Prepare(ctx, body)
	if err != nil {
		return nil, err
	}
	return prepared, nil
}

func (n *Node) evidenceFor(body *kind.TemplateBody) (attest.Source, error) {
	switch {
	case len(body.VerifierKey) == 0:
		return attest.Software{}, nil
	case n.attester == nil:
		return nil, errors.New("the template requires an attestation result; set attestation in the node's configuration")
	}
	return n.attester, nil
}

// pools returns the report for the servers. The caller holds n.mu.
func (n *Node) pools() *cretov1.NodePools {
	report := new(cretov1.NodePools)
	for _, t := range n.sortedTemplates() {
		id := t.body.ID()
		pool := &cretov1.NodePool{TemplateId: id[:], Ready: uint32(len(t.idle))}
		if t.problem != nil {
			pool.Problem = printable(t.problem.Error(), maxProblem)
		}
		report.Pools = append(report.Pools, pool)
	}
	return report
}

// keepPruning removes the images that no template or sandbox uses any more, until ctx ends.
func (n *Node) keepPruning(ctx context.Context) {
	for ctxtime.Sleep(ctx, pruneInterval) == nil {
		n.prune()
	}
}

func (n *Node) prune() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.state == nil {
		return
	}
	var keep []nhi.Digest
	for _, t := range n.templates {
		keep = append(keep, t.body.Digest)
	}
	for _, s := range n.sessions {
		keep = append(keep, s.Image)
	}
	n.pruning = true
	n.mu.Unlock()
	if err := n.images.Prune(keep); err != nil {
		n.Log.Warn("unused images not removed", "err", err)
	}
	n.mu.Lock()
	n.pruning = false
	n.changed.notify()
}

// AwaitTemplate returns when the node has offered a template and filled its share of the pool, or
// with the reason why it cannot.
func (n *Node) AwaitTemplate(ctx context.Context, name string) error {
	var problem error
	err := n.await(ctx, func() bool {
		for id, t := range n.templates {
			if t.body.Name != name {
				continue
			}
			if problem = t.problem; problem != nil {
				return true
			}
			// The share is 0 until the servers have applied the offer.
			settled := t.warm > 0 || t.body.Warm == 0 || time.Since(n.offeredAt) > offerSettle
			return slices.Contains(n.offered.Templates, id) && settled && (len(t.idle) >= t.warm || n.free() <= 0)
		}
		return false
	})
	return errors.Join(err, problem)
}
