package invoicing

import (
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// indexByHash checks that each invoice matches its log's period and indexes it by hexadecimal hash.
func indexByHash(earlier []Source) (map[string]Source, error) {
	out := make(map[string]Source)
	for _, e := range earlier {
		if err := checkPeriod(e.Invoice, e.Log); err != nil {
			return nil, err
		}
		hash := e.Invoice.Hash()
		out[hex.EncodeToString(hash[:])] = e
	}
	return out, nil
}

// adjustment computes the line that corrects an earlier invoice.
func adjustment(ctx context.Context, e Source, a invoice.Adjustment) (invoice.Fee, error) {
	taxes, err := taxesOf(e.Invoice)
	if err != nil {
		return invoice.Fee{}, err
	}
	fee, err := a.Line(e.Invoice, func(t *invoice.Terms) (*invoice.Invoice, error) {
		return compute(ctx, e.Log, e.Book, e.Invoice.Meters, taxes, t)
	})
	if errors.Is(err, invoice.ErrNotItsFiles) {
		err = newError(WrongSource, "%w", err)
	}
	return fee, err
}

// reversals are leaves from before a log that were taken back.
type reversals struct {
	now    []uint64                  // within the time that is billed
	before []uint64                  // earlier
	owed   []*verify.Leaf            // those of now that the customer pays for
	free   []uint64                  // those of owed that were in a trial
	origin map[uint64]invoice.Origin // of those of now that are not pruned
	issued []*cretov1.Invoice
	all    []*cretov1.Invoice // with the void ones

	customer   nhi.ID
	from       int64  // start of the time that is billed
	lastChange uint64 // index of the latest change of the customer's subscriptions
}

func (r *reversals) hasSubscription() bool { return r.lastChange > 0 }

// addAdjustments gives a customer back what earlier invoices have billed for usage that this period reverses. No later invoice would, so
// one that is due is left out only on request. It also settles what this period's subscription changes do to their included units.
func (s *Service) addAdjustments(ctx context.Context, req *DraftRequest, t *invoice.Terms) error {
	files, err := indexByHash(req.Earlier)
	if err != nil {
		return err
	}
	h := req.Log.Header()
	r := reversals{origin: make(map[uint64]invoice.Origin)}
	if err := s.call(ctx, func(ctx context.Context, cl Client) error { return s.findReversals(ctx, cl, h, t, &r) }); err != nil {
		return err
	}
	if err := s.addCorrections(ctx, req, &r, t); err != nil {
		return err
	}
	changed, err := s.changedInvoices(ctx, req, &r)
	if err != nil {
		return err
	}
	if err := s.settleBilled(ctx, req, &r, t); err != nil {
		return err
	}
	if len(r.owed) > 0 {
		if req.creditNotes, err = readCreditNotes(req, r.all); err != nil {
			return err
		}
	}
	var missing []string
	var lines []invoice.Fee
	var book *price.Book // for the currency
	for _, i := range r.issued {
		outside := func(index uint64) bool { return index < i.GetFirstIndex() || index >= i.GetEndIndex() }
		e, given := files[hex.EncodeToString(i.GetSha256())]
		if i.GetToNs() > h.From {
			if i.GetToNs() == r.from && r.lastChange > i.GetIssuedIndex() { // for settleBilled
				delete(files, hex.EncodeToString(i.GetSha256()))
			} else if given {
				return newError(NeedlessAdjustment, "an adjusted invoice must end before the log begins, but %s ends at %s", i.GetNumber(), rfc3339(i.GetToNs()))
			}
			continue
		}
		delete(files, hex.EncodeToString(i.GetSha256()))
		freed, err := s.freeingLeaves(ctx, h, &r, i)
		if err != nil {
			return err
		}
		credited := i.GetCredited() > 0 && !req.creditNotes.requested
		leave := false // the reversed usage is not to be refunded
		if !given {
			refunds := len(freed) > 0 || slices.ContainsFunc(r.owed, func(l *verify.Leaf) bool { return !outside(l.Index) && l.Time < i.GetToNs() })
			// An invoice with credit notes may already be refunded, so a person has to pass it explicitly.
			leave = req.LeaveReversed || credited
			var found *Source
			if req.FindEarlier != nil && (changed[i.GetNumber()] || refunds && !leave) {
				if found, err = req.FindEarlier(i); err != nil {
					return err
				}
			}
			if refunds && (found == nil || leave) {
				missing = append(missing, "invoice "+i.GetNumber())
				if credited {
					missing[len(missing)-1] += ", whose credit notes may or may not be for that"
				}
			}
			if found == nil {
				if changed[i.GetNumber()] {
					s.warnUnsettled(i)
				}
				continue
			}
			e = *found
		}
		// Other customers' reversals would not change the amount, and must stay out of the evidence.
		billed, err := e.Invoice.Terms.Origins()
		if err != nil {
			return newError(Invalid, "%w", err)
		}
		reversed := slices.DeleteFunc(slices.Clone(r.now), func(index uint64) bool {
			origin, known := r.origin[index]
			return (outside(index) || known && billed[origin] == nil) && !slices.Contains(freed, index)
		})
		if len(reversed) == 0 && !changed[i.GetNumber()] {
			continue
		}
		e.Invoice = new(*e.Invoice) // leave the caller's invoice unchanged
		e.Invoice.Details.Number = i.GetNumber()
		a := invoice.Adjustment{Before: slices.DeleteFunc(slices.Clone(r.before), outside), Reversed: append([]uint64{}, reversed...)}
		if leave {
			a.Before, a.Reversed = slices.Concat(a.Before, slices.DeleteFunc(reversed, outside)), []uint64{}
		}
		if err := s.addPeriods(ctx, req, &r, i, e, &a); err != nil {
			return err
		}
		if len(a.Reversed) == 0 && !a.SettlesChange() {
			continue
		}
		fee, err := adjustment(ctx, e, a)
		if err != nil {
			return err
		}
		if len(reversed) == 0 && !hasEffect(fee) {
			continue
		}
		switch {
		case !credited:
		case len(a.Reversed) > 0:
			s.warn(AlreadyCredited, "%s has credit notes, which may already cover the reversed usage", i.GetNumber())
		case priceOf(fee).Sign() < 0:
			s.warn(Notice, "%s has credit notes, which may already cover the refund for its included units", i.GetNumber())
		}
		lines, book = append(lines, fee), e.Book
	}
	if err := addRestated(t, book, lines); err != nil {
		return err
	}
	if len(files) > 0 {
		return newError(UnknownInvoice, "an invoice to adjust was not issued to this customer, has been modified, or is void")
	}
	for _, l := range r.owed {
		if !slices.Contains(r.free, l.Index) && !slices.ContainsFunc(r.issued, func(i *cretov1.Invoice) bool {
			return i.GetFromNs() <= l.Time && l.Time < i.GetToNs() && i.GetToNs() <= h.From
		}) {
			missing = append(missing, "a period that has no invoice yet, "+rfc3339(l.Time))
			break
		}
	}
	if len(missing) == 0 {
		return nil
	}
	problem := newError(MissingAdjustment, "this period reverses usage of %s, and no later invoice would refund it", strings.Join(missing, " and of "))
	if req.LeaveReversed || req.Details.Preview {
		s.warn(MissingAdjustment, "not in the total: %w", problem)
		return nil
	}
	return problem
}

// addRestated adds adjustments to terms, with their effect on the funds as those are now.
func addRestated(t *invoice.Terms, book *price.Book, lines []invoice.Fee) error {
	for _, drawing := range []bool{true, false} {
		for _, line := range lines {
			if t.MustDraw(line) != drawing {
				continue
			}
			line, _, err := t.Restate(book, line)
			if err != nil {
				return err
			}
			t.Fees = append(t.Fees, line)
		}
	}
	return nil
}

// addPeriods gives an adjustment all that it needs to follow the subscription's periods.
func (s *Service) addPeriods(ctx context.Context, req *DraftRequest, r *reversals, record *cretov1.Invoice, issued Source, to *invoice.Adjustment) error {
	h := req.Log.Header()
	if err := s.addAdjustedAllowances(ctx, h, r, issued, to); err != nil {
		return err
	}
	if err := s.addBilledUse(ctx, h, r, record, issued, to); err != nil {
		return err
	}
	if err := addSettledInclusion(req, r, record, issued, to); err != nil {
		return err
	}
	return s.addInclusion(ctx, req, r, record, issued, to)
}

// hasEffect reports whether an adjustment changes the total or a balance.
func hasEffect(f invoice.Fee) bool { return !priceOf(f).IsZero() || len(f.Adjusts.Funds) > 0 }

// findReversals asks the ledger what was taken back of the time before a log, and whose it was: only the earlier leaf says that.
func (s *Service) findReversals(ctx context.Context, cl Client, h *verify.CompletenessHeader, t *invoice.Terms, r *reversals) error {
	customer, err := nhi.ParseID(t.Customer)
	if err != nil {
		return err
	}
	from := time.Unix(0, h.From)
	if t.Billed != nil {
		if from, err = time.Parse(time.RFC3339Nano, t.Billed.To); err != nil {
			return err
		}
	}
	r.customer, r.from = customer, from.UnixNano()
	note := func(l *verify.Leaf, _ []byte) error {
		if l.Reverses == nil || l.Time >= h.To {
			return nil
		}
		if l.Time < from.UnixNano() {
			r.before = append(r.before, *l.Reverses)
			return nil
		}
		e, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: h.Tenant[:], Index: *l.Reverses, WithoutSignature: true})
		if c := status.Code(err); c == codes.NotFound || c == codes.OutOfRange {
			s.warn(UncheckedAdjustment, "reversed leaf %d has been pruned or lost; if it was this customer's usage, its invoice needs an adjustment", *l.Reverses)
			r.now = append(r.now, *l.Reverses)
			return nil
		}
		if err != nil {
			return err
		}
		report, err := verify.DecodeLeaf(e.GetEvent().GetLeaf())
		if err != nil || report.Time >= h.From {
			return err
		}
		r.now = append(r.now, report.Index)
		var used invoice.Sources
		var own invoice.Terms
		if err := used.Add(report, e.GetEvent().GetPayload()); err != nil {
			return err
		}
		if r.origin[report.Index], err = invoice.OriginOf(report, e.GetEvent().GetPayload()); err != nil {
			return err
		}
		_, err = addSources(ctx, cl, h.Tenant, customer, &used, &own)
		if len(own.Usage) > 0 {
			r.owed = append(r.owed, report)
			if start, end := own.Usage[0].TrialTime(); start <= report.Time && report.Time < end {
				r.free = append(r.free, report.Index)
			}
		}
		return err
	}
	for _, name := range [...]string{kind.Reverse, ledger.KindVoid} {
		if err := cl.EachAccepted(ctx, h.Tenant, name, 0, h.B, note); err != nil {
			return err
		}
	}
	if r.lastChange, err = lastChange(ctx, cl, h.Tenant, customer); err != nil {
		return err
	}
	r.all, err = listInvoices(ctx, cl, h.Tenant, customer)
	r.issued = slices.DeleteFunc(slices.Clone(r.all), func(i *cretov1.Invoice) bool { return i.GetState() == "void" })
	return err
}

// warnUnreturned says what adjustments could not give back, because a fund's term is over or another fund has overage.
func (s *Service) warnUnreturned(inv *invoice.Invoice) {
	for _, f := range Fees(inv) {
		if f.Adjusts == nil {
			continue
		}
		s.warnOverageStays(inv, f)
		for _, r := range f.Adjusts.Lapsed(inv.Terms.Funds) {
			if drawn := r.Spent.Add(r.Rolled).Neg(); drawn.Sign() > 0 {
				s.warn(Notice, "not in the total: %q would have drawn %s %s from wallet or contract %s, in a term that is already settled", f.Name, drawn, inv.Currency, r.Fund)
				continue
			}
			s.warn(SettledFund, "%s drew %s %s from wallet or contract %s, plus %s of overage, in a term that is already settled; its expiry, overage and true-up are not corrected",
				f.Name, r.Spent.Add(r.Rolled), inv.Currency, r.Fund, r.Over)
		}
	}
}

// warnOverageStays reports credit that an adjustment returns to one fund while another one has overage.
func (s *Service) warnOverageStays(inv *invoice.Invoice, f invoice.Fee) {
	for _, r := range f.Adjusts.Funds {
		i := slices.IndexFunc(inv.Terms.Funds, func(x invoice.Fund) bool { return x.ID == r.Fund && !x.Renewed.After(f.Adjusts.To) })
		if i < 0 || r.Spent.Add(r.Rolled).Sign() <= 0 {
			continue
		}
		for n, other := range inv.Terms.Funds {
			if over := price.Min(other.Over, inv.Balances[n].Over); n != i && over.Sign() > 0 {
				s.warn(Notice, "%s returns %s %s to %s, for usage from now on; the %s %[3]s of overage on the contract %[6]s stay billed, "+
					"so refund them with `creto invoice credit` if that is what you have agreed", f.Name, r.Spent.Add(r.Rolled), inv.Currency, inv.Terms.Funds[i].Name, over, other.Name)
			}
		}
	}
}
