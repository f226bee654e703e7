package invoiceapi

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ListCorrections returns the lines for subscription changes that do not depend on usage.
func (s *service) ListCorrections(ctx context.Context, req *cretov1.ListCorrectionsRequest) (*cretov1.ListCorrectionsResponse, error) {
	progress, end := s.Scans.Begin(ctx, nhi.ID(req.GetTenant()), func(uint64, uint64) error { return nil })
	defer end()
	res := new(cretov1.ListCorrectionsResponse)
	err := s.withSession(ctx, req.GetTenant(), progress, func(x *session) error { return x.listCorrections(ctx, req, res) })
	return res, toStatus(err)
}

// corrections works out the lines of a new invoice for [from, to), so that all of a customer's
// invoices together count each subscription change once.
type corrections struct {
	*allowances
	from, to int64
	res      *cretov1.ListCorrectionsResponse
}

func (s *session) listCorrections(ctx context.Context, req *cretov1.ListCorrectionsRequest, res *cretov1.ListCorrectionsResponse) error {
	if res.Read, res.SettlesChanges = s.info, s.view.Active() >= level.Allowances; !res.SettlesChanges {
		return nil
	}
	a, err := s.newAllowances(ctx, nhi.ID(req.GetCustomer()))
	if err != nil {
		return err
	}
	c := &corrections{a, req.GetFromNs(), req.GetToNs(), res}
	first, err := c.snap.IndexAt(c.tenant.Slot, c.from)
	if err != nil {
		return err
	}
	end, err := c.snap.IndexAt(c.tenant.Slot, c.to)
	if err != nil {
		return err
	}
	c.addLateFees(first, end)
	c.warnChangedTrials(first, end)
	if err := c.warnNeverSettled(); err != nil {
		return err
	}
	return c.addTakeBacks(ctx)
}

func (c *corrections) warn(code invoicing.Code, format string, args ...any) {
	c.res.Warnings = append(c.res.Warnings, (&invoicing.Error{Code: code, Err: fmt.Errorf(format, args...)}).Problem())
}

// existed returns a subscription's last version before an index, if it has one.
func (c *corrections) existed(id nhi.ID, before uint64) (*customer.Subscription, bool) {
	sub, _, ok := customer.InForce(pastSubscriptions{c.view, before}, id, versions.Latest, billing.Forever)
	return sub, ok
}

// addLateFees bills the fees that the subscriptions created in the leaves [first, end) have in the
// time of issued invoices.
func (c *corrections) addLateFees(first, end uint64) {
	for _, id := range c.subscriptions {
		sub, created := c.existed(id, end)
		if _, older := c.existed(id, first); older || !created {
			continue
		}
		fees := func(from, to int64) []billing.Fee { return billing.DuesOf(c.view, c.loc, id, from, to).Fees }
		unbilled := sub.Start
		checkGap := func(until int64) {
			if len(fees(unbilled, until)) > 0 {
				c.warn(invoicing.Notice, "not in the total: subscription %s has fees between %s and %s, which no invoice covers; to charge them, bill that time",
					id, formatTime(unbilled), formatTime(until))
			}
		}
		for _, record := range slices.Backward(c.issued) {
			if record.GetToNs() > c.from {
				break
			}
			checkGap(record.GetFromNs())
			unbilled = max(unbilled, record.GetToNs())
			if _, billed := c.existed(id, record.GetIssuedIndex()); billed {
				continue
			}
			for _, f := range fees(record.GetFromNs(), record.GetToNs()) {
				c.res.Lines = append(c.res.Lines, invoicing.LateFee(record, f))
			}
		}
		checkGap(c.from)
	}
}

// warnChangedTrials reports the issued invoices in whose time the leaves [first, end) have changed a
// trial. No line settles that.
func (c *corrections) warnChangedTrials(first, end uint64) {
	for _, id := range c.subscriptions {
		sub, ok := c.existed(id, end)
		if !ok || sub.TrialEnd == 0 {
			continue
		}
		c.warnResumedTrial(id, first, end)
		samePeriod := true // as the new invoice
		for _, record := range c.issued {
			if record.GetToNs() > c.from {
				continue
			}
			samePeriod = samePeriod && invoicing.IsContinued(record, c.issued, c.loc)
			// A trial applies only to the invoices whose log ends after its subscription was created.
			known := first
			if _, applied := c.existed(id, record.GetEndIndex()); applied {
				known = max(first, record.GetIssuedIndex())
			} else if !samePeriod {
				continue
			}
			was := sub.Start
			if old, ok := c.existed(id, min(known, end)); ok {
				was = max(was, old.TrialEnd)
			}
			from := max(min(was, sub.TrialEnd), sub.Start, record.GetFromNs())
			if to := min(max(was, sub.TrialEnd), record.GetToNs()); from < to {
				c.warn(invoicing.UnsettledChange, "not in the total: the trial of subscription %s has changed for the time from %s to %s, which invoice %s covers; "+
					"if the customer has usage in that time, void that invoice and bill its whole billing period again", id, formatTime(from), formatTime(to), record.GetNumber())
			}
		}
	}
}

// warnResumedTrial reports each time that the leaves [first, end) extend a trial that has ended.
func (c *corrections) warnResumedTrial(id nhi.ID, first, end uint64) {
	for {
		sub, since, ok := customer.InForce(pastSubscriptions{c.view, end}, id, versions.Latest, billing.Forever)
		if !ok || since < first {
			return
		}
		old, ok := c.existed(id, since)
		if !ok {
			return
		}
		if ended := max(old.Start, old.TrialEnd); ended < min(sub.From, sub.TrialEnd) && sub.TrialEnd != old.TrialEnd {
			c.warn(invoicing.Notice, "the trial of subscription %s was extended after its end, which frees its usage but not its fees from %s to %s; "+
				"refund those with `creto invoice credit` if that is what you have agreed", id, formatTime(ended), formatTime(min(sub.From, sub.TrialEnd)))
		}
		end = since
	}
}

// warnNeverSettled reports the changes in the time of invoices from below level 8, on the invoice that
// follows them. Someone may have settled those by hand, so they get no line.
func (c *corrections) warnNeverSettled() error {
	i := slices.IndexFunc(c.issued, func(i *cretov1.Invoice) bool { return i.GetToNs() <= c.from })
	if i < 0 || c.followsPeriods(c.issued[i]) {
		return nil
	}
	first, err := c.firstSettled()
	if err != nil {
		return err
	}
	for _, record := range c.issued[i:] {
		issued := record.GetIssuedIndex()
		if issued < first && !c.subscribedAt(record, issued).sameByMonth(c.subscribedAt(record, first)) {
			c.warn(invoicing.UnsettledChange, "not in the total: a subscription change below feature level 8 has altered the fees or included units of invoice %s; "+
				"unless you have corrected its amount, void it and bill its period again", record.GetNumber())
		}
	}
	return nil
}

// addTakeBacks cancels what other invoices have settled for the void ones that the new invoice
// replaces, because it is computed with all changes. Such a line is itself cancelled if the invoice
// that it names is replaced.
func (c *corrections) addTakeBacks(ctx context.Context) error {
	all, err := c.client.invoicesOf(ctx, c.customer)
	if err != nil {
		return err
	}
	replaced := slices.DeleteFunc(slices.Clone(all), func(i *cretov1.Invoice) bool {
		return i.GetState() != billing.Void.String() || i.GetToNs() <= c.from || i.GetToNs() > c.to
	})
	for _, other := range slices.Backward(c.issued) {
		void := lastBefore(replaced, other.GetIssuedIndex())
		if len(void) == 0 || other.GetFromNs() < c.to && other.GetToNs() > c.from {
			continue
		}
		line, ok := c.takeBack(other, void)
		if !ok {
			c.warn(invoicing.UnsettledChange, "invoice %s has amounts that depend on the void invoice %s, and this invoice includes a later subscription change, so the two may not add up; "+
				"void %[1]s and bill its period again", other.GetNumber(), void[len(void)-1].GetNumber())
		} else if line != nil {
			c.res.Lines = append(c.res.Lines, line)
		}
	}
	return nil
}

// lastBefore returns the invoices that were the last of their time to be issued before an index.
func lastBefore(list []*cretov1.Invoice, end uint64) []*cretov1.Invoice {
	return slices.DeleteFunc(slices.Clone(list), func(i *cretov1.Invoice) bool {
		return i.GetIssuedIndex() > end || slices.ContainsFunc(list, func(next *cretov1.Invoice) bool {
			return i.GetIssuedIndex() < next.GetIssuedIndex() && next.GetIssuedIndex() < end && next.GetFromNs() < i.GetToNs() && i.GetFromNs() < next.GetToNs()
		})
	})
}

// takeBack returns the line for one other invoice, if it needs one. ok is false if its amount is unknown.
func (c *corrections) takeBack(other *cretov1.Invoice, void []*cretov1.Invoice) (line *cretov1.InvoiceCorrection, ok bool) {
	inv, _ := c.document(other) // an unreadable document must not stop the new invoice
	var numbers []string
	for _, v := range void {
		numbers = append(numbers, v.GetNumber())
		if other.GetFromNs() < v.GetToNs() {
			continue
		}
		was, is := c.subscribedAt(v, v.GetIssuedIndex()), c.subscribedAt(v, versions.Latest)
		changed := !was.sameByMonth(is) || !slices.Equal(was.allowances, is.allowances)
		if changed && (inv == nil || c.dependsOnUnits(inv, other, v, is.allowances)) {
			return nil, false
		}
	}
	if inv == nil {
		return nil, true
	}
	var book *price.Book
	if _, hash, err := invoicing.Inputs(inv); err == nil {
		book, _ = c.book(hash) // only discounts need it
	}
	return invoicing.TakeBack(other, inv, book, numbers)
}

// dependsOnUnits reports whether a later invoice continues a void one, or refunds usage of which the
// void one's included units decide the price.
func (c *corrections) dependsOnUnits(inv *invoice.Invoice, later, void *cretov1.Invoice, periods []billing.Allowance) bool {
	if inv.Terms.Billed != nil && later.GetFromNs() == void.GetToNs() {
		return true
	}
	start := invoicing.PeriodStart(void, c.issued, c.loc)
	for _, p := range periods {
		start = min(start, p.From)
	}
	return slices.ContainsFunc(invoicing.RefundedInvoices(inv), func(number string) bool {
		row, _, ok := billing.LookupInvoice(c.view, number)
		return !ok || row.Body.To > start && row.Body.To <= void.GetToNs()
	})
}
