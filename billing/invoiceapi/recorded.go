package invoiceapi

import (
	"context"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file is about the invoices and facts that a restore has recorded again. The documents name indexes
// of the lost log. The facts that they were made of come before them in this log too, but at other indexes
// and commit times.

// recordingTime bounds the commit times of what one restore records. Each leaf takes a nanosecond.
const recordingTime = int64(time.Minute)

// originalTime returns when a leaf first took effect. That is its commit time, unless a restore has
// recorded it again.
func (s *session) originalTime(leaf *verify.Leaf) (int64, error) {
	if _, again := nhi.LostUsageIndex(leaf.Token); !again {
		return leaf.Time, nil
	}
	return s.originalTimeOf(leaf.Index)
}

// originalTimeOf is originalTime for an index. It is timeOf for a leaf that is gone.
func (s *session) originalTimeOf(index uint64) (int64, error) {
	if index >= s.info.GetTreeSize() {
		return s.timeOf(index)
	}
	e, err := s.eventIfKept(index)
	if err != nil {
		return 0, err
	} else if e == nil {
		return s.timeOf(index)
	}
	if _, again := nhi.LostUsageIndex(e.Leaf.Token); !again {
		return e.Leaf.Time, nil
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return 0, err
	}
	return min(e.Leaf.Time, ev.ClientTime), nil
}

// recordedBy returns a commit time before which the log has all that was first committed before a time.
// If a restore has lost that time, the next leaves are the ones that it records.
func (s *session) recordedBy(at int64) (int64, error) {
	if restore, ok := ledger.LastRestore(s.view); !ok || restore.Resumed+recordingTime <= at {
		return at, nil
	}
	next, err := s.snap.IndexAt(s.tenant.Slot, at)
	if err != nil {
		return 0, err
	}
	resumed, err := s.timeOf(next)
	return max(at, resumed+recordingTime), err
}

// lostSince returns the cutoff of the last restore if that has lost or recorded a time, and otherwise the time.
func (s *session) lostSince(at int64) int64 {
	if restore, ok := ledger.LastRestore(s.view); ok && at < restore.Resumed+recordingTime {
		return min(at, restore.Cutoff)
	}
	return at
}

// subscriptionsEnd returns the index before which the customer's subscriptions have the changes that
// first took effect before a time.
func (r *restater) subscriptionsEnd(at int64) (uint64, error) {
	end, err := r.snap.IndexAt(r.tenant.Slot, at)
	if restore, ok := ledger.LastRestore(r.view); !ok || restore.Resumed < at {
		return end, err
	}
	for _, id := range r.subscriptions {
		versions.Table[struct{}](customer.TableSubscription).Leaves(r.view, id[:], end, func(index uint64) bool {
			original := at
			if err == nil {
				original, err = r.originalTimeOf(index)
			}
			if original < at {
				end = max(end, index+1)
			}
			return err == nil && original < at
		})
	}
	return end, err
}

// recorded returns nil unless a restore has recorded an invoice again.
func (s *session) recorded(record *cretov1.Invoice) *billing.Recorded {
	if row, _, ok := billing.LookupInvoice(s.view, record.GetNumber()); ok {
		return row.Recorded
	}
	return nil
}

// rebase makes a document know only the part of the log that the restore has kept. The next invoice
// then computes its time again, and bills what the draft has missed.
func (s *session) rebase(record *cretov1.Invoice, doc *invoice.Invoice) {
	if again := s.recorded(record); again != nil && doc != nil {
		doc.Terms.Known = min(doc.Terms.Known, again.Restore)
		for i := range doc.Terms.Usage {
			doc.Terms.Usage[i].First = min(doc.Terms.Usage[i].First, again.Restore)
		}
	}
}

// isTakenAsBilled reports whether an invoice was recorded again, and cannot be computed from this log as
// it was from the lost one. It then counts as knowing all that precedes it.
func (r *restater) isTakenAsBilled(record *cretov1.Invoice, doc *invoice.Invoice) bool {
	again := r.recorded(record)
	return again != nil && (again.Partial || doc == nil || isOld(doc))
}

// hasLostScales reports whether the meters of an invoice change their scale at an index of the lost log.
func (r *restater) hasLostScales(record *cretov1.Invoice, meters []aggregate.Meter) bool {
	again := r.recorded(record)
	return again != nil && slices.ContainsFunc(meters, func(m aggregate.Meter) bool {
		return slices.ContainsFunc(m.Former, func(f aggregate.Former) bool { return f.Before >= again.Restore })
	})
}

// checkComplete fails if this log lacks facts that an invoice has billed, because a restatement would refund
// them. It has them all if they give the invoice's amount, without or with the usage that senders have replayed.
func (r *restater) checkComplete(ctx context.Context, x *stretch, list []*stretch) error {
	if again := r.recorded(x.record); again == nil || !again.Partial {
		return nil
	}
	recorded, err := r.timeOf(x.record.GetIssuedIndex())
	if err != nil {
		return err
	}
	arrivals := []int64{recorded, 0}
	switch {
	case len(x.doc.Terms.Restated) > 0: // facts of the earlier months can be missing too
		arrivals = nil
	case x.isOld(): // its baseline would lack the replays
		arrivals = arrivals[:1]
	}
	for _, by := range arrivals {
		if inv, err := r.computeAsIssued(ctx, x, list, by); err != nil || inv != nil && number(inv.Net).Equal(x.own.net) {
			return err
		}
	}
	return problem(invoicing.ArchiveLoss, "a restore has lost events that invoice %s may have billed; "+
		"pass --leave-reversed to leave it as it was billed, and settle the change with --add or `creto invoice credit`", x.record.GetNumber())
}

// computeAsIssued computes a recorded invoice from the records that precede it in this log. See basis for arrivedBy.
func (r *restater) computeAsIssued(ctx context.Context, x *stretch, list []*stretch, arrivedBy int64) (*invoice.Invoice, error) {
	b, err := r.present(x, list)
	if err != nil {
		return nil, err
	}
	issued := x.record.GetIssuedIndex()
	b.baseline, b.reversedUntil, b.fees, b.plans.end = true, x.record.GetIssuedNs(), issued, issued
	if x.isOld() {
		b.reversedUntil = x.to
	}
	b.arrivedBy = arrivedBy
	if b.payers, err = r.clientOn(ctx, pastSubscriptions(r.view, issued), r.customer); err != nil {
		return nil, err
	}
	return r.compute(ctx, x, b, x.own.funds, x.own.shifts)
}

// missingDocument says why the cluster lacks an invoice's document.
func (s *session) missingDocument(record *cretov1.Invoice) error {
	if s.recorded(record) == nil {
		return invoicing.MissingDocument(record)
	}
	return problem(invoicing.NoDocument, "a restore has recorded invoice %s without its document: the archive has no documents, "+
		"and the backups lacked this one or it was erased", record.GetNumber())
}
