package invoicing

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// office is a ledger with a price book in force, and its billing service without a network.
type office struct {
	*ledgertest.Fixture
	service cretov1.BillingServiceServer
	book    *price.Book
}

func (o *office) RegisterService(_ *grpc.ServiceDesc, s any) {
	o.service = s.(cretov1.BillingServiceServer)
}

func (o *office) View(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) (err error) {
	o.WithView(tenant, func(v ledger.View) { err = fn(v, nil) })
	return err
}

func (o *office) do(name string, body any) ledger.EventResult {
	o.T.Helper()
	return o.Accepted(o.Submit(o.Event(o.Authority, name, body))...)
}

func newOffice(t *testing.T) *office {
	m, cent := meter.New(), price.MustParse("0.01")
	o := &office{
		Fixture: ledgertest.NewWith(t, ledgertest.Options{Level: 2, Kinds: slices.Concat(m.Kinds(), customer.New(m).Kinds(), billing.New(m).Kinds())}),
		book:    &price.Book{ID: "b", Currency: "EUR", Charges: []price.Charge{{ID: "a", Meter: "a", Tiers: []price.Tier{{Price: &cent}}}}},
	}
	billing.New(m).RegisterService(o, m, o)
	ada, book := o.Register("ada", registry.Human), kind.BookBody{SHA256: o.book.Hash(), ID: "b", Currency: "EUR"}
	o.do(ledger.KindRoleSet, ledger.RoleSetBody{ID: ada.ID, Roles: []roles.Role{roles.Billing}})
	o.do(kind.BookPropose, book)
	o.Accepted(o.Submit(o.Event(ada, kind.BookActivate, book))...)
	return o
}

// pastDay is a day that has ended when a fixture begins.
func pastDay(n int) time.Time { return time.Date(2025, 1, 1+n, 0, 0, 0, 0, time.UTC) }

// issue bills a customer for some of the days of its usage.
func (o *office) issue(who nhi.ID, daily []uint64, from, to int) (number string, total price.Decimal) {
	o.T.Helper()
	r, err := o.service.ListFunds(o.T.Context(), &cretov1.ListFundsRequest{Tenant: o.Tenant[:], Customer: who[:], Open: &cretov1.OpenFunds{ToNs: pastDay(to).UnixNano()}})
	d := invoice.NewDraft(o.book)
	err = cmp.Or(err, d.Bill(&invoice.Terms{Customer: who.String(), Usage: []invoice.Source{{Account: who.String()}}, Funds: mapSlice(r.GetFunds(), FundTerms)}))
	for day := from; day < to; day++ {
		err = cmp.Or(err, d.Add(&verify.Leaf{Time: pastDay(day).UnixNano(), Account: who, Quantities: []verify.Quantity{{Meter: "a", N: daily[day]}}}, nil))
	}
	inv, bad := d.Finish(invoice.Period{Tenant: o.Tenant.String(), From: pastDay(from), To: pastDay(to)}, nil)
	if err = cmp.Or(err, bad); err != nil {
		o.T.Fatal(err)
	}
	body, err := issueBody(inv)
	if err != nil {
		o.T.Fatal(err)
	}
	n, err := kind.DecodeNumbered(o.do(kind.InvoiceIssue, body).Detail)
	if err != nil {
		o.T.Fatal(err)
	}
	return n.Number, price.MustParse(inv.Total)
}

// balances puts a customer's funds into words.
func (o *office) balances(who nhi.ID) (text string) {
	o.T.Helper()
	r, err := o.service.ListFunds(o.T.Context(), &cretov1.ListFundsRequest{Tenant: o.Tenant[:], Customer: who[:]})
	if err != nil {
		o.T.Fatal(err)
	}
	for _, f := range r.GetFunds() {
		text += fmt.Sprintln(f.State, f.Balance, f.Unbilled, f.Spent, f.Over)
	}
	return text
}

func randomFund(r *rand.Rand, who nhi.ID) kind.FundBody {
	start := r.IntN(60)
	f := kind.FundBody{
		ID: ledgertest.ID(fmt.Sprint(r.Uint64())), Customer: who, Name: "f", Type: kind.FundType(1 + r.IntN(3)), Amount: 1 + r.Uint64N(2000), Priority: uint8(r.IntN(2)),
		Start: pastDay(start).UnixNano(), End: pastDay(start + 1 + r.IntN(150)).UnixNano(), Months: uint8(r.IntN(3)),
	}
	if f.Type != kind.Wallet {
		f.Overage = []kind.OverageTier{{UpTo: 1 + r.Uint64N(500), Rate: r.Uint32N(20_000)}, {Rate: r.Uint32N(20_000)}}
	}
	if f.Type != kind.Postpaid {
		if f.Price = r.Uint64N(f.Amount); f.Months != 0 {
			f.Rollover, f.RolloverMax = uint8(1+r.IntN(100)), r.Uint64N(500)
		}
	}
	return f
}

// Whatever the funds are, and wherever a time is cut into invoices: the ledger accepts what each computes, together they come to what one invoice
// does and leave the same balances, and made void they leave what there was.
func TestFundsOverSeveralInvoices(t *testing.T) {
	lane.Volume(t)
	o := newOffice(t)
	for seed := range uint64(40) {
		r, who, daily := rand.New(rand.NewPCG(seed, 0)), ledgertest.ID(fmt.Sprint("customer ", seed)), make([]uint64, 120)
		for i := range daily {
			daily[i] = r.Uint64N(100)
		}
		o.do(kind.Account, kind.AccountBody{ID: who, Type: "org"})
		o.do(kind.CustomerSet, kind.CustomerBody{ID: who, Account: who, Currency: "EUR"})
		for range 1 + r.IntN(4) {
			o.do(kind.FundOpen, randomFund(r, who))
		}
		before := o.balances(who)
		var numbers []string
		var sum price.Decimal
		for from := 0; from < len(daily); {
			to := min(from+1+r.IntN(60), len(daily))
			number, total := o.issue(who, daily, from, to)
			numbers, sum, from = append(numbers, number), sum.Add(total), to
		}
		after := o.balances(who)
		for _, number := range slices.Backward(numbers) {
			o.do(kind.InvoiceVoid, kind.MoveBody{Number: number, Reason: "r"})
		}
		if got := o.balances(who); got != before {
			t.Errorf("seed %d: void invoices leave\n%swant\n%s", seed, got, before)
		}
		if _, whole := o.issue(who, daily, 0, len(daily)); !whole.Equal(sum) || o.balances(who) != after {
			t.Errorf("seed %d: %d invoices come to %s and leave\n%sone comes to %s and leaves\n%s", seed, len(numbers), sum, after, whole, o.balances(who))
		}
	}
}
