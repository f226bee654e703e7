package cost

import (
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// The model prices charge 2 USD for a message, and a second book of release 0.8 charges 5 USD for a disk.
func TestBookWithoutAKindIsNotSilentlyACost(t *testing.T) {
	for name, c := range map[string]struct {
		reveal func(f *firm, shop nhi.Digest)
		report string
	}{
		"a plan": {report: "does not say", reveal: func(f *firm, shop nhi.Digest) { // it can be for a chargeback
			f.do(kind.PlanSet, kind.PlanBody{Name: "pro", Version: 1, Currency: "USD", Months: 1, Book: shop})
		}},
		"a mark": {report: "7", reveal: func(f *firm, shop nhi.Digest) { f.do(kind.BookMark, kind.MarkBody{SHA256: shop, ID: "shop"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			f, books := newFirmAt(t, level.BookKinds-1), new(Books)
			f.publish("1")
			shop := f.addBook("shop", ledgertest.Start.UnixNano(), diskCharge)
			f.Advance(time.Hour)
			usage := f.Event(f.Authority, kind.Usage, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "disk", N: 1}, {Meter: "messages", N: 1}}})
			usage.Event.Account = f.eng
			f.Accepted(f.Submit(usage)...)
			want := func(bookID, want string) {
				t.Helper()
				f.read(func(s *ledger.Snapshot, tenant ledger.Tenant) {
					a, err := Query(t.Context(), s, tenant, Question{BookID: bookID, Books: books}, f.Now)
					if err != nil && !strings.Contains(err.Error(), want) || err == nil && a.Amount.String() != want {
						t.Errorf("got %+v, %v, want %s", a, err, want)
					}
				})
			}
			want("", "finalize the upgrade, then publish it again")
			order := f.Sign(f.SystemEvent(f.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.BookKinds}))
			f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.BookKinds, Order: order})
			want("", `price book "shop" does not say whether it has costs or selling prices: publish it again`)
			want("shop", "5")

			c.reveal(f, shop)
			want("", c.report)
			f.WithView(f.Tenant, func(v ledger.View) {
				if terms := books.termsFrom(v, f.Now); terms[0].Sales || terms[1].Sales || billing.IsSalesBook(v, "shop") {
					t.Errorf("budgets use %+v, want both books", terms)
				}
			})
		})
	}
}
