package kind

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// bodies are one of each that says what is metered and whose bill it is, with every field.
func bodies() (MeterBody, CustomerBody, PlanBody, SubscriptionBody, ExternalUsageBody) {
	return MeterBody{
			Name: "gpu", Version: 1, Unit: "s", Scale: 3, Aggregation: Sum, Kind: "usage", Property: "gpu_ms",
			Filters: []Filter{{Dimension: "region", Values: []string{"eu", "us"}}}, GroupBy: []string{"model"}, Description: "time of one GPU",
		},
		CustomerBody{ID: nhi.ID{1}, Account: nhi.ID{2}, Currency: "EUR", Zone: "Europe/Berlin", Externals: []nhi.Digest{{1}, {2}}},
		PlanBody{
			Name: "pro", Version: 1, Currency: "EUR", Months: 1, Book: nhi.Digest{1}, Fees: []Fee{{Name: "base", Amount: 4900, Once: true, Arrears: true}},
			Included: []Included{{Meter: "gpu", Amount: 5}},
		},
		SubscriptionBody{ID: nhi.ID{1}, Customer: nhi.ID{2}, Plan: "pro", Account: nhi.ID{3}, External: nhi.Digest{1}, Anchor: 31, Start: 1, TrialEnd: 2, Change: ChangeNext},
		ExternalUsageBody{External: nhi.Digest{1}, Quantities: map[string]uint64{"gpu": 1, "images": 2}, Dims: map[string]string{"model": "m"}}
}

// Each change makes a body that names a field, and nothing else is wrong with it.
func TestBillingBodiesAreBounded(t *testing.T) {
	m, c, p, s, u := bodies()
	for _, ok := range []error{m.Check(), c.Check(), p.Check(), s.Check(), u.Check()} {
		if ok != nil {
			t.Fatal(ok)
		}
	}
	long := strings.Repeat("a", 300)
	refused := func(field string, change func()) {
		t.Helper()
		m, c, p, s, u = bodies()
		change()
		err := errors.Join(m.Check(), c.Check(), p.Check(), s.Check(), u.Check())
		if bad, is := errors.AsType[*InvalidError](err); !is || bad.Field != field {
			t.Errorf("got %v, want %s refused", err, field)
		}
	}
	refused("meter", func() { m.Name = "No" })
	refused("version", func() { m.Version = 0 })
	refused("unit", func() { m.Unit = "a b" })
	refused("scale", func() { m.Scale = MaxScale + 1 })
	refused("scale", func() { m.Aggregation = Count })
	refused("aggregation", func() { m.Aggregation = 99 })
	refused("kind", func() { m.Kind = long })
	refused("property", func() { m.Property = "Not a meter" })
	refused("property", func() { m.Aggregation, m.Scale, m.Property = UniqueCount, 0, "" })
	refused("filters", func() { m.Filters = append(m.Filters, m.Filters[0]) })
	refused("filters", func() { m.Filters[0].Values = []string{"b", "a"} })
	refused("filters", func() { m.Filters[0].Values = nil })
	refused("group by", func() { m.GroupBy = []string{"b", "a"} })
	refused("group by", func() { m.GroupBy = slices.Repeat([]string{"a"}, 9) })
	refused("description", func() { m.Description = "a\nb" })
	refused("id", func() { c.ID = nhi.ID{} })
	refused("account", func() { c.Account = nhi.ID{} })
	refused("currency", func() { c.Currency = "eur" })
	refused("zone", func() { c.Zone = "/etc/passwd" })
	refused("external ids", func() { c.Externals = []nhi.Digest{{2}, {1}} })
	refused("external ids", func() { c.Externals = []nhi.Digest{{}} })
	refused("external ids", func() { c.Externals = make([]nhi.Digest, MaxExternals+1) })
	refused("name", func() { p.Name = "" })
	refused("months", func() { p.Months = 0 })
	refused("fees", func() { p.Fees[0].Amount = MaxAmount + 1 })
	refused("included units", func() { p.Included = append(p.Included, p.Included[0]) })
	refused("plan", func() { s.Plan = "" })
	refused("anchor", func() { s.Anchor = 32 })
	refused("start", func() { s.TrialEnd = -1 })
	refused("change", func() { s.Change = 0 })
	refused("external id", func() { u.External = nhi.Digest{} })
	refused("quantities", func() { u.Quantities = nil })
	refused("quantities", func() { u.Quantities["gpu"] = MaxAmount + 1 })
	refused("dims", func() { u.Dims[long] = "x" })
}

// The same text names different things to different tenants, and as another sort.
func TestExternal(t *testing.T) {
	a, b := nhi.ID{1}, nhi.ID{2}
	all := []nhi.Digest{
		External(a, ExternalCustomer, "x"), External(a, ExternalSubscription, "x"), External(b, ExternalCustomer, "x"), External(a, ExternalCustomer, "y"),
	}
	for i := range all {
		if slices.Contains(all[:i], all[i]) {
			t.Errorf("digest %d stands for two things", i)
		}
	}
	if External(a, ExternalCustomer, "x") != all[0] {
		t.Error("the same id has two digests")
	}
}

// FuzzBillingBodies: no decoder panics, and what one accepts it encodes to the same bytes.
func FuzzBillingBodies(f *testing.F) {
	m, c, p, s, u := bodies()
	for _, b := range []any{
		m, c, p, s, u, RetireBody{Name: "gpu", Version: 1}, AssignBody{External: nhi.Digest{1}, Subscription: nhi.ID{1}},
		StandingBody{Subscription: nhi.ID{1}, Change: ChangeNow}, Charged{Account: nhi.ID{1}}, Assigned{Events: 1},
	} {
		f.Add(canon.MustMarshal(b))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		again(t, b, DecodeMeterBody)
		again(t, b, DecodeRetireBody)
		again(t, b, DecodeCustomerBody)
		again(t, b, DecodeAssignBody)
		again(t, b, DecodePlanBody)
		again(t, b, DecodeSubscriptionBody)
		again(t, b, DecodeStandingBody)
		again(t, b, DecodeExternalUsageBody)
		again(t, b, DecodeCharged)
		again(t, b, DecodeAssigned)
	})
}

// money are one of each body about price books and invoices, with every field.
func money() (BookBody, InvoiceBody, MoveBody, CreditNoteBody) {
	return BookBody{SHA256: nhi.Digest{1}, ID: "prices 2026", Currency: "EUR", Effective: 1},
		InvoiceBody{
			SHA256: nhi.Digest{1}, Customer: nhi.ID{1}, From: 1, To: 2, First: 3, End: 4, Book: nhi.Digest{2}, Currency: "EUR", Total: 5, Series: "A-1",
		},
		MoveBody{Number: "A-1-000001", Reason: "why"}, CreditNoteBody{Invoice: "A-1-000001", Amount: 1, Reason: "why", Series: "CN"}
}

func TestMoneyBodiesAreBounded(t *testing.T) {
	b, i, m, c := money()
	refused := func(field string, change func()) {
		t.Helper()
		b, i, m, c = money()
		if err := errors.Join(b.Check(), i.Check(), m.Check(), c.Check()); err != nil {
			t.Fatal(err)
		}
		change()
		err := errors.Join(b.Check(), i.Check(), m.Check(), c.Check())
		if bad, is := errors.AsType[*InvalidError](err); !is || bad.Field != field {
			t.Errorf("got %v, want %s refused", err, field)
		}
	}
	refused("sha256", func() { b.SHA256 = nhi.Digest{} })
	refused("id", func() { b.ID = "a\x00b" })
	refused("id", func() { b.ID = "" })
	refused("currency", func() { b.Currency = "€" })
	refused("effective", func() { b.Effective = -1 })
	refused("sha256", func() { i.SHA256 = nhi.Digest{} })
	refused("customer", func() { i.Customer = nhi.ID{} })
	refused("period", func() { i.To = i.From })
	refused("leaves", func() { i.End = i.First - 1 })
	refused("book", func() { i.Book = nhi.Digest{} })
	refused("total", func() { i.Total = MaxAmount + 1 })
	refused("funds", func() { i.Funds = make([]Drawdown, 2) })
	refused("funds", func() { i.Funds = []Drawdown{{Added: MaxBalance + 1}} })
	refused("series", func() { i.Series = "inv" })
	refused("series", func() { i.Series = strings.Repeat("A", MaxSeries+1) })
	refused("number", func() { m.Number = "" })
	refused("number", func() { m.Number = "A\x00" })
	refused("reason", func() { m.Reason = strings.Repeat("a", MaxInvoiceReason+1) })
	refused("amount", func() { c.Amount = 0 })
	refused("reason", func() { c.Reason = "" })
}

// FuzzMoneyBodies: no decoder panics, and what one accepts it encodes to the same bytes.
func FuzzMoneyBodies(f *testing.F) {
	b, i, m, c := money()
	for _, x := range []any{b, i, m, c, contract(), Numbered{Number: "INV-000001"},
		CollectBody{Number: "INV-000001", Method: "pm_1"}, StripeRefreshBody{ID: "evt_1", Intent: "pi_1"},
		StripePaymentBody{Number: "INV-000001", Version: 7, State: PaymentState{Status: PaymentRefunded, Intent: "pi_1", Amount: 50, Refunded: 50}},
	} {
		f.Add(canon.MustMarshal(x))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		again(t, b, DecodeBookBody)
		again(t, b, DecodeInvoiceBody)
		again(t, b, DecodeMoveBody)
		again(t, b, DecodeCollectBody)
		again(t, b, DecodeStripePaymentBody)
		again(t, b, DecodeStripeRefreshBody)
		again(t, b, DecodeCreditNoteBody)
		again(t, b, DecodeFundBody)
		again(t, b, DecodeTopUpBody)
		again(t, b, DecodeFundCloseBody)
		again(t, b, DecodeNumbered)
	})
}
