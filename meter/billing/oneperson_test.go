package billing

import (
	"crypto/sha256"
	"testing"

	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

func TestOnePersonPricing(t *testing.T) {
	for _, c := range []struct {
		name, start string
		level       uint32
		want        verify.OutcomeCode
	}{
		{"opted in", onePersonPrefix, level.PriceApproval, verify.OutcomeAccepted},
		{"not opted in", "{", level.PriceApproval, verify.OutcomeUnauthorized},
		{"released level", onePersonPrefix, level.V4, verify.OutcomeUnauthorized},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorldAt(t, c.level)
			text := []byte(c.start + `"currency":"EUR","id":"prices"}`)
			body := kind.BookBody{SHA256: sha256.Sum256(text), ID: "prices", Currency: "EUR", Effective: ledgertest.Start.UnixNano()}
			w.ok(w.ada, kind.BookPropose, body)
			w.refused(verify.OutcomeUnauthorized, w.Authority, kind.BookActivate, body) // the ledger has not seen the text
			w.ok(w.ada, kind.BookStore, kind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: text})
			w.refused(verify.OutcomeSelfApproval, w.ada, kind.BookActivate, body)
			w.ok(w.Authority, kind.BookPropose, body)
			w.Want(c.want, w.Submit(w.Event(w.Authority, kind.BookActivate, body))...)
		})
	}
}
