package invoiceapi

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// This file finds the earlier times that a new invoice has to compute again. It reads no usage.

// stretch is the time of one invoice, or a month that has none.
type stretch struct {
	period   int64 // the start of its billing period
	from, to int64
	record   *cretov1.Invoice // nil if it has none
	causes   []string         // the kinds of new facts that concern it
	touched  bool             // there are some, or an invoice for it has changed
	// billedFrom is set for a month without an invoice that ended before the customer was created, or before
	// the cluster could restate. Only the usage that was committed from that time on is billed.
	billedFrom int64

	doc    *invoice.Invoice
	failed error     // why it has no baseline
	last   statement // the latest one
	// own is what its invoice has billed for it, with the corrections of release 0.8 and earlier.
	own statement
}

// The causes that a restatement names.
const (
	causeLate         = "late usage"
	causeReversal     = "reversed usage"
	causeSubscription = "subscription change"
	causeAssignment   = "reassigned usage"
	causeCreditNote   = "credit note"
)

func (x *stretch) continues() bool { return x.period < x.from }

func (x *stretch) overlaps(from, to int64) bool { return from < x.to && x.from < to }

func (x *stretch) touch(cause string) {
	if x.touched = true; cause != "" && !slices.Contains(x.causes, cause) {
		x.causes = append(x.causes, cause)
	}
}

// stretches returns the customer's times before the new invoice, the earliest first. It has the months
// without an invoice that end after start.
func (r *restater) stretches(start int64) (list []*stretch) {
	var end int64 // of the last invoice so far
	for _, record := range slices.Backward(r.issued) {
		if record.GetToNs() > r.own.from {
			break
		}
		list = append(list, r.uninvoiced(end, record.GetFromNs(), start)...)
		list = append(list, &stretch{period: invoicing.PeriodStart(record, r.issued, r.loc), from: record.GetFromNs(), to: record.GetToNs(), record: record})
		end = record.GetToNs()
	}
	return append(list, r.uninvoiced(end, r.own.from, start)...)
}

// firstUse returns when the customer was created, or when an ID that is now its own was first used.
func (r *restater) firstUse() (int64, error) {
	var first uint64
	versions.Table[struct{}](customer.TableCustomer).Leaves(r.view, r.customer[:], 0, func(index uint64) bool {
		first = index
		return false
	})
	assigned, err := r.reassignments(r.customer, r.upgrade.index)
	if err != nil {
		return 0, err
	}
	for _, x := range assigned {
		first = min(first, cmp.Or(x.first, first))
	}
	return r.originalTimeOf(first)
}

// billable returns the stretches that the new invoice can settle. A month without an invoice is one if
// the customer existed in it and the cluster could restate, or if late usage can fall in it. The first
// invoice names the months that it leaves, and so does the one after an assignment.
func (r *restater) billable(ctx context.Context) ([]*stretch, error) {
	if r.req.GetPreview() || r.view.Active() < level.Restatements {
		return r.stretches(r.own.from), nil
	}
	first, err := r.firstUse()
	if err != nil {
		return nil, err
	}
	start := max(first, r.upgrade.time)
	var issued uint64
	for _, i := range r.issued {
		issued = max(issued, i.GetIssuedIndex())
	}
	assigned, err := r.reassignments(r.customer, issued)
	if err != nil {
		return nil, err
	}
	if issued == 0 || issued < r.upgrade.index || len(assigned) > 0 {
		err = r.warnUnbilled(ctx, first, start)
	}
	list := r.stretches(r.lostSince(start) - int64(invoice.MaxDelay))
	for _, x := range list {
		if x.record == nil && x.to <= start {
			x.billedFrom = start
		}
	}
	return list, err
}

// warnUnbilled lists the months until start that have no invoice, but fees or, after first, usage.
func (r *restater) warnUnbilled(ctx context.Context, first, start int64) error {
	from := first
	for _, id := range r.subscriptions {
		if s, _, ok := customer.InForce(r.view, id, versions.Latest, billing.Forever); ok {
			from = min(from, s.Start)
		}
	}
	list := slices.DeleteFunc(r.stretches(from), func(x *stretch) bool { return x.record != nil || x.to > start })
	if len(list) == 0 {
		return nil
	}
	if active, err := r.isActive(ctx, r.own.from); err != nil || !active {
		return err
	}
	var months []string
	for _, x := range list {
		used := false
		if x.to > first {
			p, err := r.assignedSpan(ctx, x)
			if err != nil && !hasCode(err, invoicing.Pruned) {
				return err
			}
			used = err == nil && p.hasTimelyUsage(p.origins[r.customer])
		}
		if used || r.isSubscribed(x.from, x.to) {
			months = append(months, r.describe(x))
		}
	}
	if len(months) > 0 {
		r.warn(invoicing.Notice, "no invoice bills these months from before the customer or feature level 9: %s; to charge them, run `creto invoice run --period MONTH`", strings.Join(months, ", "))
	}
	return nil
}

// assignedSpan returns the index of a stretch's log, with its payers.
func (r *restater) assignedSpan(ctx context.Context, x *stretch) (*span, error) {
	p, err := r.span(ctx, x.period, x.to)
	if err != nil {
		return nil, err
	}
	return p, r.assign(ctx, p)
}

// uninvoiced divides the time between two invoices into billing periods, and returns those that end
// after start. from is 0 before the first invoice. If that begins within a month, someone has chosen
// where billing begins.
func (r *restater) uninvoiced(from, to, start int64) (list []*stretch) {
	month := func(ns int64) (first, next int64) {
		a, b := invoice.Month(time.Unix(0, ns).In(r.loc))
		return a.UnixNano(), b.UnixNano()
	}
	last, _ := month(to)
	byCalendar := last == to
	if to <= start || from == 0 && !byCalendar {
		return nil
	}
	if from == 0 {
		from, _ = month(start)
	}
	for from < to {
		x := &stretch{from: from, period: invoicing.PeriodStart(&cretov1.Invoice{FromNs: from, ToNs: from + 1}, r.issued, r.loc)}
		_, x.to = month(from)
		if later := invoice.MonthLater(time.Unix(0, x.period).In(r.loc)).UnixNano(); !byCalendar && later > from {
			x.to = later
		}
		if x.to = min(x.to, to); x.to > start {
			list = append(list, x)
		}
		from = x.to
	}
	return list
}

// knowledge is the first index of each kind of fact that the invoices so far do not count.
type knowledge struct {
	reversals, subscriptions, payers, invoices uint64
}

// knownTo returns what the last of a customer's invoices counts for itself and all earlier times.
func (r *restater) knownTo(last *cretov1.Invoice) (k knowledge, err error) {
	if last == nil {
		return knowledge{payers: r.upgrade.index}, nil
	}
	doc, err := r.doc(last)
	if err != nil {
		return k, err
	}
	if r.isTakenAsBilled(last, doc) && (doc == nil || !isOld(doc)) {
		known := last.GetIssuedIndex()
		return knowledge{known, known, known, known}, nil
	}
	if doc != nil && !isOld(doc) {
		known := doc.Terms.Known
		return knowledge{known, known, known, known}, nil
	}
	end, err := r.snap.IndexAt(r.tenant.Slot, last.GetToNs())
	return knowledge{end, end, max(r.upgrade.index, last.GetIssuedIndex()), last.GetIssuedIndex()}, err
}

// touch marks the stretches that the facts since the last invoice concern.
func (r *restater) touch(ctx context.Context, list []*stretch) error {
	var last *stretch
	for _, x := range list {
		if x.record != nil {
			last = x
		}
	}
	var record *cretov1.Invoice
	if last != nil {
		record = last.record
	}
	known, err := r.knownTo(record)
	if err != nil {
		return err
	}
	mark := func(from, to int64, cause string) {
		for _, x := range list {
			if x.overlaps(from, to) {
				x.touch(cause)
			}
		}
	}
	if record != nil {
		reversals, err := r.reversalsOf(ctx, r.customer, func(t *takeBack) bool { return t.index >= known.reversals })
		if err != nil {
			return err
		}
		for _, t := range reversals {
			mark(t.used, t.used+1, causeReversal)
		}
		for _, t := range r.reversals {
			if t.index >= known.reversals && t.used == 0 && t.target < record.GetEndIndex() && r.mayHavePaid(t) {
				r.warn(invoicing.Notice, "reversed leaf %d has been pruned or lost; if it was this customer's usage, refund it with `creto invoice credit --goodwill`", t.target)
			}
		}
		if err := r.touchLate(ctx, list, last, known.reversals); err != nil {
			return err
		}
		if err := r.touchCredited(ctx, list, record, known.invoices); err != nil {
			return err
		}
		// The rest of a billing period subtracts what this one would be now.
		if doc := r.docs[record.GetNumber()]; doc != nil && isOld(doc) && r.isContinued(record) {
			mark(last.period, last.to, "")
		}
	}
	r.touchSubscribed(ctx, list, known.subscriptions)
	if err := r.touchReassigned(ctx, list, known.payers); err != nil {
		return err
	}
	for _, other := range slices.Concat(r.issued, r.void) {
		changed := other.GetIssuedIndex()
		if slices.Contains(r.void, other) {
			changed = other.GetSinceIndex()
		}
		if other == record || changed < known.invoices {
			continue
		}
		lines, err := r.oldCorrections(other)
		if err != nil {
			return err
		}
		for _, settled := range slices.Concat(r.issued, r.void) {
			if settled == other || slices.ContainsFunc(lines, func(c invoicing.OldCorrection) bool { return c.Invoice == settled.GetNumber() }) {
				mark(settled.GetFromNs(), settled.GetToNs(), "")
			}
		}
		if doc := r.docs[other.GetNumber()]; doc != nil {
			for _, x := range doc.Terms.Restated {
				mark(x.From.UnixNano(), x.To.UnixNano(), "")
			}
		}
	}
	return r.touchUninvoiced(ctx, list[slices.Index(list, last)+1:], slices.ContainsFunc(list, func(x *stretch) bool { return x.touched }))
}

// mayHavePaid reports whether a reversal whose target is gone can be of the customer's usage.
func (r *restater) mayHavePaid(t *takeBack) bool {
	return t.account.IsZero() || r.payerOf(invoice.Origin{Account: t.account}, t.target) == r.customer
}

// isContinued reports whether an invoice's billing period goes on after it, or will with the new one.
func (r *restater) isContinued(record *cretov1.Invoice) bool {
	return invoicing.IsContinued(record, r.issued, r.loc) || r.own.continues() && r.own.from == record.GetToNs()
}

// touchSubscribed marks the stretches whose fees, included units, trials or books have changed since an index.
func (r *restater) touchSubscribed(ctx context.Context, list []*stretch, since uint64) {
	var changed uint64
	for _, id := range r.subscriptions {
		_, index, _ := customer.InForce(r.view, id, versions.Latest, billing.Forever)
		changed = max(changed, index)
	}
	for _, x := range list {
		// An invoice that states nothing else has the subscriptions with which it was issued.
		known := since
		if doc := r.docs[x.record.GetNumber()]; x.record != nil && doc == nil {
			known = max(known, x.record.GetIssuedIndex())
		}
		if changed >= known && len(r.subscriptions) > 0 && !(r.sameSubscriptions(pastSubscriptions(r.view, known), x) && r.sameBooks(ctx, x, known)) {
			x.touch(causeSubscription)
		}
	}
}

// sameSubscriptions reports whether a view gives a stretch the same terms as the present.
func (r *restater) sameSubscriptions(was ledger.View, x *stretch) bool {
	trial := func(v ledger.View, id nhi.ID) (t billing.Trial) {
		if s, _, ok := customer.InForce(v, id, versions.Latest, billing.Forever); ok && x.overlaps(s.Start, s.TrialEnd) && s.TrialEnd > s.Start {
			t = billing.Trial{Start: max(s.Start, x.from), End: min(s.TrialEnd, x.to)}
		}
		return t
	}
	for _, id := range r.subscriptions {
		if trial(was, id) != trial(r.view, id) || !slices.Equal(billing.DuesOf(was, r.loc, id, x.from, x.to).Fees, billing.DuesOf(r.view, r.loc, id, x.from, x.to).Fees) {
			return false
		}
	}
	return r.monthly(was, x.period, x.to).SameUnits(r.monthly(r.view, x.period, x.to)) &&
		slices.Equal(billing.AllowancesOf(was, r.loc, r.subscriptions, x.period, x.to), billing.AllowancesOf(r.view, r.loc, r.subscriptions, x.period, x.to))
}

// touchReassigned marks the stretches whose usage may have changed hands since an index.
func (r *restater) touchReassigned(ctx context.Context, list []*stretch, since uint64) error {
	assigned, err := r.reassignments(r.customer, since)
	if err != nil {
		return err
	}
	for _, a := range assigned {
		from, err := r.originalTimeOf(cmp.Or(a.first, r.wholeFrom))
		if err != nil {
			return err
		}
		to, err := r.timeOf(a.index)
		if err != nil {
			return err
		}
		for _, x := range list {
			// Without a first leaf, nothing says that a pruned month had such usage.
			pruned := 0 < a.first && a.first < min(r.wholeFrom, x.record.GetEndIndex()) && x.from < to
			late := false
			if a.external != (nhi.Digest{}) && x.to <= from && from < x.to+int64(invoice.MaxDelay) {
				if late, err = r.hasLateUsageOf(ctx, a.external, x); err != nil {
					return err
				}
			}
			if pruned || late || x.overlaps(from, to) && (a.first != 0 || r.wholeFrom == 0 || x.period >= from) {
				x.touch(causeAssignment)
			}
		}
	}
	return nil
}

// touchUninvoiced marks the months since the last invoice if the customer gets a new one. For an idle
// customer, finding usage in them would read the whole log in every run.
func (r *restater) touchUninvoiced(ctx context.Context, list []*stretch, due bool) (err error) {
	if len(list) > 0 && !due {
		due, err = r.isActive(ctx, max(list[0].from, list[0].billedFrom))
	}
	for _, x := range list {
		if x.billedFrom == 0 || !due || err != nil {
			x.touched = x.touched || due
			continue
		}
		var late bool
		if late, err = r.hasUsageSince(ctx, x); late {
			x.touch(causeLate)
		}
	}
	return err
}

// isActive reports whether the customer has funds, usage in the new invoice's time, or plans since a time.
func (r *restater) isActive(ctx context.Context, since int64) (bool, error) {
	if r.assumeActive || len(billing.OpenFunds(r.view, r.customer, versions.Latest)) > 0 || r.isSubscribed(since, r.own.to) {
		return true, nil
	}
	p, err := r.assignedSpan(ctx, &r.own)
	if hasCode(err, invoicing.Pruned) { // the caller has an export
		return true, nil
	}
	return err == nil && len(p.origins[r.customer]) > 0, err
}

// isSubscribed reports whether plans make anything due in [from, to) without usage.
func (r *restater) isSubscribed(from, to int64) bool {
	return slices.ContainsFunc(r.subscriptions, func(id nhi.ID) bool {
		dues := billing.DuesOf(r.view, r.loc, id, from, to)
		return len(dues.Fees) > 0 || dues.Book != nhi.Digest{}
	})
}
