package invoiceapi

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file decides what can be computed from the leaves that retention has kept.

// keptSpan returns the index of what is left of a stretch's log, with its payers.
func (r *restater) keptSpan(ctx context.Context, x *stretch) (*span, error) {
	p, err := r.remains(ctx, x.period, x.to)
	if err != nil {
		return nil, err
	}
	return p, r.assign(ctx, p)
}

// spanToRestate returns the index from which a stretch is computed. Retention prunes a month without an
// invoice only if its usage costs nothing, so its fees and levels can still be billed.
func (r *restater) spanToRestate(ctx context.Context, x *stretch) (*span, error) {
	billed := x.record != nil || x.last.restated ||
		slices.ContainsFunc(r.void, func(v *cretov1.Invoice) bool { return x.overlaps(v.GetFromNs(), v.GetToNs()) })
	if billed || r.wasOnceFree(x) {
		return r.assignedSpan(ctx, x)
	}
	if slices.Contains(x.causes, causeAssignment) {
		assigned, err := r.reassignments(r.customer, 0)
		if err != nil {
			return nil, err
		}
		for _, a := range assigned { // an unknown ID's usage is kept, but another customer's may be gone
			if a.first == 0 || len(r.issued) > 0 && a.index < r.issued[0].GetIssuedIndex() {
				continue
			}
			if e, err := r.eventIfKept(a.first); err != nil {
				return nil, err
			} else if e == nil {
				return r.assignedSpan(ctx, x)
			}
		}
	}
	return r.keptSpan(ctx, x)
}

// wasOnceFree reports whether a trial has had a part of a stretch that it no longer has.
func (r *restater) wasOnceFree(x *stretch) (found bool) {
	for _, id := range r.subscriptions {
		now, _, ok := customer.InForce(r.view, id, versions.Latest, billing.Forever)
		versions.Table[customer.Subscription](customer.TableSubscription).Back(r.view, id[:], versions.Latest, func(was *customer.Subscription, _ uint64) bool {
			found = found || ok && was.TrialEnd > now.TrialEnd && x.overlaps(max(now.Start, now.TrialEnd), was.TrialEnd)
			return !found
		})
	}
	return found
}

// checkLevelKept fails if retention may have pruned events of a recurring meter since its first
// definition. That can happen before the meter is recurring, or before level.BillingHolds.
func (s *session) checkLevelKept(name string) error {
	if err, known := s.levels[name]; known || s.wholeFrom == 0 {
		return err
	}
	upgrade, err := s.finalizedAt()
	if err != nil {
		return err
	}
	defined, since := catalog.RecurringSince(s.view, name)
	s.levels[name] = nil
	if since = min(max(since, upgrade.index), s.info.GetTreeSize()); since <= defined {
		return nil
	}
	for e, err := range logquery.Events(s.snap, s.tenant.Slot, ledger.Query{Kind: ledger.KindPruned, FromIndex: defined, ToIndex: since, NewestFirst: true}) {
		var b ledger.PrunedBody
		if err == nil {
			err = canon.Unmarshal(e.Payload, &b)
		}
		if err == nil && b.To > defined {
			err = problem(invoicing.Pruned, "retention has removed events that the level of recurring meter %s depends on; "+
				"define a new meter, report the current levels to it, and price it instead", name)
		}
		if err != nil {
			s.levels[name] = err
			break
		}
	}
	return s.levels[name]
}

var errFound = errors.New("found")

// holdEvictedLevels lowers a hold to the first change of a level that only the archive has. Nodes keep
// such events, unless those were evicted before the meter was recurring or before level.BillingHolds.
func (s *session) holdEvictedLevels(class ledger.RetentionClass, changes ledger.LeafFilter, hold *ledger.BillingHold) error {
	archive, err := s.snap.ArchiveStatus(s.tenant.Slot)
	if err != nil || archive.Evicted == 0 {
		return err
	}
	classes, err := s.snap.Retention(s.tenant)
	if err != nil {
		return err
	}
	first := classes[slices.IndexFunc(classes, func(c ledger.Pruning) bool { return c.Class == class })].Point
	end, err := s.snap.IndexAt(s.tenant.Slot, hold.Since)
	if err != nil {
		return err
	}
	err = s.snap.Walk(s.tenant.Slot, min(first, end), end, hasPayload, func(leaf *verify.Leaf, payload, _ []byte) error {
		if !leaf.Outcome.Code.Accepted() || ledger.ClassOf(leaf.Kind) != class || !changes(leaf, func() []byte { return payload }) {
			return nil
		}
		if evicted, err := ledger.Recall(s.view, leaf.Index); evicted == "" {
			return err
		}
		*hold = ledger.BillingHold{Since: leaf.Time, Reason: fmt.Sprintf("only the archive has event %d, which changes the level of a recurring meter", leaf.Index)}
		return errFound
	})
	if errors.Is(err, errFound) {
		return nil
	}
	return err
}
