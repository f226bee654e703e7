package billing

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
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

func TestSecondBookNeedsItsKind(t *testing.T) {
	w := newWorldAt(t, level.BookKinds)
	start := ledgertest.Start
	w.activate(book("first", "first", start))
	for _, id := range []string{"costs", "sales"} {
		b := book(id, id, start)
		mark := kind.MarkBody{SHA256: b.SHA256, ID: id, Sales: id == "sales"}
		w.ok(w.ada, kind.BookPropose, b)
		w.refused(verify.OutcomeConflict, w.ben, kind.BookActivate, b)
		if w.ok(w.ada, kind.BookMark, mark); mark.Sales {
			w.refused(verify.OutcomeConflict, w.ben, kind.BookActivate, b)
			w.ok(w.ben, kind.BookMark, mark)
		}
		w.ok(w.ben, kind.BookActivate, b)
		w.activate(book(id+" again", id, start)) // a later version keeps the kind
	}
	w.WithView(w.Tenant, func(v ledger.View) {
		for _, term := range BooksInForce(v, 0, Forever) {
			if term.NoKind || term.Sales != (term.ID == "sales") {
				t.Errorf("book %s: got %+v", term.ID, term)
			}
		}
	})

	old := newWorldAt(t, level.BookKinds-1)
	old.activate(book("first", "first", start))
	old.activate(book("second", "second", start))
}
