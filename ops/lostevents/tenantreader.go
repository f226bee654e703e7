package lostevents

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
)

// tenantReader collects what the branches of one tenant's log have after the backup.
type tenantReader struct {
	view  ledger.View // of the backup
	names *Names
	start history // at the backup's head
	// listed has the commit times of the events that a branch has listed. Two share their first ones.
	listed map[int64]bool
}

// collector takes an accepted event and its body.
type collector func(*segment.Event, []byte) error

func (h *history) collect(e *segment.Event, collectors ...collector) {
	if !e.Leaf.Outcome.Code.Accepted() {
		return
	}
	body, err := bodyOf(e)
	if err == nil {
		for _, add := range collectors {
			err = errors.Join(err, add(e, body))
		}
	}
	if err != nil {
		h.problem("cannot read event %d (%s): %v", e.Leaf.Index, e.Leaf.Kind, err)
	}
}

// follow fills t with the events of one branch, also if it returns an error.
func (r *tenantReader) follow(ctx context.Context, h *history, t *Tenant) error {
	changes := newChanges(r.view, h.cutoff, r.names)
	err := h.follow(ctx, func(e *segment.Event) {
		if r.listed[e.Leaf.Time] {
			return
		}
		r.listed[e.Leaf.Time] = true
		t.Events, t.Through = t.Events+1, time.Unix(0, e.Leaf.Time).UTC()
		h.collect(e, changes.add)
	})
	t.Changes, t.Problems = changes.list, changes.omitted()
	return err
}

// readBranches reads the segments that h has left out.
func (r *tenantReader) readBranches(ctx context.Context, h *history, t *Tenant) error {
	strays, err := h.strays(ctx)
	if err != nil {
		return err
	}
	for _, tip := range tips(strays) {
		branch, err := r.start.branchTo(ctx, tip)
		if err != nil {
			return err
		}
		if branch == nil {
			continue
		}
		b := Tenant{Tenant: t.Tenant}
		if err := r.follow(ctx, branch, &b); err != nil {
			return err
		}
		b.Problems = append(b.Problems, branch.problems...)
		if b.Events > 0 {
			t.Branches = append(t.Branches, b)
		}
		strays = slices.DeleteFunc(strays, func(m *segment.Manifest) bool { return m.To <= branch.size && slices.Contains(branch.names, m.Name) })
	}
	h.explain(strays)
	for _, m := range strays {
		if err := h.visitStray(ctx, m, func(e *segment.Event) { h.collect(e) }); err != nil {
			return err
		}
	}
	return nil
}
