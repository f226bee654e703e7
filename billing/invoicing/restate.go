package invoicing

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Earlier is what a new invoice takes from the customer's earlier months. Only the cluster has those,
// so it is the result of AllowanceService.ListCorrections.
type Earlier struct {
	Known      uint64                `json:"known,string"`
	Finalized  *uint64               `json:"finalized,omitempty,string"`
	Reversed   []uint64              `json:"reversed,omitempty"` // also those from before the invoice's log
	Allowances []invoice.Allowance   `json:"allowances,omitempty"`
	Billed     []invoice.Allowance   `json:"billed,omitempty"` // of the part that was billed before
	Restated   []invoice.Restatement `json:"restated,omitempty"`
	Shifts     []invoice.Shift       `json:"shifts,omitempty"`
	Terms      *kind.TermsBody       `json:"terms,omitempty"` // the customer's, as of Known
}

// fetchEarlier has the cluster restate the months before a draft, which bills from a time on.
func (s *Service) fetchEarlier(ctx context.Context, cl Client, req *DraftRequest, from int64) (*Earlier, error) {
	h := req.Log.Header()
	r, err := cretov1.NewAllowanceServiceClient(cl).ListCorrections(ctx, &cretov1.ListCorrectionsRequest{
		Tenant: h.Tenant[:], Customer: req.Customer[:], PeriodFromNs: &h.From, FromNs: from, ToNs: h.To,
		BookId: req.Book.ID, LeaveReversed: req.LeaveReversed, Preview: req.Details.Preview,
	})
	switch {
	case err != nil:
		return nil, err
	case r.GetProblem() != nil:
		return nil, ErrorOf(r.GetProblem())
	case r.GetTerms() == "":
		return nil, newError(Invalid, "the node cannot restate earlier months; upgrade it to this release")
	}
	for _, w := range r.GetWarnings() {
		s.warn(ErrorOf(w).Code, "%s", w.GetMessage())
	}
	earlier := new(Earlier)
	if err := json.Unmarshal([]byte(r.GetTerms()), earlier); err != nil {
		return nil, fmt.Errorf("decode the restated months: %w", err)
	}
	return earlier, nil
}

func restatements(inv *invoice.Invoice) []invoice.Restatement {
	if inv.Terms == nil {
		return nil
	}
	return inv.Terms.Restated
}

// checkRestated computes an invoice's restatements again if its evidence has their events. It returns
// what it could not check.
func checkRestated(ctx context.Context, src Source, inv *invoice.Invoice, done *checked) (unchecked []string, err error) {
	evidence, isEvidence := src.Log.(*Evidence)
	if inv.Terms != nil && len(inv.Terms.Reversed) > 0 {
		if !isEvidence {
			unchecked = append(unchecked, "which usage was reversed after the period")
		} else if err := evidence.history.checkReversed(inv.Terms); err != nil {
			return nil, err
		}
	}
	for i, r := range restatements(inv) {
		if r.Left {
			unchecked = append(unchecked, fmt.Sprintf("for %q: that the issuer neither bills nor refunds it", r.Name))
			continue
		}
		text := func(n price.Decimal) string { return n.Fixed(price.CurrencyPlaces(inv.Currency)) }
		if !src.hasEventsOf(&r) {
			unchecked = append(unchecked, fmt.Sprintf("line %q (%s)", r.Name, text(r.Amount())))
			continue
		}
		if err := evidence.checkRestatement(ctx, src, &r); err != nil {
			return nil, err
		}
		unchecked = append(unchecked, fmt.Sprintf("for %q: that %s was billed before, and the earlier terms other than its plans", r.Name, text(r.Billed)))
		if !r.Credited.IsZero() {
			unchecked = append(unchecked, fmt.Sprintf("for %q: that credit notes have refunded %s", r.Name, text(r.Credited)))
		}
		if !r.Unfunded.IsZero() {
			unchecked = append(unchecked, fmt.Sprintf("for %q: that wallets and contracts have no room for %s", r.Name, text(r.Unfunded)))
		}
		if len(r.Unpriced) > 0 {
			unchecked = append(unchecked, fmt.Sprintf("for %q: its usage without a price", r.Name))
		}
		if !done.restated[i] {
			unchecked = append(unchecked, fmt.Sprintf("for %q: the fees and included units of its plans", r.Name))
		}
	}
	return unchecked, nil
}

// hasEventsOf reports whether a source can compute a restatement of its invoice again.
func (src Source) hasEventsOf(r *invoice.Restatement) bool {
	evidence, ok := src.Log.(*Evidence)
	return ok && evidence.header.Restated && r.Terms != nil && !r.Left
}

// restated returns the inputs of a restatement for which hasEventsOf is true. It prefers the source's
// whole books to the restatement's charges.
func (src Source) restated(ctx context.Context, r *invoice.Restatement) (earlier Source, err error) {
	earlier.Invoice = r.Inputs(src.Invoice.Tenant)
	log := *src.Log.(*Evidence)
	if log.period, _, err = Inputs(earlier.Invoice); err != nil {
		return earlier, err
	}
	log.until = r.Terms.CommittedBy(log.period.To)
	if _, earlier.Books, err = statedBooks(earlier.Invoice); err != nil {
		return earlier, err
	}
	earlier.Books = append(earlier.Books, src.wholeBooks()...)
	earlier.Log, earlier.Book = &log, findBook(earlier.Books, r.Book)
	if err := New(Config{}).loadBooks(ctx, log.period.Tenant, r.Terms, earlier.Books); err != nil {
		return earlier, badEvidence(err)
	}
	return earlier, nil
}

// checkRestatement fails unless what a restatement says is owed follows from its terms and events.
func (e *Evidence) checkRestatement(ctx context.Context, src Source, r *invoice.Restatement) error {
	if err := e.history.checkReversed(r.Terms); err != nil {
		return err
	}
	earlier, err := src.restated(ctx, r)
	if err != nil {
		return err
	}
	got, err := Compute(ctx, earlier.Log, earlier.Book, r.Meters, r.Terms)
	if err != nil {
		return err
	}
	if owed, err := price.ParseAmount(got.Net); err != nil || !owed.Equal(r.Owed) || got.Currency != src.Invoice.Currency {
		return newError(AmountMismatch, "the invoice is wrong: %q says that %s is owed, computed is %s %s", r.Name, r.Owed, got.Net, got.Currency)
	}
	stated := &invoice.Invoice{Balances: r.Balances, Terms: &invoice.Terms{Charges: r.Terms.Charges}}
	if d := invoice.Diff(stated, &invoice.Invoice{Balances: got.Balances, Terms: &invoice.Terms{Charges: got.Terms.Charges}}); d != "" {
		return newError(AmountMismatch, "the invoice is wrong: %q: %s", r.Name, d)
	}
	return nil
}
