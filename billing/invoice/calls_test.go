package invoice

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// settle records a model call that cost 5 billionths of a euro.
func (s *shop) settle(tokens uint64, model string) {
	s.t.Helper()
	b := kind.CallSettleBody{Call: 1, Quantities: map[string]uint64{"tok": tokens}, Dims: map[string]string{"model": model}, Cost: 5}
	body, err := b.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	payload, err := s.l.Event(s.tenant, s.agents[0], kind.CallSettle, body)
	if err != nil {
		s.t.Fatal(err)
	}
	env, err := nhi.SignEvent(s.agents[0].Key, payload)
	if err == nil {
		err = s.l.Append(s.tenant, s.agents[0], env, kind.CallQuantities(b.Quantities, "EUR", b.Cost), nil)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// An invoice from an exported log bills a call's tokens by their model, and ignores its money.
func TestMoneyMeterOnInvoices(t *testing.T) {
	s := newShop(t)
	from := s.l.Time
	s.settle(50, "s")
	s.use(0, "cost_eur", 7, "", nil)
	s.use(0, "cost_eur", 100, "", func(l *verify.Leaf) {
		l.Lease, l.Assurance, l.Token = &verify.LeaseRef{ID: 1}, verify.AssuranceGateway, nhi.Digest{1}
	})
	to := s.l.Time + 1
	s.seal()
	s.seal()
	file := s.file(from, to)

	inv, err := s.bill(file, parseBook(t, bookText))
	if err != nil {
		t.Fatal(err)
	}
	want := []Unknown{{Meter: "cost_eur", Of: map[string]string{}, Units: "7", Events: 1}}
	if diff := cmp.Diff(want, inv.Unpriced); diff != "" || inv.Net != "0.50" {
		t.Errorf("got a net amount of %s, want 0.50; unpriced (-want +got):\n%s", inv.Net, diff)
	}

	own := bookText[:len(bookText)-2] + `,{"id":"own","meter":"cost_eur","tiers":[{"price":"1"}]}]}`
	if inv, err = s.bill(file, parseBook(t, own)); err != nil || inv.Net != "107.50" || len(inv.Unpriced) > 0 {
		t.Errorf("got %+v, %v, want 107.50 for the tokens and the reported quantities", inv, err)
	}
}
