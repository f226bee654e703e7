package billing

import (
	"testing"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

func TestOnePersonPricing(t *testing.T) {
	for _, c := range []struct {
		name, approval string
		level          uint32
		want           verify.OutcomeCode
	}{
		{"opted in", price.OnePerson, level.PriceApproval, verify.OutcomeAccepted},
		{"not opted in", "", level.PriceApproval, verify.OutcomeUnauthorized},
		{"released level", price.OnePerson, level.V4, verify.OutcomeUnauthorized},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorldAt(t, c.level)
			b := price.Book{ID: "prices", Currency: "EUR", Effective: ledgertest.Start, Approval: c.approval}
			body := kind.BookBody{SHA256: b.Hash(), ID: b.ID, Currency: b.Currency, Effective: b.Effective.UnixNano()}
			w.ok(w.ada, kind.BookPropose, body)
			w.refused(verify.OutcomeUnauthorized, w.Authority, kind.BookActivate, body) // the ledger has not seen the text
			w.ok(w.ada, kind.BookStore, kind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: b.Canonical()})
			w.refused(verify.OutcomeSelfApproval, w.ada, kind.BookActivate, body)
			w.ok(w.Authority, kind.BookPropose, body)
			w.Want(c.want, w.Submit(w.Event(w.Authority, kind.BookActivate, body))...)
		})
	}
}
