package cost

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// priceBy gives the house a book of some charges.
func (h *house) priceBy(charges ...string) {
	h.T.Helper()
	var err error
	h.book, err = price.ParseBook([]byte(`{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[` + strings.Join(charges, ",") + `]}`))
	if err != nil {
		h.T.Fatal(err)
	}
}

// state returns a snapshot that holds until the test ends.
func (h *house) state() (*ledger.Snapshot, ledger.Tenant) {
	h.T.Helper()
	s := h.Read()
	h.T.Cleanup(func() { s.Close() })
	t, err := s.Tenant(h.Tenant)
	if err != nil {
		h.T.Fatal(err)
	}
	return s, t
}

// Every meter costs what its definition comes to: as the catalogue measures it, and again from a file alone.
func TestMetersArePricedByTheirDefinitions(t *testing.T) {
	h := newHouse(t)
	small := []kind.Filter{{Dimension: "model", Values: []string{"s"}}}
	meters := []struct {
		kind.MeterBody
		want string
	}{
		{kind.MeterBody{Name: "disk", Aggregation: kind.Max, Scale: 1}, "9"},
		{kind.MeterBody{Name: "latest", Aggregation: kind.Latest, Property: "disk"}, "20"},
		{kind.MeterBody{Name: "mean", Aggregation: kind.Average, Property: "disk"}, "42.5"},
		{kind.MeterBody{Name: "level", Aggregation: kind.WeightedSum, Property: "disk"}, "117.5"}, // an hour each at 50, 140, 130 and 150
		{kind.MeterBody{Name: "models", Aggregation: kind.UniqueCount, Property: "model"}, "2"},
		{kind.MeterBody{Name: "small", Aggregation: kind.Sum, Property: "disk", Filters: small, Scale: 2}, "1.4"},
		{kind.MeterBody{Name: "reports", Aggregation: kind.Count, Property: "disk"}, "4"},
		{kind.MeterBody{Name: "asks", Aggregation: kind.Count, Kind: "approval.request"}, "1"},
		{kind.MeterBody{Name: "prompt", Aggregation: kind.Max, Kind: "com.example.prompt", Property: "tokens", Filters: small}, "7"},
	}
	var charges []string
	for _, m := range meters {
		m.Version, m.Unit = 1, "u"
		h.ok(m.MeterBody, kind.MeterDefine)
		charges = append(charges, fmt.Sprintf(`{"id":%[1]q,"meter":%[1]q,"unit":"u","tiers":[{"price":"1"}]}`, m.Name))
	}
	h.priceBy(charges...)
	h.begin = h.seal()
	for _, u := range []struct {
		at        nhi.ID
		n         uint64
		model, op string
	}{{h.red, 50, "s", "add"}, {h.blue, 90, "s", "add"}, {h.org, 10, "m", "remove"}, {h.red, 20, "l", "add"}} {
		h.Accepted(h.Submit(h.Under(h.top, h.boss, kind.Usage, u.at, kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: "disk", N: u.n}}, Dims: []kind.Dim{{Name: "model", Value: u.model}, {Name: "operation_type", Value: u.op}},
		}))...)
		h.Advance(time.Hour)
	}
	h.use(h.top, h.boss, h.red, "prompt", 7, "")
	h.Accepted(h.Submit(h.Under(h.top, h.boss, "approval.request", h.red, []byte{0xa0}))...)
	q := Question{From: h.begin, To: h.seal(), Book: h.book}
	h.ok(kind.MeterBody{Name: "disk", Version: 2, Unit: "u", Aggregation: kind.Sum}, kind.MeterDefine) // too late for this period

	got := make(map[string]price.Decimal)
	for _, c := range h.ask(q).Charges {
		got[c.Charge] = c.Amount
	}
	if len(got) != len(meters) {
		t.Errorf("got %v, want each meter, and nothing without a price", got)
	}
	s, tenant := h.state()
	for _, m := range meters {
		a, err := catalog.Measure(t.Context(), meter.New(), s, tenant, catalog.Question{Meter: m.Name, From: q.From, To: q.To}, h.Now)
		if err != nil {
			t.Fatal(err)
		}
		measured, _ := a.Rows[0].Value().Decimal(m.Scale)
		if cost := got[m.Name]; cost.Round(1, price.HalfUp).String() != m.want || cost.Fixed(12) != price.MustParse(measured).Fixed(12) {
			t.Errorf("%s: costs %s and measures %s, want %s", m.Name, cost, measured, m.want)
		}
	}
	f, err := Figure(t.Context(), s, tenant, q, "", h.Now)
	if err != nil {
		t.Fatal(err)
	}
	for _, holds := range []bool{true, false} {
		head, err := invoice.EncodeProof(f, h.book)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := new(invoice.Proof).Verify(bytes.NewReader(append(head, h.log(q.To)...)), h.Trust(), verify.Options{}); (err == nil) != holds {
			t.Errorf("with %s as a %s: got %v, want that it holds: %t", f.Meters[1].Name, f.Meters[1].Aggregation, err, holds)
		}
		f.Meters[1].Aggregation = "sum"
	}
}

// A peak is that of each group that is priced alone; what a filter holds back is free only under the meter's own name.
func TestGroupsAndFilters(t *testing.T) {
	h := newHouse(t)
	small := []kind.Filter{{Dimension: "model", Values: []string{"s"}}}
	h.ok(kind.MeterBody{Name: "peak", Version: 1, Unit: "u", Aggregation: kind.Max}, kind.MeterDefine)
	h.ok(kind.MeterBody{Name: "own", Version: 1, Unit: "u", Aggregation: kind.Sum, Filters: small}, kind.MeterDefine)
	h.ok(kind.MeterBody{Name: "part", Version: 1, Unit: "u", Aggregation: kind.Sum, Property: "other", Filters: small}, kind.MeterDefine)
	h.priceBy(`{"id":"peak","meter":"peak","group_by":["model"],"tiers":[{"price":"1"}]}`, `{"id":"own","meter":"own","tiers":[{"price":"1"}]}`, `{"id":"part","meter":"part","tiers":[{"price":"1"}]}`)
	for _, name := range []string{"peak", "own", "other", "part"} {
		h.use(h.top, h.boss, h.red, name, 30, "s")
		h.use(h.top, h.boss, h.blue, name, 10, "s")
		h.use(h.top, h.boss, h.red, name, 5, "l")
	}
	var got []string
	for _, c := range h.ask(Question{To: h.seal()}).Charges {
		got = append(got, fmt.Sprintf("%s/%s %s", c.Meter, c.Charge, c.Units))
	}
	if d := cmp.Diff([]string{"other/ 5", "own/own 40", "part/ 45", "part/part 40", "peak/peak 35"}, got); d != "" {
		t.Errorf("meter/charge and units (-want +got):\n%s", d)
	}
	if got := h.ask(Question{Account: h.blue}).Amount.String(); got != "27.5" {
		t.Errorf("got %s for the blue team, want 27.5: 10, 10, and a quarter of the peak of 30", got)
	}
	h.priceBy(`{"id":"peak","meter":"peak","where":{"model":["l","s"]},"tiers":[{"price":"1"}]}`)
	if got := h.ask(Question{}).Amount.String(); got != "30" {
		t.Errorf("got %s, want 30: one peak of both models, which one charge covers", got)
	}
}

// A price per unit means the same before and after a change of scale. Any other is refused.
func TestScaleChanges(t *testing.T) {
	h := newHouse(t)
	for i, u := range []struct {
		scale uint8
		n     uint64
	}{{1, 15}, {3, 250}, {0, 2}} {
		h.ok(kind.MeterBody{Name: "gpu", Version: uint32(i + 1), Unit: "h", Scale: u.scale, Aggregation: kind.Sum}, kind.MeterDefine)
		h.use(h.top, h.boss, h.red, "gpu", u.n, "")
	}
	h.priceBy(`{"id":"gpu","meter":"gpu","unit":"h","tiers":[{"price":"2"}]}`)
	if got := h.ask(Question{To: h.seal()}).Amount.String(); got != "7.5" {
		t.Errorf("got %s, want 7.5: 1.5, 0.25 and 2 hours at 2", got)
	}
	s, tenant := h.state()
	for _, unit := range []string{"", "s"} {
		h.book.Charges[0].Unit = unit
		_, err := Query(t.Context(), s, tenant, Question{Book: h.book}, h.Now)
		if _, ok := errors.AsType[*invoice.MeterError](err); !ok {
			t.Errorf("per %q: got %v, want a MeterError", unit, err)
		}
	}
}
