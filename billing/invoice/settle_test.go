package invoice

import (
	"cmp"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func january(day int) time.Time { return time.Date(2026, 1, day, 0, 0, 0, 0, time.UTC) }

// used is usage on a day of January.
type used struct {
	day   int
	meter string
	n     uint64
}

const settleBook = `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
	{"id":"a","meter":"a","tiers":[{"price":"1"}]}, {"id":"b","meter":"b","tiers":[{"price":"1"}]},
	{"id":"x","meter":"x","tiers":[{"price":"0.005"}]}, {"id":"y","meter":"y","tiers":[{"price":"0.005"}]},
	{"id":"bulk","meter":"bulk","mode":"volume","tiers":[{"up_to":"15","price":"10"},{"price":"5"}]},
	{"id":"least","meter":"least","tiers":[{"price":"1"}],"minimum":"20"},
	{"id":"ahead","meter":"ahead","advance":true,"tiers":[{"flat":"100"}]}, {"id":"behind","meter":"behind","tiers":[{"flat":"1000"}]},
	{"id":"peak","meter":"peak","unit":"GB","tiers":[{"price":"1"}]}]}`

// termsFrom reads the fields of terms.
func termsFrom(t *testing.T, fields string) *Terms {
	t.Helper()
	terms := &Terms{Usage: []Source{{Account: nhi.ID{1}.String()}}}
	d := json.NewDecoder(strings.NewReader("{" + fields + "}"))
	d.DisallowUnknownFields()
	if err := d.Decode(terms); err != nil {
		t.Fatal(err)
	}
	for i := range terms.Funds {
		f := &terms.Funds[i]
		f.ID, f.Type = f.Name, cmp.Or(f.Type, "wallet")
	}
	return terms
}

// billJanuary makes an invoice of leaves that nobody has signed, from index 1 on. The first takes back one of December.
func billJanuary(t *testing.T, terms *Terms, list ...used) (*Invoice, error) {
	t.Helper()
	d := NewDraft(parseBook(t, settleBook))
	err := cmp.Or(d.Define([]aggregate.Meter{{Name: "peak", Unit: "GB", Scale: 1, Aggregation: "max"}}), d.Bill(terms),
		d.Add(&verify.Leaf{Index: 1, Time: january(1).UnixNano(), Reverses: new(uint64)}, nil))
	for i, u := range list {
		err = cmp.Or(err, d.Add(&verify.Leaf{
			Index: uint64(2 + i), Time: january(u.day).UnixNano(), Kind: kind.Usage, Account: nhi.ID{1}, Quantities: []verify.Quantity{{Meter: u.meter, N: u.n}},
		}, nil))
	}
	if err != nil {
		return nil, err
	}
	return d.Finish(Period{From: january(1), To: january(32)}, nil)
}

// outcome puts lines, closing balances and the net amount into words.
func outcome(inv *Invoice) string {
	var words []string
	for _, l := range inv.Lines {
		words = append(words, l.Title()+" "+l.Amount)
	}
	for _, b := range inv.Balances {
		words = append(words, b.Name+"="+b.Closing.String())
	}
	return strings.Join(append(words, inv.Net), ", ")
}

func TestSettle(t *testing.T) {
	const (
		mid, end, later = `"2026-01-15T00:00:00Z"`, `"2026-02-01T00:00:00Z"`, `"2026-06-01T00:00:00Z"`
		tiers           = `"overage":[{"up_to":50,"price":1.5},{"price":2}]`
		fee             = `"fees":[{"name":"base","price":"40","days":1,"of":1}],`
		billed          = `"billed":{"from":"2026-01-01T00:00:00Z","to":` + mid
	)
	both := []used{{5, "a", 30}, {15, "a", 70}}
	for _, c := range []struct {
		name, terms string
		used        []used
		want        string
	}{
		{"by priority", `"funds":[{"name":"p","priority":2,"balance":90},{"name":"q","priority":1,"balance":20}]`, both, "p: credit used -80.00, q: credit used -20.00, p=10, q=0, 0.00"},
		{"then what ends first", `"funds":[{"name":"p","balance":200},{"name":"q","balance":200,"end":` + later + `}]`, both, "q: credit used -100.00, p=200, q=100, 0.00"},
		{"credit before a postpaid contract", `"funds":[{"name":"c","type":"postpaid","balance":500},{"name":"w","priority":255,"balance":60}]`, both, "w: credit used -60.00, c=460, w=0, 40.00"},
		{"its meters alone", fee + `"funds":[{"name":"w","meters":["b"],"balance":90}]`, []used{{5, "a", 30}, {5, "b", 7}}, "w: credit used -7.00, w=83, 70.00"},
		{"fees too", fee + `"funds":[{"name":"w","fees":true,"balance":200}]`, both, "w: credit used -140.00, w=60, 0.00"},
		{"until it expires", `"funds":[{"name":"w","balance":90,"top_up_below":5,"top_up_to":9,"end":` + mid + `}]`, both, "w: credit used -30.00, w=0, 70.00"},
		{"from its start", `"funds":[{"name":"w","balance":90,"start":` + mid + `}]`, both, "w: credit used -70.00, w=20, 30.00"},
		{"bought and topped up", `"funds":[{"name":"w","balance":110,"unbilled":99,"top_up_below":20,"top_up_to":50}]`, both, "w: credit bought 139.00, w: credit used -100.00, w=50, 139.00"},
		{"half rolls over", `"funds":[{"name":"w","amount":50,"price":45,"balance":50,"rollover_percent":50,"renewals":[` + mid + `]}]`, both, "w: credit bought 45.00, w: credit used -90.00, w=0, 55.00"},
		{"up to a bound", `"funds":[{"name":"w","amount":50,"balance":150,"rollover_percent":100,"rollover_max":8,"renewals":[` + end + `]}]`, both, "w: credit used -100.00, w=58, 0.00"},
		{"overage by tiers", `"funds":[{"name":"c","type":"prepaid","balance":40,` + tiers + `}]`, both, "c: credit used -40.00, c: overage 35.00, c=0, 95.00"},
		{"that go on", `"funds":[{"name":"c","type":"postpaid","balance":0,"over":40,` + tiers + `}]`, both, "c: overage 95.00, c=0, 195.00"},
		{"and begin anew", `"funds":[{"name":"c","type":"postpaid","amount":60,"balance":0,"over":50,"renewals":[` + mid + `],` + tiers + `}]`, both, "c: overage 35.00, c=0, 135.00"},
		{"a true-up", `"funds":[{"name":"c","type":"postpaid","balance":250,"end":` + end + `}]`, both, "c: true-up 150.00, c=0, 250.00"},
		{"not before the end", `"funds":[{"name":"c","type":"postpaid","balance":250,"end":` + later + `}]`, both, "c=150, 100.00"},
		{"two half cents are one", `"funds":[{"name":"w","balance":1}]`, []used{{5, "x", 1}, {5, "y", 1}}, "w: credit used -0.01, w=0.99, 0.00"},
		{"discounts come first", `"discounts":[{"name":"d","percent":10},{"name":"e","amount":40}],"funds":[{"name":"w","balance":90,"end":` + mid + `}]`, both,
			"d: discount -10.00, e: discount -40.00, w: credit used -15.00, w=0, 35.00"},
		{"and pay nothing out", `"discounts":[{"name":"d","amount":400}]`, both, "d: discount -100.00, 0.00"},
		{"a price that falls returns credit", billed + `},"funds":[{"name":"w","balance":0,"spent":60}]`, []used{{5, "bulk", 15}, {20, "bulk", 1}}, "w: credit used 60.00, w=60, -10.00"},
		{"only what is billed now draws", billed + `},"funds":[{"name":"w","balance":90,"start":` + mid + `}]`, both, "w: credit used -70.00, w=20, 0.00"},
		{"an interim invoice", `"subscribed":true,"interim":true`, []used{{5, "least", 3}, {5, "bulk", 15}}, "103.00"},
		{"and the last", `"subscribed":true,` + billed + `,"subscribed":true,"interim":true}`, []used{{5, "least", 3}, {5, "bulk", 15}, {20, "bulk", 1}}, "1097.00"},
		{"what a peak has risen by", billed + `}`, []used{{5, "peak", 30}, {20, "peak", 45}}, "1.50"},
		{"a peak less what is included", `"included":[{"meter":"peak","units":"10"}]`, []used{{5, "peak", 30}, {20, "peak", 45}}, "3.50"},
	} {
		inv, err := billJanuary(t, termsFrom(t, c.terms), c.used...)
		if err != nil {
			t.Errorf("%s: %v", c.name, err)
		} else if got := outcome(inv); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
	for _, terms := range []string{
		`"funds":[{"balance":-1}]`, `"funds":[{"type":"loan"}]`, `"funds":[{"renewals":[` + end + `,` + mid + `]}]`,
		`"funds":[{"type":"prepaid","overage":[{"price":1,"per":0}]}]`, `"discounts":[{"percent":-1}]`,
		`"fees":[{"price":"9999999999999999999999999999999.999","days":1,"of":1,"adjusts":{"reversed":[0]}}]`,
	} {
		if _, err := billJanuary(t, termsFrom(t, terms), both...); err == nil {
			t.Errorf("got an invoice of %s", terms)
		}
	}
}

// Usage that is reversed after its invoice is refunded as it was paid: overage in money, and credit as credit.
func TestReversedUsageReturnsCredit(t *testing.T) {
	compute := func(terms *Terms) (*Invoice, error) { return billJanuary(t, terms, used{5, "a", 30}, used{6, "a", 70}) }
	earlier, err := compute(termsFrom(t, `"funds":[{"name":"c","type":"prepaid","balance":90,"overage":[{"price":2}]}]`))
	if err != nil {
		t.Fatal(err)
	}
	fee, err := Adjust(earlier, nil, []uint64{3}, compute)
	if err != nil {
		t.Fatal(err)
	}
	next := termsFrom(t, `"fees":[{"price":"50","days":1,"of":1}],"funds":[{"name":"c","type":"prepaid","balance":0,"spent":90,"over":10}]`)
	fee.Adjusts.Reversed, next.Fees = []uint64{0}, append(next.Fees, fee)
	inv, err := billJanuary(t, next, used{5, "a", 5})
	if err != nil {
		t.Fatal(err)
	}
	if got, want := outcome(inv), "c: credit used -5.00, c=55, 30.00"; got != want || !inv.Balances[0].Over.IsZero() {
		t.Errorf("got %s with %s over, want %s with none", got, inv.Balances[0].Over, want)
	}
}

// Free events and the tiers that kinds fill go by time, not by who or of what kind an event is.
func TestEventsArePricedInOrder(t *testing.T) {
	s := newShop(t)
	d := NewDraft(parseBook(t, `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
		{"id":"a","meter":"a","free":{"events":1},"tiers":[{"price":"1"}]},
		{"id":"b","meter":"b","tiers":[{"up_to":"10","by_kind":{"x":"1","y":"2"}},{"by_kind":{"x":"100","y":"200"}}]}]}`))
	for i, e := range []struct {
		kind string
		n    uint64
	}{{"y", 10}, {"x", 1}} {
		b := kind.UsageBody{Quantities: []verify.Quantity{{Meter: "a", N: e.n}, {Meter: "b", N: e.n}}, Dims: []kind.Dim{{Name: DimKind, Value: e.kind}}}
		body, err := b.Encode()
		payload, bad := s.l.Event(s.tenant, s.agents[0], kind.Usage, body)
		if err := cmp.Or(err, bad, d.Add(&verify.Leaf{Index: uint64(i), Kind: kind.Usage, Account: nhi.ID{byte(9 - i)}, Quantities: b.Quantities}, payload)); err != nil {
			t.Fatal(err)
		}
	}
	if inv, err := d.Finish(Period{}, nil); err != nil || inv.Net != "121.00" {
		t.Errorf("got %+v, %v, want 1, and 20 + 100", inv, err)
	}
}

// A third has more digits than a price may have.
func TestChangesOfThirds(t *testing.T) {
	third := "0." + strings.Repeat("3", 60)
	got, err := Changes(&Invoice{Net: "0", Total: "0"}, &Invoice{Items: []Item{{Amount: third}}, Net: "0.33", Total: "0.33"})
	if err != nil || got[0].Difference != third || Short(third) != "0.333333" {
		t.Errorf("got %v, %v, and %s on a page", got, err, Short(third))
	}
}
