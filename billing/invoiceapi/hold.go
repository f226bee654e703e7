package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file finds the earliest usage that a future invoice can need, so that retention keeps it.

// Hold returns the limit for pruning a class of a tenant's leaves up to a cutoff. It returns nil if the
// tenant has no customers or recurring meters, or the cluster is below level.BillingHolds.
func (s *service) Hold(ctx context.Context, tenant nhi.ID, class ledger.RetentionClass, cutoff int64) (hold *ledger.BillingHold, err error) {
	err = s.withSession(ctx, tenant[:], nil, func(x *session) (err error) {
		if x.view.Active() >= level.BillingHolds {
			hold, err = x.hold(ctx, class, cutoff)
		}
		return err
	})
	return hold, err
}

func (s *session) hold(ctx context.Context, class ledger.RetentionClass, cutoff int64) (*ledger.BillingHold, error) {
	var customers []nhi.ID
	versions.Table[kind.CustomerBody](customer.TableCustomer).Each(s.view, func(_ []byte, since uint64, c *kind.CustomerBody) {
		if !ledger.AddendaErased(s.view, since) { // an erased customer's invoices cannot be restated
			customers = append(customers, c.ID)
		}
	})
	changes := catalog.LevelChanges(s.view)
	if len(customers) == 0 && changes == nil {
		return nil, nil
	}
	hold := &ledger.BillingHold{Since: cutoff}
	for _, who := range customers {
		if err := s.holdFor(ctx, who, cutoff, hold); err != nil {
			return nil, fmt.Errorf("find the usage that invoices of customer %s need: %w", who, err)
		}
	}
	if changes == nil {
		return hold, nil
	}
	return hold, s.holdEvictedLevels(class, changes, hold)
}

// holdFor lowers a hold to what one customer's invoices can need.
func (s *session) holdFor(ctx context.Context, who nhi.ID, cutoff int64, hold *ledger.BillingHold) error {
	r, err := s.nextRestater(ctx, who)
	if r == nil {
		return err
	}
	list, err := r.billable(ctx)
	if err == nil {
		err = r.touch(ctx, list)
	}
	if err != nil {
		return err
	}
	// A period that ends after this can still get late usage, or have some of its usage reversed.
	recent := min(cutoff, r.now()-int64(invoice.MaxDelay))
	unsettled, err := r.firstUnsettled(ctx, list, recent)
	if err != nil {
		return err
	}
	all := append(slices.Clip(list), &r.own)
	for i, x := range all {
		why := "can still be restated"
		switch {
		case i < unsettled && x.to <= recent:
			continue
		case x.record == nil && r.isExported(x):
			continue
		case i == unsettled && x.record == nil:
			why = "has no invoice"
		case i == unsettled:
			why = "must be restated on the next invoice"
		}
		if x.period < hold.Since {
			*hold = ledger.BillingHold{Since: x.period, Reason: fmt.Sprintf("%s of customer %s %s", r.describe(x), who, why)}
		}
		if from := r.countedFrom(x.period, all); from < hold.Since {
			*hold = ledger.BillingHold{Since: from, Reason: fmt.Sprintf("the included units in %s of customer %s depend on it", r.describe(x), who)}
		}
	}
	return nil
}

func (s *session) now() int64 { return max(s.info.GetTimeNs(), s.Now()) }

// nextRestater returns the restater of a customer's next invoice, or nil if no book can price one.
func (s *session) nextRestater(ctx context.Context, who nhi.ID) (*restater, error) {
	a, err := s.newAllowances(ctx, who)
	if err != nil {
		return nil, err
	}
	books, err := s.versionsFor(ctx, a.loc)
	if err != nil {
		return nil, err
	}
	first, next := invoice.Month(time.Unix(0, s.now()).In(a.loc))
	from, to := first.UnixNano(), next.UnixNano()
	if len(a.issued) > 0 {
		from = max(from, a.issued[0].GetToNs())
	}
	book, err := books.defaultBook(a.currency, to)
	if err != nil { // the issuer can choose any
		i := slices.IndexFunc(books, func(v bookVersion) bool { return v.GetCurrency() == a.currency })
		if i < 0 {
			return nil, nil
		}
		book = books[i].GetId()
	}
	a.reversedUntil = math.MaxInt64
	r := &restater{allowances: a, req: &cretov1.ListCorrectionsRequest{BookId: book}, docs: make(map[string]*invoice.Invoice), assumeActive: true}
	r.own = stretch{period: invoicing.PeriodStart(&cretov1.Invoice{FromNs: from, ToNs: from + 1}, a.issued, a.loc), from: from, to: max(to, from+1)}
	if r.upgrade, err = s.finalizedAt(); err != nil {
		return nil, err
	}
	r.ownTimeSince = &r.upgrade.index
	all, err := s.client.invoicesOf(ctx, who)
	r.void = slices.DeleteFunc(slices.Clone(all), func(i *cretov1.Invoice) bool { return slices.Contains(r.issued, i) })
	return r, err
}

// firstUnsettled returns the position of the first stretch until a time whose usage the next invoice
// must read, or math.MaxInt.
func (r *restater) firstUnsettled(ctx context.Context, list []*stretch, until int64) (int, error) {
	next := sync.OnceValues(func() ([]invoice.Restatement, error) {
		var out invoicing.Earlier
		err := r.restate(ctx, &out)
		return out.Restated, err
	})
	for i, x := range list {
		if x.to > until {
			break
		}
		if !x.touched {
			continue
		}
		if x.record == nil {
			if r.isExported(x) {
				continue
			}
			p, err := r.keptSpan(ctx, x)
			if err != nil {
				return 0, err
			}
			if len(p.origins[r.customer]) == 0 {
				continue
			}
		}
		// An idle customer gets no further invoice if nothing is owed, so nothing else would end the hold.
		if idle := len(r.issued) == 0 || r.issued[0].GetToNs() <= until; idle || x.record == nil {
			restated, err := next()
			if _, refused := errors.AsType[*invoicing.Error](err); err != nil && !refused {
				return 0, err
			}
			if err == nil && !slices.ContainsFunc(restated, func(y invoice.Restatement) bool { return y.From.UnixNano() == x.from }) {
				continue
			}
		}
		return r.firstNeeded(list, i)
	}
	return math.MaxInt, nil
}

// isExported reports whether Stripe bills a stretch that has no invoice.
func (r *restater) isExported(x *stretch) bool {
	first, err1 := r.snap.IndexAt(r.tenant.Slot, x.period)
	end, err2 := r.snap.IndexAt(r.tenant.Slot, x.to)
	return cmp.Or(err1, err2) == nil && stripe.Exported(r.view, r.customer, first, max(end, first+1))
}

// countedFrom returns the earliest time whose usage countUntil reads for the included units at a time.
func (r *restater) countedFrom(at int64, list []*stretch) int64 {
	start := r.allowancesStart(at)
	if i := slices.IndexFunc(list, func(x *stretch) bool { return x.record != nil && x.overlaps(start, start+1) }); i >= 0 {
		return list[i].period
	}
	return start
}
