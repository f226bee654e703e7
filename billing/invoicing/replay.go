package invoicing

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// replay rebuilds the customer's state from a complete history, derives fees, included units and
// funds from it as a draft would, and compares them with the invoice.
func (h *history) replay(ctx context.Context, inv *invoice.Invoice, period *verify.CompletenessHeader, done *checked) error {
	who, err := nhi.ParseID(inv.Terms.Customer)
	if err != nil {
		return newError(Invalid, "read invoice: customer: %w", err)
	}
	r := newReplica(period.Tenant, who, period.To, h.zone, h.rules)
	r.finalized = inv.Terms.Finalized
	// Any state after the invoice's period, and after what it says it knows, may be its own.
	var mismatch error
	matched := false
	compare := func() {
		if !matched {
			mismatch = h.compareFees(ctx, r, inv, period, done)
			if matched = mismatch == nil; matched && h.final {
				done.restated = h.compareRestated(ctx, r, inv)
			}
		}
	}
	for _, rec := range h.records {
		if rec.time >= period.To && rec.index >= inv.Terms.Known {
			compare()
		}
		if matched && strings.HasPrefix(rec.kind, "subscription.") { // the invoice does not know its level
			continue
		}
		if err := r.apply(rec); err != nil && h.final {
			return badEvidence(err)
		} else if err != nil { // a time zone, whose rules are not in a tenant's log
			done.subscriptions, done.included = nil, false
			return nil
		}
	}
	if compare(); mismatch != nil {
		return mismatch
	}
	return h.compareFunds(ctx, r, inv, period, done)
}

// compareRestated returns the restatements whose plans agree with the records. The others need not be
// wrong: a month keeps its time zone, and one from before release 0.8 its included units.
func (h *history) compareRestated(ctx context.Context, r *replica, inv *invoice.Invoice) map[int]bool {
	agree := make(map[int]bool)
	for i, x := range inv.Terms.Restated {
		earlier := x.Inputs(inv.Tenant)
		earlier.Currency = inv.Currency
		period, _, err := Inputs(earlier)
		agree[i] = x.Terms != nil && err == nil && h.compareFees(ctx, r, earlier, period, new(checked)) == nil
	}
	return agree
}

func (h *history) compareFees(ctx context.Context, r *replica, inv *invoice.Invoice, period *verify.CompletenessHeader, done *checked) error {
	stated, want := inv.Terms, new(invoice.Terms)
	var until int64
	if stated.Billed != nil {
		t, err := time.Parse(time.RFC3339Nano, stated.Billed.To)
		if err != nil {
			return newError(Invalid, "read invoice: %w", err)
		}
		until, want.Billed = t.UnixNano(), &invoice.Billed{From: stated.Billed.From, To: stated.Billed.To, Interim: stated.Billed.Interim}
	}
	if err := AddFees(ctx, r.conn, period, r.customer, until, inv.Currency, want); err != nil {
		return contradiction("%w", err)
	}
	fees := slices.DeleteFunc(slices.Clone(stated.Fees), func(f invoice.Fee) bool {
		return f.Subscription == "" || !h.final && !r.subscriptions[f.Subscription]
	})
	for i := range fees {
		fees[i].Amount = ""
	}
	// A tenant's log does not name its zone. The replica assumes UTC, unless the invoice suggests otherwise.
	zoneKnown := h.zone != "" || r.customerZone != "" || len(r.subscriptions) == 0
	if !zoneKnown && !inUTC(fees) {
		return nil
	}
	if d := diffTerms(invoice.Terms{Fees: fees}, invoice.Terms{Fees: want.Fees}); d != "" {
		if !zoneKnown && withinADay(fees, want.Fees) {
			return nil
		}
		return contradiction("%s", d)
	}
	done.subscriptions = r.subscriptions
	periods, derived := r.setAllowances(want, stated, period)
	d := diffTerms(
		invoice.Terms{Included: stated.Included, Subscribed: stated.Subscribed, Billed: stated.Billed, Allowances: stated.Allowances},
		invoice.Terms{Included: want.Included, Subscribed: want.Subscribed, Billed: want.Billed, Allowances: want.Allowances})
	done.included, done.periods = d == "" && (derived || len(r.subscriptions) == 0), periods
	if d != "" && (h.final || endsWithPlanMonths(r, period.To) && includesLess(stated.Included, want.Included)) {
		return contradiction("%s", d)
	}
	return nil
}

func diffTerms(stated, want invoice.Terms) string {
	return invoice.Diff(&invoice.Invoice{Terms: &stated}, &invoice.Invoice{Terms: &want})
}

// inUTC reports whether there are fees, and all their periods start and end at midnight UTC.
func inUTC(fees []invoice.Fee) bool {
	midnight := func(text string) bool {
		t, err := time.Parse(time.RFC3339Nano, text)
		return err == nil && t.Equal(t.Truncate(24*time.Hour))
	}
	return len(fees) > 0 && !slices.ContainsFunc(fees, func(f invoice.Fee) bool { return !midnight(f.From) || !midnight(f.To) })
}

// withinADay reports whether fees differ only as summer time could make them in a zone that is on
// UTC in winter.
func withinADay(stated, want []invoice.Fee) bool {
	return slices.EqualFunc(stated, want, func(a, b invoice.Fee) bool {
		days := a.Days - b.Days
		a.Days = b.Days
		return a == b && -1 <= days && days <= 1
	})
}

// endsWithPlanMonths reports whether no subscription's month extends past the period. Otherwise a
// later change can still reduce its included units.
func endsWithPlanMonths(r *replica, to int64) bool {
	ends := true
	versions.Table[customer.Subscription](customer.TableSubscription).Each(r, func(_ []byte, _ uint64, s *customer.Subscription) {
		ends = ends && s.PeriodAt(time.UTC, 1, to-1).End <= to
	})
	return ends
}

func includesLess(stated, want []invoice.Included) bool {
	return slices.ContainsFunc(want, func(w invoice.Included) bool {
		i := slices.IndexFunc(stated, func(s invoice.Included) bool { return s.Meter == w.Meter })
		if i < 0 {
			return true
		}
		have, err := price.Parse(stated[i].Units)
		return err == nil && (w.Units == invoice.Unlimited || have.Less(price.MustParse(w.Units)))
	})
}

func (h *history) compareFunds(ctx context.Context, r *replica, inv *invoice.Invoice, period *verify.CompletenessHeader, done *checked) error {
	open := func(index *uint64) ([]invoice.Fund, error) {
		return fetchFunds(ctx, r.conn, period.Tenant[:], r.customer[:], &cretov1.OpenFunds{ToNs: period.To, Index: index})
	}
	last := uint64(0)
	if n := len(h.records); n > 0 {
		last = h.records[n-1].index
	}
	for _, f := range inv.Terms.Funds {
		if !h.final && f.Since > last {
			continue // changed after the log's end
		}
		then, err := open(&f.Since)
		if err != nil {
			return contradiction("%w", err)
		}
		then = slices.DeleteFunc(then, func(x invoice.Fund) bool { return x.ID != f.ID })
		if d := diffTerms(invoice.Terms{Funds: []invoice.Fund{f}}, invoice.Terms{Funds: then}); d != "" {
			return contradiction("wallet or contract %q: %s", f.Name, d)
		}
	}
	now, err := open(nil)
	if err != nil {
		return contradiction("%w", err)
	}
	d := diffTerms(invoice.Terms{Funds: inv.Terms.Funds}, invoice.Terms{Funds: now})
	if done.funds = d == ""; done.issued && !done.funds {
		return contradiction("%s", d)
	}
	return nil
}

// refusal describes why a handler did not accept a replayed record.
func refusal(rec record, d ledger.Decision) error {
	return fmt.Errorf("record %d (%s) does not follow from the records before it: %s", rec.index, rec.kind, d.Outcome)
}
