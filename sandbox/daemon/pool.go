package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Starting an instance takes a core for about 100 ms. A refill therefore waits until no claim has
// been in progress for refillQuiet, but at most refillPatience. A claim is in progress until its
// first command has answered, or for firstCommandWait after its binding.
const (
	refillQuiet      = 10 * time.Millisecond
	refillPatience   = time.Second
	firstCommandWait = 250 * time.Millisecond
)

// acquire returns a warm instance if one fits the assignment, and otherwise starts one.
func (n *Node) acquire(s *session) (_ *instance, warm bool, _ error) {
	ctx, t, a := s.alive, s.template, s.Assignment
	// After a restart, the ledger can assign a template that is still being prepared.
	err := n.await(ctx, func() bool { return t.image != nil || t.problem != nil || t.removed })
	if err != nil {
		return nil, false, err
	}
	n.mu.Lock()
	prepared, problem := t.image != nil, t.problem
	var in *instance
	i := slices.IndexFunc(t.idle, func(in *instance) bool { return in.class >= a.Class && !isClosed(in.lost) })
	if i >= 0 && a.Resources == t.body.Resources {
		in = t.idle[i]
		t.idle = slices.Delete(t.idle, i, i+1)
		t.retry.reset()
	}
	s.placed = true
	if in == nil {
		n.changed.notify() // an idle instance may have to make room
	}
	n.mu.Unlock()
	switch {
	case in != nil:
		return in, true, nil
	case !prepared:
		return nil, false, errors.Join(fmt.Errorf("template %q is not ready on the node", a.Template), problem)
	}
	in, err = n.startInstance(ctx, t, a.Class, a.Resources)
	return in, false, err
}

// claimSettled records that a claim is no longer in progress.
func (n *Node) claimSettled() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.claims--
	n.lastClaim = time.Now()
	n.changed.notify()
}

// keepPools keeps the warm pools at their sizes until ctx ends, and then empties them.
func (n *Node) keepPools(ctx context.Context) {
	var shortSince time.Time
	for {
		n.mu.Lock()
		stopping := ctx.Err() != nil
		surplus := n.trimPools(stopping)
		t, wait := n.nextRefill()
		if t == nil {
			shortSince = time.Time{}
		} else {
			if shortSince.IsZero() {
				shortSince = time.Now()
			}
			wait = max(wait, min(n.untilQuiet(), refillPatience-time.Since(shortSince)))
		}
		changed := n.changed.next()
		n.mu.Unlock()

		for _, in := range surplus {
			n.destroy(ctx, in)
		}
		switch {
		case stopping:
			return
		case len(surplus) > 0:
		case t != nil && wait <= 0:
			n.refill(ctx, t)
			shortSince = time.Time{}
		default:
			var due <-chan time.Time
			if t != nil {
				due = time.After(wait)
			}
			select {
			case <-changed:
			case <-due:
			case <-ctx.Done():
			}
		}
	}
}

// untilQuiet returns how long a refill would still compete with a claim. The caller holds n.mu.
func (n *Node) untilQuiet() time.Duration {
	if n.claims > 0 {
		return refillPatience
	}
	return refillQuiet - time.Since(n.lastClaim)
}

// free returns the capacity that neither sandboxes nor pools use. It is negative while a sandbox
// that started cold has yet to displace an idle instance. The caller holds n.mu.
func (n *Node) free() int {
	free := n.capacity()
	for _, s := range n.sessions {
		if s.placed && !isClosed(s.destroyed) {
			free--
		}
	}
	for _, t := range n.templates {
		free -= len(t.idle)
	}
	return free
}

// trimPools takes out the idle instances that are dead, outdated or too many. The caller holds n.mu.
func (n *Node) trimPools(all bool) (surplus []*instance) {
	surplus, n.outdated = n.outdated, nil
	excess := -n.free()
	for _, t := range n.sortedTemplates() {
		var keep []*instance
		for _, in := range t.idle {
			switch {
			case isClosed(in.lost):
				n.Log.Warn("warm instance died", "template", t.body.Name, "instance", in.name)
				t.retryAt = time.Now().Add(t.retry.next())
			case !all && len(keep) < t.warm && excess <= 0:
				keep = append(keep, in)
				continue
			}
			surplus = append(surplus, in)
			excess--
		}
		t.idle = keep
	}
	if len(surplus) > 0 {
		n.changed.notify()
	}
	return surplus
}

// nextRefill returns the emptiest pool that needs an instance, and how long its last failure still
// delays it. The caller holds n.mu.
func (n *Node) nextRefill() (next *template, wait time.Duration) {
	if n.free() <= 0 {
		return nil, 0
	}
	for _, t := range n.sortedTemplates() {
		if t.image == nil || len(t.idle) >= t.warm {
			continue
		}
		delay := max(0, time.Until(t.retryAt))
		if next == nil || delay < wait || delay == wait && len(t.idle) < len(next.idle) {
			next, wait = t, delay
		}
	}
	return next, wait
}

// startWarm starts an instance for a pool.
func (n *Node) startWarm(ctx context.Context, t *template) (*instance, error) {
	in, err := n.startInstance(ctx, t, t.body.Class, t.body.Resources)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := in.guest.Warm(ctx); err != nil {
		n.destroy(ctx, in)
		return nil, fmt.Errorf("run the image's shell: %w", err)
	}
	return in, nil
}

func (n *Node) refill(ctx context.Context, t *template) {
	in, err := n.startWarm(ctx, t)
	n.mu.Lock()
	defer n.mu.Unlock()
	defer n.changed.notify()
	switch {
	case err != nil && ctx.Err() != nil:
	case err != nil:
		t.problem, t.retryAt = err, time.Now().Add(t.retry.next())
		n.Log.Warn("warm pool not refilled", "template", t.body.Name, "err", err)
	case t.removed:
		n.outdated = append(n.outdated, in)
	default:
		t.problem, t.idle = nil, append(t.idle, in)
	}
}
