package billing

import (
	"crypto/sha256"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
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

func TestTenantAdminContinuesOnePersonPricing(t *testing.T) {
	w := newWorldAt(t, level.PriceApproval)
	w.ok(w.Authority, ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	admin := w.person("chief", roles.TenantAdmin)
	propose := func(by *ledgertest.Identity, text string) kind.BookBody {
		body := kind.BookBody{SHA256: sha256.Sum256([]byte(text)), ID: "prices", Currency: "EUR", Effective: ledgertest.Start.UnixNano()}
		w.ok(by, kind.BookPropose, body)
		w.ok(by, kind.BookStore, kind.BookTextBody{SHA256: body.SHA256, Parts: 1, Text: []byte(text)})
		return body
	}
	first := propose(admin, onePersonPrefix+"1")
	w.refused(verify.OutcomeSelfApproval, admin, kind.BookActivate, first)
	w.ok(w.Authority, kind.BookActivate, first)
	w.ok(admin, kind.BookActivate, propose(admin, onePersonPrefix+"2"))
	w.refused(verify.OutcomeSelfApproval, w.ada, kind.BookActivate, propose(w.ada, onePersonPrefix+"3"))

	twoPeople := propose(admin, "{")
	w.refused(verify.OutcomeSelfApproval, admin, kind.BookActivate, twoPeople)
	w.ok(w.ada, kind.BookActivate, twoPeople)
	w.refused(verify.OutcomeSelfApproval, admin, kind.BookActivate, propose(admin, onePersonPrefix+"4"))
}
