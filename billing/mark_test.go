package billing

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestMarkNeedsTwoPeople(t *testing.T) {
	w := newWorldAt(t, level.SalesBooks)
	wantSales := func(want bool) {
		t.Helper()
		w.WithView(w.Tenant, func(v ledger.View) {
			if got := IsSalesBook(v, "list"); got != want {
				t.Errorf("got the mark %t, want %t", got, want)
			}
		})
	}
	sales := kind.MarkBody{SHA256: nhi.Digest{7}, ID: "list", Sales: true}
	costs := kind.MarkBody{SHA256: sales.SHA256, ID: "list"}
	w.refused(verify.OutcomeNotFound, w.ada, kind.BookMark, sales)
	w.ok(w.ada, kind.BookPropose, kind.BookBody{SHA256: sales.SHA256, ID: "list", Currency: "EUR"})
	w.refused(verify.OutcomeUnauthorized, w.Register("visitor", registry.Human), kind.BookMark, sales)

	w.ok(w.ada, kind.BookMark, sales)
	w.refused(verify.OutcomeSelfApproval, w.ada, kind.BookMark, sales)
	w.refused(verify.OutcomeSelfApproval, w.Authority, kind.BookMark, sales)
	wantSales(false)
	w.ok(w.ben, kind.BookMark, costs) // rejects the proposal
	w.ok(w.ben, kind.BookMark, sales)
	wantSales(false)
	w.ok(w.ada, kind.BookMark, sales)
	wantSales(true)
	w.refused(verify.OutcomeExists, w.ada, kind.BookMark, sales)

	w.ok(w.Authority, kind.BookMark, costs)
	wantSales(true)
	w.ok(w.ada, kind.BookMark, costs)
	wantSales(false)
}
