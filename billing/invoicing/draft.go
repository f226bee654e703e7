package invoicing

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// DraftRequest holds the inputs of a new invoice. Log and Book are required.
type DraftRequest struct {
	Log     Log
	Book    *price.Book
	Prices  []invoice.Pricing // see invoice.Terms; needs a customer
	Details invoice.Details   // Buyer defaults to the customer's name, address and tax ID
	Taxes   []price.Tax
	NoTax   bool // the caller asks for no tax, or only for that of TaxHook
	TaxHook TaxHook
	// OverrideTerms applies the taxes and the due date that the request sets even if the customer has
	// stored ones. Otherwise they are defaults.
	OverrideTerms bool
	// OnePeriod treats the log as one billing period even if it spans several months.
	OnePeriod bool
	// PlaceAccounts sets invoice.Pricing.Below in terms that have their usage. It can be nil.
	PlaceAccounts func(*invoice.Terms) error

	// Customer selects whom to bill. If nil, all of the tenant's usage is priced and the invoice
	// cannot be issued. The remaining fields need a customer.
	Customer      *nhi.ID
	Discounts     []invoice.Discount
	ExtraFees     []invoice.Fee
	Interim       bool // the billing period continues after this invoice
	LeaveReversed bool // bill and refund nothing for earlier months
	LeaveLost     bool // the cluster bills without the events that its archive has lost
}

func (req *DraftRequest) allCharges() *price.Book {
	return invoice.AllCharges(req.Book, &invoice.Terms{Prices: req.Prices})
}

// TaxHook returns additional taxes for a computed invoice.
type TaxHook func(context.Context, *invoice.Invoice) ([]price.Tax, error)

// Apply adds the hook's taxes to an invoice. A nil hook does nothing.
func (hook TaxHook) Apply(ctx context.Context, inv *invoice.Invoice, book *price.Book) error {
	if hook == nil {
		return nil
	}
	more, err := hook(ctx, inv)
	if err != nil {
		return err
	}
	taxes, err := taxesOf(inv)
	if err != nil {
		return err
	}
	if err := inv.Tax(book, slices.Concat(taxes, more)); err != nil {
		return newError(Invalid, "apply taxes: %w", err)
	}
	return nil
}

// Draft verifies a log and computes its invoice.
func (s *Service) Draft(ctx context.Context, req DraftRequest) (*invoice.Invoice, error) {
	draft, err := s.Prepare(ctx, &req)
	if err != nil {
		return nil, err
	}
	leaves, err := feed(ctx, req.Log, draft)
	if err != nil {
		return nil, err
	}
	return s.Finish(ctx, &req, draft, leaves)
}

// Prepare is the first step of Draft, for callers that read the log once for many invoices. It
// collects the terms and returns a draft, to which the caller adds leaves before calling Finish.
func (s *Service) Prepare(ctx context.Context, req *DraftRequest) (*invoice.Draft, error) {
	meters, err := s.fetchMeters(ctx, req.Log, req.allCharges(), nil)
	if err != nil {
		return nil, err
	}
	var terms *invoice.Terms
	if req.Customer != nil {
		if terms, err = s.fetchTerms(ctx, req, meters); err != nil {
			return nil, err
		}
		if req.PlaceAccounts != nil {
			if err := req.PlaceAccounts(terms); err != nil {
				return nil, err
			}
		}
		if err := SetOpening(ctx, req.Log, req.Book, meters, terms); err != nil {
			return nil, err
		}
		s.applyStored(req, terms)
		terms.Fees = append(terms.Fees, req.ExtraFees...)
	} else if len(req.ExtraFees)+len(req.Discounts) > 0 || req.Interim {
		return nil, newError(NoCustomer, "extra lines, discounts and interim invoices require a customer")
	}
	return openDraft(ctx, req.Log, req.Book, meters, terms)
}

// Finish prices a prepared draft. leaves is the number of leaves that the tenant has in the period.
func (s *Service) Finish(ctx context.Context, req *DraftRequest, draft *invoice.Draft, leaves uint64) (*invoice.Invoice, error) {
	inv, err := finish(req.Log.Header(), draft, req.Taxes, leaves)
	if err != nil {
		return nil, err
	}
	if req.Customer == nil {
		if err := s.checkTenantMonth(req); err != nil {
			return nil, err
		}
	}
	inv.Details = req.Details
	inv.Details.Salt = rand.Text()
	if req.Customer != nil {
		draft.StateCharges(inv)
		if err := s.noteRestores(ctx, req.Log.Header(), inv); err != nil {
			return nil, err
		}
		if err := s.OmitCosts(ctx, inv); err != nil {
			return nil, err
		}
	}
	if err := req.TaxHook.Apply(ctx, inv, req.Book); err != nil {
		return nil, err
	}
	quantities := s.Quantities(ctx, inv, req.allCharges())
	for _, u := range allUnpriced(inv) {
		why := "no charge in the price book matches it"
		if name := u.NotRecorded(); name != "" {
			why = fmt.Sprintf("dimension %.64q was not declared when it was recorded; approve the book first, or %s", name, dimension.HowToDeclare(u.Meter, name))
		}
		if req.Customer == nil && strings.HasPrefix(u.Units, "-") {
			why = "it reverses usage from an earlier period, which that customer's next invoice restates"
		}
		s.warn(Notice, "not in the total: %s: %s", quantities.unpriced(u), why)
	}
	for _, item := range inv.Items {
		if price.IsEstimate(item.Charge) {
			s.warn(EstimatedPrice, "%s of %s cost %s %s at a model family's fallback price, so the invoice cannot be issued", item.Units, item.Meter, invoice.Short(item.Amount), inv.Currency)
		} else if guess := guessedPrice(item, quantities); guess != nil {
			s.warn(guess.Code, "%w", guess.Err)
		}
	}
	return inv, nil
}

// Simulate prices all usage in a log, without customer terms or taxes.
func (s *Service) Simulate(ctx context.Context, log Log, book *price.Book) (price.Invoice, error) {
	meters, err := s.fetchMeters(ctx, log, book, nil)
	if err != nil {
		return price.Invoice{}, err
	}
	inv, err := compute(ctx, log, book, meters, nil, nil)
	if err != nil {
		return price.Invoice{}, err
	}
	return inv.Rated(book)
}

// Compute prices a log under a customer's terms, without taxes. The result states its charges.
func Compute(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, terms *invoice.Terms) (*invoice.Invoice, error) {
	stating := *terms
	stating.Charges = []price.Excerpt{}
	return compute(ctx, log, book, meters, nil, &stating)
}

// compute verifies a log and prices it. The invoice is one only if the log's proof holds.
func compute(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, taxes []price.Tax, terms *invoice.Terms) (*invoice.Invoice, error) {
	draft, err := openDraft(ctx, log, book, meters, terms)
	if err != nil {
		return nil, err
	}
	leaves, err := feed(ctx, log, draft)
	if err != nil {
		return nil, err
	}
	inv, err := finish(log.Header(), draft, taxes, leaves)
	if err == nil && terms.HasCharges() {
		draft.StateCharges(inv)
	}
	return inv, err
}

// openDraft returns a draft that is ready for leaves. A customer's opening state is in its terms.
// An invoice of the whole tenant has no terms, so its log must provide that state.
func openDraft(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter, terms *invoice.Terms) (*invoice.Draft, error) {
	draft, err := newDraft(book, meters, terms)
	if err != nil || terms != nil {
		return draft, err
	}
	state, err := opening(ctx, log, book, meters, nil)
	if err != nil {
		return nil, err
	}
	return draft, draft.Open(state)
}

func newDraft(book *price.Book, meters []aggregate.Meter, terms *invoice.Terms) (*invoice.Draft, error) {
	draft := invoice.NewDraft(book)
	err := draft.Define(meters)
	if err == nil && terms != nil {
		err = draft.Bill(terms)
	}
	if err != nil {
		return nil, newError(Invalid, "%w", err)
	}
	return draft, nil
}

// feed adds a log's leaves to a draft and returns how many leaves the period has.
func feed(ctx context.Context, log Log, draft *invoice.Draft) (uint64, error) {
	for {
		r, err := log.Verify(ctx, draft.Add)
		if err != nil {
			return 0, err
		}
		if !draft.Again() {
			return r.Period.Leaves, nil
		}
	}
}

func finish(h *verify.CompletenessHeader, draft *invoice.Draft, taxes []price.Tax, leaves uint64) (*invoice.Invoice, error) {
	p := invoice.Period{
		Tenant: h.Tenant.String(), From: time.Unix(0, h.From), To: time.Unix(0, h.To), Log: invoice.Interval{First: h.A, End: h.B, Leaves: leaves},
	}
	inv, err := draft.Finish(p, taxes)
	if err != nil {
		return nil, newError(Invalid, "price the log: %w", err)
	}
	return inv, nil
}
