package invoiceapi

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// exceeded has used 3 EUR of tokens in January, and 1 EUR in February. Release 0.7 has billed both months.
type exceeded struct {
	*world
	who               nhi.ID
	january, february uint64
}

func newExceeded(t *testing.T, funds ...kind.FundBody) exceeded {
	x := exceeded{world: newWorld(t)}
	x.who = x.addCustomer("acme")
	for _, f := range funds {
		f.ID, f.Customer = ledgertest.ID(f.Name), x.who
		x.do(kind.FundOpen, f)
	}
	x.january = x.use(x.who, "tokens", 60)
	x.goToDay(time.February, 2)
	x.issueByCalendar(x.who, time.January)
	x.february = x.use(x.who, "tokens", 20)
	x.goToDay(time.March, 2)
	x.issueByCalendar(x.who, time.February)
	return x
}

func contract(of kind.FundType, cents uint64) kind.FundBody {
	return kind.FundBody{
		Name: "contract", Type: of, Amount: cents, Start: day(time.January, 1), End: day(time.December, 1), Overage: []kind.OverageTier{{Rate: 15000}},
	}
}

func wantRefund(t *testing.T, inv *invoice.Invoice, refund, closing string) {
	t.Helper()
	var sum price.Decimal
	for _, f := range inv.Terms.Fees {
		sum = sum.Sub(price.MustParse(f.Price))
	}
	for _, r := range inv.Terms.Restated {
		sum = sum.Sub(r.Amount())
	}
	if b := inv.Balances[0]; sum.String() != refund || b.Closing.String() != closing || !b.Over.IsZero() {
		t.Errorf("got a refund of %s and the balance %+v, want %s, and %s left with no overage", sum, b, refund, closing)
	}
}

func TestReversalRefundsLaterOverageOnce(t *testing.T) {
	for of, refunds := range map[kind.FundType][2]string{kind.Prepaid: {"1.5", "0"}, kind.Postpaid: {"3.5", "1"}} {
		t.Run(of.String(), func(t *testing.T) {
			acrossUpgrade(t, func(t *testing.T, recorded []json.RawMessage) {
				x := newExceeded(t, contract(of, 300))
				x.reverse(x.january, "counted twice")
				x.goToDay(time.April, 2)
				x.recorded = x.linkToEarlier(recorded)
				march, _ := x.bill(x.who, "2026-03")
				wantRefund(t, march, refunds[0], "2")
				if unchecked := fmt.Sprint(x.checkWithEarlier(march).Unverified); strings.Contains(unchecked, `line "reversed usage`) {
					t.Errorf("got the unchecked parts %s, want the refund checked", unchecked)
				}

				x.reverse(x.february, "counted twice")
				x.goToDay(time.May, 2)
				april, _ := x.bill(x.who, "2026-04")
				wantRefund(t, april, refunds[1], "3")
			})
		})
	}
}

func TestCreditThatRollsOverPaysForLaterOverage(t *testing.T) {
	w := newWorld(t)
	who := w.addCustomer("acme")
	f := contract(kind.Prepaid, 300)
	f.ID, f.Customer, f.Months, f.Rollover = ledgertest.ID("contract"), who, 2, 100
	w.do(kind.FundOpen, f)
	w.goToDay(time.February, 2)
	w.bill(who, "2026-01")
	tokens := w.use(who, "tokens", 60)
	w.goToDay(time.March, 2)
	w.bill(who, "2026-02")
	w.use(who, "tokens", 80)
	w.goToDay(time.April, 2)
	w.bill(who, "2026-03")
	w.reverse(tokens, "counted twice")
	w.goToDay(time.April, 10)
	inv, _ := w.bill(who, "", interimUntil(time.April, 10))
	wantRefund(t, inv, "1.5", "2")
}

func TestRefundAsRelease07ComputesItVerifiesWithAWarning(t *testing.T) {
	x := newExceeded(t, contract(kind.Prepaid, 300))
	x.reverse(x.january, "counted twice")
	x.goToDay(time.April, 2)
	inv, january := x.preview(x.who, "2026-03"), x.issued("INV-000001")
	b := &inv.Balances[0]
	b.Returned, b.Closing, b.Spent, b.Over = price.Int(3), price.Int(3), price.Decimal{}, price.Int(1)
	inv.Terms.Known, inv.Terms.Restated, inv.Terms.Shifts, inv.Lines, inv.Net, inv.Taxes, inv.Total = 0, nil, nil, nil, "0.00", nil, "0.00"
	inv.Terms.Fees = []invoice.Fee{{Name: invoice.ReversalPrefix + "INV-000001", Price: "0", Amount: "0.00", Days: 1, Of: 1, Adjusts: &invoice.Adjustment{
		SHA256: fmt.Sprintf("%x", january.Hash()), To: time.Unix(0, day(time.February, 1)).UTC(), Reversed: []uint64{x.january},
		Funds: []invoice.Return{{Fund: b.Fund, Spent: price.Int(3)}},
	}}}
	x.issueAsIs(inv)
	var warnings string
	s := invoicing.New(invoicing.Config{Warn: func(e *invoicing.Error) { warnings += e.Error() }})
	r := must(s.Check(t.Context(), x.source(inv), []invoicing.Source{x.source(january)}))(t)
	if !r.Wrong || !strings.Contains(warnings, "it is 0 EUR, but the term of the wallet or contract gives -1.5") {
		t.Errorf("got the warnings %q", warnings)
	}
}

func (w *world) issued(number string) *invoice.Invoice {
	return w.parse(w.service.GetInvoiceDocument(w.T.Context(), &cretov1.GetInvoiceDocumentRequest{Tenant: w.Tenant[:], Number: number}))
}
