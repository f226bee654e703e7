package lostevents

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/segment"
)

// tenantReader collects what the branches of one tenant's log have after the backup.
type tenantReader struct {
	view      ledger.View // of the backup
	names     *Names
	documents *invoices // of all branches, because a number must not be given twice
	start     history   // at the backup's head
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
	changes, spend, usage := newChanges(r.view, h.cutoff, r.names), newSpending(r.view, r.names), newUsages(r.view, r.names)
	changes.inFile, spend.inFile = usage.inFile, usage.inFile
	shared := 0 // events of the file that an earlier file has too
	err := h.follow(ctx, func(e *segment.Event) {
		usage.addRefused(e)
		if r.listed[e.Leaf.Time] { // later events can refer to it
			h.collect(e, usage.add)
			usage.unlist(e.Leaf.Index)
			shared = len(usage.events)
			return
		}
		r.listed[e.Leaf.Time] = true
		t.Events, t.Through = t.Events+1, time.Unix(0, e.Leaf.Time).UTC()
		h.collect(e, usage.add, r.documents.add, changes.add, spend.add)
	})
	reversed := slices.DeleteFunc(slices.Clone(usage.events[:shared]), func(u lost.FileUsage) bool { return !u.Unbilled })
	t.File = &lost.File{Version: lost.FileVersion, Tenant: h.tenant, Usage: slices.Replace(usage.events, 0, shared, reversed...)}
	t.FileName = lost.FileName(h.tenant)
	t.File.Coverage.From, t.File.Coverage.Through = h.cutoff, h.cutoff
	if t.Events > 0 {
		t.File.Coverage.Through = t.Through.UnixNano()
	}
	t.Usage, t.File.Coverage.Complete = usage.byCustomer()
	t.Changes, t.Problems = changes.list, changes.omitted()
	t.Spend, t.OpenCalls, t.Unpriced = spend.byAccount(), spend.settlements, spend.unpriced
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
		b.FileName = lost.BranchFileName(h.tenant, len(t.Branches))
		if b.Events > 0 {
			t.Branches = append(t.Branches, b)
		}
		strays = slices.DeleteFunc(strays, func(m *segment.Manifest) bool { return m.To <= branch.size && slices.Contains(branch.names, m.Name) })
	}
	h.explain(strays)
	for _, m := range strays {
		if err := h.visitStray(ctx, m, func(e *segment.Event) { h.collect(e, r.documents.add) }); err != nil {
			return err
		}
	}
	return nil
}

// setInvoices lists the invoices, and keeps the tenant's file if the archive has anything for it.
func (r *tenantReader) setInvoices(t *Tenant) {
	t.File.Numbers = r.documents.numbers()
	for i := range t.File.Numbers {
		t.Invoices = append(t.Invoices, r.documents.describe(&t.File.Numbers[i]))
	}
	if t.Events == 0 && len(t.File.Numbers) == 0 && len(t.Branches) == 0 {
		t.FileName, t.File = "", nil
	}
}
