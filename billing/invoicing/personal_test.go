package invoicing

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Names stand beside each version of a customer, though the authority signs these for the root account.
func TestErasureFindsEveryVersionOfACustomer(t *testing.T) {
	w, acme := newOffice(t), kind.CustomerBody{ID: ledgertest.ID("acme"), Account: ledgertest.ID("org"), Currency: "EUR"}
	w.do(kind.Account, kind.AccountBody{ID: acme.Account, Type: "org"})
	kek, err := keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek"))
	if err != nil {
		t.Fatal(err)
	}
	name := nhi.Addendum{Data: []byte("Alice")}
	sealed, err := keyring.SealAddendum(kek, ledgertest.Random("seal"), w.LedgerID, w.Tenant, name)
	if err != nil {
		t.Fatal(err)
	}
	for _, subject := range []nhi.ID{acme.ID, acme.Account} {
		for _, b := range []kind.CustomerBody{acme, {ID: ledgertest.ID("other"), Account: w.Tenant, Currency: "EUR"}, acme} {
			s := w.Event(w.Authority, kind.CustomerSet, b)
			s.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(name)}
			w.Accepted(w.SubmitCommand(&ledger.Command{
				Tenant: w.Tenant, Envelopes: [][]byte{w.Sign(s)}, Verdicts: w.Verdicts(w.Tenant, 1), Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
			})...)
		}
		act := w.do(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: subject})
		if r := w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: act.Index}).(ledger.EraseResult); !r.Done || r.Leaves != 2 {
			t.Errorf("got %+v, want the customer's two leaves erased", r)
		}
	}
}
