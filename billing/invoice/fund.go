package invoice

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// maxRenewals is more months than a ledger's time has.
const maxRenewals = 4096

// Fund is a wallet or a contract as the ledger had it when the invoice was made. Its terms are those of kind.FundBody.
type Fund struct {
	ID       string        `json:"id"`
	Since    uint64        `json:"since_index,string"` // leaf that had last changed it
	Name     string        `json:"name"`
	Type     string        `json:"type"`
	Amount   price.Decimal `json:"amount"`
	Price    price.Decimal `json:"price,omitzero"`
	Priority uint8         `json:"priority,omitempty"`
	Meters   []string      `json:"meters,omitempty"`
	Fees     bool          `json:"fees,omitempty"`

	Start    time.Time   `json:"start,omitzero"`
	End      time.Time   `json:"end,omitzero"`
	Renewed  time.Time   `json:"renewed,omitzero"`   // when the term began in which its last invoice left it, unless that is the first
	Renewals []time.Time `json:"renewals,omitempty"` // since its last invoice, up to the end of this one

	Rollover    uint8         `json:"rollover_percent,omitempty"`
	RolloverMax price.Decimal `json:"rollover_max,omitzero"`
	TopUpBelow  price.Decimal `json:"top_up_below,omitzero"`
	TopUpTo     price.Decimal `json:"top_up_to,omitzero"`
	Overage     []price.Tier  `json:"overage,omitempty"`

	Balance  price.Decimal `json:"balance"`
	Unbilled price.Decimal `json:"unbilled,omitzero"`
	Spent    price.Decimal `json:"spent,omitzero"`
	Over     price.Decimal `json:"over,omitzero"`
	Drawn    price.Decimal `json:"drawn,omitzero"` // in all terms, and not returned
}

func (f *Fund) is(t kind.FundType) bool { return f.Type == t.String() }

// check refuses what no ledger says.
func (f *Fund) check() error {
	amounts := []price.Decimal{f.Amount, f.Price, f.RolloverMax, f.TopUpBelow, f.TopUpTo, f.Balance, f.Unbilled, f.Spent, f.Over, f.Drawn}
	if !f.is(kind.Wallet) && !f.is(kind.Prepaid) && !f.is(kind.Postpaid) || f.Rollover > 100 || len(f.Renewals) > maxRenewals || len(f.Meters) > kind.MaxFundMeters ||
		!slices.IsSortedFunc(f.Renewals, time.Time.Compare) || slices.ContainsFunc(amounts, func(d price.Decimal) bool { return d.Sign() < 0 }) {
		return fmt.Errorf("read terms: fund %q has an unknown type or an out-of-range value", f.Name)
	}
	if err := price.CheckOverage(f.Overage); err != nil {
		return fmt.Errorf("read terms: fund %q: %w", f.Name, err)
	}
	return nil
}

// covers says whether a cost of a meter at an instant draws on the fund. Fees are of no meter.
func (f *Fund) covers(meter string, at time.Time) bool {
	if f.Start.After(at) || !f.End.IsZero() && !f.End.After(at) {
		return false
	}
	if meter == "" {
		return f.Fees
	}
	return len(f.Meters) == 0 || slices.Contains(f.Meters, meter)
}

// burnOrder is the order of price.Grant, with postpaid contracts last: under them a customer pays, and nobody pays while there is credit.
func burnOrder(a, b *account) int {
	grant := func(f *Fund) price.Grant {
		g := price.Grant{ID: f.ID, Priority: int(f.Priority), Effective: f.Start, Expires: f.End, Meters: f.Meters}
		if f.is(kind.Postpaid) {
			g.Priority += 1 << 8
		}
		return g
	}
	return price.BurnOrder(grant(a.fund), grant(b.fund))
}

// Balance says how an invoice moves a fund: closing = opening + added + returned − drawn − expired.
type Balance struct {
	Fund     string        `json:"fund"`
	Name     string        `json:"name"`
	Type     string        `json:"type"`
	Opening  price.Decimal `json:"opening"`
	Added    price.Decimal `json:"added,omitzero"`
	Returned price.Decimal `json:"returned,omitzero"`
	Drawn    price.Decimal `json:"drawn,omitzero"`
	Expired  price.Decimal `json:"expired,omitzero"` // of a postpaid contract: billed as a true-up
	Closing  price.Decimal `json:"closing"`
	Spent    price.Decimal `json:"spent,omitzero"` // in the running term: of the fund,
	Over     price.Decimal `json:"over,omitzero"`  // and beyond it
}

// Text says it in one line, for people.
func (b Balance) Text(currency string) string {
	places, expired, left := price.CurrencyPlaces(currency), "expired", "left"
	if b.Type == kind.Postpaid.String() {
		expired, left = "trued up", "still committed"
	}
	text := b.Name + ": " + b.Opening.Fixed(places) + " before"
	for _, move := range []struct {
		what string
		n    price.Decimal
	}{{"returned", b.Returned}, {"used", b.Drawn}, {expired, b.Expired}, {"added", b.Added}} {
		if !move.n.IsZero() {
			text += ", " + move.n.Fixed(places) + " " + move.what
		}
	}
	return fmt.Sprintf("%s, %s %s %s", text, b.Closing.Fixed(places), currency, left)
}

// Drawdowns returns what the ledger has to know of the balances of a customer's invoice.
func (inv *Invoice) Drawdowns() (list []kind.Drawdown, err error) {
	if !slices.EqualFunc(inv.Terms.Funds, inv.Balances, func(f Fund, b Balance) bool { return f.ID == b.Fund }) {
		return nil, fmt.Errorf("read invoice: its %d balances do not match its funds", len(inv.Balances))
	}
	minor := func(d price.Decimal) uint64 {
		n, bad := price.Minor(d, inv.Currency)
		err = cmp.Or(err, bad)
		return n
	}
	for i, b := range inv.Balances {
		id, bad := nhi.ParseID(b.Fund)
		list = append(list, kind.Drawdown{
			Fund: id, Since: inv.Terms.Funds[i].Since, Added: minor(b.Added), Returned: minor(b.Returned), Drawn: minor(b.Drawn), Expired: minor(b.Expired),
			Spent: minor(b.Spent), Over: minor(b.Over),
		})
		if err = cmp.Or(err, bad); err != nil {
			return nil, fmt.Errorf("read balance of %q: %w", b.Name, err)
		}
	}
	return list, nil
}

// SettlesFunds reports whether a customer's invoice moves or bills a fund, or has one with dates, whose
// terms are settled in order.
func (inv *Invoice) SettlesFunds() bool {
	dated := func(f Fund) bool {
		return !f.is(kind.Wallet) || !f.Start.IsZero() || !f.End.IsZero() || !f.Unbilled.IsZero()
	}
	moved := func(b Balance) bool { return !b.Added.IsZero() || !b.Returned.IsZero() || !b.Drawn.IsZero() }
	return slices.ContainsFunc(inv.Terms.Funds, dated) || slices.ContainsFunc(inv.Balances, moved)
}
