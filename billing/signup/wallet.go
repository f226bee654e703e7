package signup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// walletName is on invoices and stays in the log, so it is not the name that the application gives.
const walletName = "prepaid credit"

// Wallet is a wallet as its application sees it. Amounts are in the currency's smallest unit.
type Wallet struct {
	ID, Customer       nhi.ID
	ExternalCustomerID string
	Name, Code         string
	Currency           string
	Rate               price.Decimal // what one credit costs; 1 if the wallet's details are erased
	Priority           uint8
	Meters             []string
	Fees               bool

	Balance, Drawn uint64 // after the last invoice
	// Unsettled is what the invoices of this month and the last will draw. Only reads compute it.
	Unsettled uint64

	Created, Expires, Ended time.Time

	readAt        time.Time // in the customer's zone
	customerSince time.Time
	isOpen        bool // invoices can still draw on it
}

// Credits are bought and free credits.
type Credits struct{ Paid, Granted price.Decimal }

// WalletRequest creates a wallet. Its code is unique among the customer's active wallets.
type WalletRequest struct {
	ExternalCustomerID string
	Name, Code         string
	Currency           string // can be empty
	Rate               price.Decimal
	Credits
	Priority uint8
	Meters   []string // whose charges it pays; none means all
	Fees     bool     // it pays plans' fees too
	Expires  time.Time
}

// walletDetails is the addendum of a wallet's first event.
type walletDetails struct {
	Name string        `json:"name,omitempty"`
	Code string        `json:"code"`
	Rate price.Decimal `json:"rate"`
}

// amounts returns the credit and its price in the currency's smallest unit.
func (c Credits) amounts(rate price.Decimal, currency string) (amount, paid uint64, _ error) {
	convert := func(field string, credits price.Decimal) (uint64, error) {
		rounded := credits.Mul(rate).QuoRound(price.Int(1), price.CurrencyPlaces(currency), price.HalfUp)
		n, err := price.Minor(rounded, currency)
		switch {
		case err != nil || credits.Sign() < 0 || n > kind.MaxFund:
			return 0, refuse(field, Invalid, "the amount is negative or too large")
		case n == 0 && !credits.IsZero():
			return 0, refuse(field, "amount_rounds_to_zero", "the credits are worth less than the currency's smallest unit")
		}
		return n, nil
	}
	paid, paidErr := convert("paid_credits", c.Paid)
	granted, grantedErr := convert("granted_credits", c.Granted)
	if err := cmp.Or(paidErr, grantedErr); err != nil {
		return 0, 0, err
	}
	if paid+granted == 0 {
		return 0, 0, refuse("paid_credits", Mandatory, "give paid_credits or granted_credits; a wallet cannot start empty")
	}
	return paid + granted, paid, nil
}

// CreateWallet returns the existing wallet if that has the same code and terms.
func (s *Service) CreateWallet(ctx context.Context, c Caller, r WalletRequest) (*Wallet, error) {
	var id nhi.ID
	err := s.change(ctx, c, func(st *state) (next *step, err error) {
		id, next, err = st.planWallet(r)
		return next, err
	})
	if err != nil {
		return nil, err
	}
	return s.storedWallet(ctx, c, id)
}

func (s *state) planWallet(r WalletRequest) (id nhi.ID, _ *step, err error) {
	owner := s.findCustomer(r.ExternalCustomerID)
	switch {
	case owner == nil:
		return id, nil, refuse("customer", "customer_not_found", "no customer has this external_customer_id")
	case r.Currency != "" && r.Currency != owner.Currency:
		return id, nil, refuse("currency", currencyMismatch, "the customer pays in %s", owner.Currency)
	case r.Rate.Sign() <= 0:
		return id, nil, refuse("rate_amount", Invalid, "the price of a credit must be above 0")
	case !r.Expires.IsZero() && r.Expires.UnixNano() <= s.now:
		return id, nil, refuse("expiration_at", "invalid_date", "the time has passed")
	}
	b := kind.FundBody{
		Customer: owner.ID, Type: kind.Wallet, Name: walletName, Priority: r.Priority, Fees: r.Fees,
		Meters: slices.Compact(slices.Sorted(slices.Values(r.Meters))),
	}
	if b.Amount, b.Price, err = r.amounts(r.Rate, owner.Currency); err != nil {
		return id, nil, err
	}
	if !r.Expires.IsZero() {
		b.End = r.Expires.UnixNano()
	}
	for _, other := range billing.OpenFunds(s.View, owner.ID, versions.Latest) {
		history := billing.FundHistory(s.View, other)
		details, _, err := s.walletDetailsOf(history)
		if err != nil {
			return id, nil, err
		}
		if details.Code != r.Code || s.hasEnded(history[0]) {
			continue
		}
		was := history[len(history)-1].Body
		if was.Amount != b.Amount || was.Price != b.Price || was.End != b.End || was.Priority != b.Priority || was.Fees != b.Fees ||
			!slices.Equal(was.Meters, b.Meters) || !details.Rate.Equal(r.Rate) {
			return id, nil, refuse("code", Exists, "the customer has an active wallet with the code %q and other terms; top it up, or give this one another code", r.Code)
		}
		return other, nil, nil
	}
	for n, taken := 0, true; taken; n++ {
		b.ID = deriveID("wallet", owner.ID, strconv.Itoa(n))
		_, taken = billing.LatestFund(s.View, b.ID)
	}
	return b.ID, &step{kind: kind.FundOpen, body: b, addendum: walletDetails{r.Name, r.Code, r.Rate}, isLast: true}, nil
}

// walletDetailsOf returns false if the details are erased. In an admin's wallet, a credit costs 1.
func (s *state) walletDetailsOf(history []billing.FundVersion) (d walletDetails, kept bool, err error) {
	first := history[len(history)-1]
	d = walletDetails{Name: first.Body.Name, Rate: price.Int(1)}
	kept, err = s.readAddendum(first.Index, &d)
	return d, kept, err
}

func (s *state) hasEnded(f billing.FundVersion) bool {
	return f.Canceled || f.Body.End != 0 && f.Body.End <= s.now
}

// findWallet returns the versions of a wallet of one of the workload's customers, the newest first.
func (s *state) findWallet(id nhi.ID) ([]billing.FundVersion, error) {
	if _, own := s.checkWallet(id); !own {
		return nil, NotFoundError("wallet")
	}
	return billing.FundHistory(s.View, id), nil
}

// TerminateWallet ends a wallet now. Its credit pays for earlier usage, and the rest expires.
func (s *Service) TerminateWallet(ctx context.Context, c Caller, id nhi.ID) (*Wallet, error) {
	err := s.change(ctx, c, func(st *state) (*step, error) {
		history, err := st.findWallet(id)
		if err != nil || st.hasEnded(history[0]) {
			return nil, err
		}
		return &step{kind: kind.FundClose, body: kind.FundCloseBody{Fund: id, Reason: "terminated by the application"}, isLast: true}, nil
	})
	if err != nil {
		return nil, err
	}
	return s.storedWallet(ctx, c, id)
}

// storedWallet returns a wallet without Unsettled, so that a failed preview cannot fail a committed change.
func (s *Service) storedWallet(ctx context.Context, c Caller, id nhi.ID) (*Wallet, error) {
	return read(ctx, s, c, func(st *state) (*Wallet, error) { return st.describeWallet(id) })
}

// Wallet returns a wallet.
func (s *Service) Wallet(ctx context.Context, c Caller, id nhi.ID) (*Wallet, error) {
	w, err := s.storedWallet(ctx, c, id)
	if err != nil {
		return nil, err
	}
	return w, s.addUnsettled(ctx, c, []*Wallet{w})
}

// Wallets lists a customer's wallets.
func (s *Service) Wallets(ctx context.Context, c Caller, externalCustomerID string, p Page) (List[*Wallet], error) {
	list, err := read(ctx, s, c, func(st *state) (List[*Wallet], error) {
		owner := st.findCustomer(externalCustomerID)
		if owner == nil {
			return List[*Wallet]{}, NotFoundError("customer")
		}
		created := make(map[nhi.ID]uint64)
		ids := slices.DeleteFunc(billing.AllFunds(st.View, owner.ID), func(id nhi.ID) bool {
			history := billing.FundHistory(st.View, id)
			created[id] = history[len(history)-1].Index
			return history[0].Body.Type != kind.Wallet
		})
		slices.SortFunc(ids, func(a, b nhi.ID) int { return cmp.Compare(created[b], created[a]) })
		return listOf(ids, p, st.describeWallet)
	})
	if err != nil {
		return list, err
	}
	return list, s.addUnsettled(ctx, c, list.Items)
}

func (s *state) describeWallet(id nhi.ID) (*Wallet, error) {
	history, err := s.findWallet(id)
	if err != nil {
		return nil, err
	}
	f, first := history[0], history[len(history)-1]
	details, _, detailsErr := s.walletDetailsOf(history)
	owner, ownerErr := s.personalOf(f.Body.Customer)
	loc, zoneErr := s.locationOf(s.customerWithID(f.Body.Customer))
	if err := cmp.Or(detailsErr, ownerErr, zoneErr); err != nil {
		return nil, err
	}
	w := &Wallet{
		ID: id, Customer: f.Body.Customer, ExternalCustomerID: firstExternalID(owner), Name: details.Name, Code: details.Code,
		Currency: f.Currency, Rate: details.Rate, Priority: f.Body.Priority, Meters: f.Body.Meters, Fees: f.Body.Fees,
		Balance: f.Balance, Drawn: f.Settled.Drawn, Created: timeAt(first.Cause.Time), Expires: timeAt(first.Body.End),
		readAt: timeAt(s.now).In(loc), customerSince: s.timeOf(customer.FirstIndex(s.View, f.Body.Customer)), isOpen: f.Open(),
	}
	if f.Canceled {
		w.Ended = timeAt(f.Cause.Time)
	} else if s.hasEnded(f) {
		w.Ended = timeAt(f.Body.End)
	}
	return w, nil
}

// addUnsettled sets Unsettled in wallets of one customer. The ledger draws on a wallet only with an invoice.
func (s *Service) addUnsettled(ctx context.Context, c Caller, wallets []*Wallet) error {
	if !slices.ContainsFunc(wallets, func(w *Wallet) bool { return w.isOpen }) {
		return nil
	}
	thisMonth, _ := invoice.Month(wallets[0].readAt)
	for _, month := range []time.Time{thisMonth.AddDate(0, -1, 0), thisMonth} {
		inv, err := s.Preview(ctx, c.Tenant, wallets[0].Customer, month.Format("2006-01"))
		// A month before the customer's first can lack prices.
		if _, unbillable := errors.AsType[*FieldError](err); unbillable && !wallets[0].customerSince.Before(month.AddDate(0, 1, 0)) {
			continue
		}
		if err != nil {
			return err
		}
		if inv == nil {
			continue
		}
		for _, w := range wallets {
			if i := slices.IndexFunc(inv.Balances, func(b invoice.Balance) bool { return b.Fund == w.ID.String() }); i >= 0 {
				drawn, err := price.Minor(inv.Balances[i].Drawn, w.Currency)
				if err != nil {
					return err
				}
				w.Unsettled = min(w.Unsettled+drawn, w.Balance)
			}
		}
	}
	return nil
}
