package cost

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// optionMeters all read the quantity "n".
var optionMeters = []kind.MeterBody{
	{Name: "net", Aggregation: kind.Sum, Negative: true},
	{Name: "stock", Aggregation: kind.Sum, Negative: true, Recurring: true},
	{Name: "level", Aggregation: kind.WeightedSum, Recurring: true},
	{Name: "seats", Aggregation: kind.UniqueCount, Property: "user", Recurring: true},
	{Name: "reading", Aggregation: kind.Latest, EventTime: true},
}

// fact is an event as the reference model sees it.
type fact struct {
	index                    uint64
	at, committed, sent      int64
	n                        int64
	user                     string
	remove, imported, undone bool
}

// expected computes a meter's value over [from, to) without the code under test.
func expected(name string, facts []*fact, from, to int64, billed bool) *big.Rat {
	facts = slices.SortedStableFunc(slices.Values(facts), func(a, b *fact) int { return cmp.Compare(a.at, b.at) })
	recurring := name != "net" && name != "reading"
	sum, seats, newest := new(big.Rat), make(map[string]bool), int64(0)
	for _, f := range facts {
		if f.undone || f.at >= to || !recurring && f.at < from || billed && f.imported && (!recurring || f.committed >= to) {
			continue
		}
		switch name {
		case "net", "stock":
			sum.Add(sum, big.NewRat(f.n, 10))
		case "level":
			n := f.n
			if f.remove {
				n = -max(n, -n)
			}
			sum.Add(sum, new(big.Rat).Mul(big.NewRat(n, 10), big.NewRat(to-max(f.at, from), to-from)))
		case "seats":
			if seats[f.user] = true; f.remove {
				delete(seats, f.user)
			}
			sum.SetInt64(int64(len(seats)))
		case "reading":
			if f.sent >= newest {
				newest, sum = f.sent, big.NewRat(max(f.n, 0), 10)
			}
		}
	}
	return sum
}

func (h *house) report(r *rand.Rand, imported bool, key int) *fact {
	h.T.Helper()
	f := &fact{n: r.Int64N(100) - 25, user: fmt.Sprint("u", r.IntN(5)), remove: r.IntN(5) == 0, imported: imported}
	f.sent = h.Now - r.Int64N(int64(30*time.Hour))
	dims, n := map[string]string{"user": f.user}, uint64(max(f.n, 0))
	if f.remove {
		dims["operation_type"] = "remove"
	}
	if f.n < 0 {
		d := kind.NegativeDim("n", uint64(-f.n))
		dims[d.Name] = d.Value
	}
	usage := kind.UsageBody{Quantities: []verify.Quantity{{Meter: "n", N: n}}}
	for name, value := range dims {
		usage.Dims = append(usage.Dims, kind.Dim{Name: name, Value: value})
	}
	s := h.Under(h.top, h.boss, kind.Usage, h.red, usage)
	if r.IntN(2) == 0 {
		s = h.Under(h.below, h.bot, kind.Usage, h.red, usage)
	}
	s.Event.ClientTime = f.sent
	if imported {
		b := kind.ImportBody{Key: nhi.Digest{1, byte(key)}, Time: f.sent, Quantities: map[string]uint64{"n": n}, Dims: dims}
		h.WithView(h.Tenant, func(v ledger.View) {
			if v.Active() >= level.ImportedRepeats {
				b.Compared = v.NextIndex()
			}
		})
		s = h.Event(h.Authority, kind.ImportUsage, b)
		s.Event.Account = h.red
	}
	res := h.Accepted(h.Submit(s)...)
	if f.index, f.at, f.committed = res.Index, res.Time, res.Time; imported {
		f.at = f.sent
	}
	return f
}

// bill drafts the red account's invoice: a Carry reads the log so far, and the draft only the period.
func (h *house) bill(from, to int64) *invoice.Invoice {
	h.T.Helper()
	s, tenant := h.state()
	w, err := begin(s, tenant, Question{From: from, To: to, Book: h.book}, h.Now)
	if err != nil {
		h.T.Fatal(err)
	}
	must := func(err error) {
		h.T.Helper()
		if err != nil {
			h.T.Fatal(err)
		}
	}
	walk := func(first uint64, add func(*verify.Leaf, []byte) error) {
		h.T.Helper()
		must(s.Walk(tenant.Slot, first, w.end, func(*verify.Leaf) bool { return true }, func(l *verify.Leaf, payload, _ []byte) error { return add(l, payload) }))
	}
	terms := &invoice.Terms{Usage: []invoice.Source{{Account: h.red.String()}}}
	carry, err := invoice.NewCarry(h.book, w.meters, terms, time.Unix(0, from))
	must(err)
	walk(0, carry.Add)
	terms.Opening = carry.Opening()
	stored, err := json.Marshal(terms)
	must(err)
	terms = new(invoice.Terms)
	must(json.Unmarshal(stored, terms))
	d := invoice.NewDraft(h.book)
	must(errors.Join(d.Define(w.meters), d.Bill(terms)))
	for again := true; again; again = d.Again() {
		walk(w.first, d.Add)
	}
	inv, err := d.Finish(w.period(), nil)
	must(err)
	return inv
}

// For random usage, imports and reversals, the meter query, the cost query, the cost proof and the
// invoice of each period all give the reference model's value.
func TestOptionsAgree(t *testing.T) {
	for seed := range uint64(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { optionsAgree(t, rand.New(rand.NewPCG(seed, 1))) })
	}
}

func optionsAgree(t *testing.T, r *rand.Rand) {
	h := newHouseAt(t, 3)
	var charges []string
	for _, m := range optionMeters {
		if m.Version, m.Unit = 1, "u"; m.Property == "" {
			m.Property, m.Scale = "n", 1
		}
		h.ok(m, kind.MeterDefine)
		charges = append(charges, fmt.Sprintf(`{"id":%[1]q,"meter":%[1]q,"unit":"u","tiers":[{"price":"1"}]}`, m.Name))
	}
	h.priceBy(charges...)
	var facts []*fact
	check := func(what, name, got string, from, to int64, billed bool) {
		t.Helper()
		want := expected(name, facts, from, to, billed).FloatString(9)
		if got := price.MustParse(cmp.Or(got, "0")).Fixed(9); got != want {
			t.Errorf("%s of %s in [%d, %d): got %s, want %s", what, name, from, to, got, want)
		}
	}
	measure := func(q catalog.Question) *catalog.Answer {
		t.Helper()
		s, tenant := h.state()
		a, err := catalog.Measure(t.Context(), meter.New(), s, tenant, q, h.Now)
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	value := func(q catalog.Question) (text string) {
		a := measure(q)
		for _, row := range a.Rows {
			text, _ = row.Value().Decimal(a.Definition.Scale)
		}
		return text
	}
	first := h.seal()
	to := first
	for period := range 4 {
		from := to
		for i := r.IntN(12); i > 0 && period != 2; i-- { // one period has no events
			h.Advance(time.Duration(r.Int64N(int64(2 * time.Hour))))
			facts = append(facts, h.report(r, r.IntN(3) == 0, len(facts)))
			if f := facts[r.IntN(len(facts))]; r.IntN(6) == 0 && !f.imported && !f.undone {
				s := h.Event(h.Authority, kind.Reverse, kind.ReverseBody{Index: f.index, Reason: "wrong"})
				s.Event.Account, f.undone = h.red, true
				h.Accepted(h.Submit(s)...)
			}
		}
		h.Advance(time.Hour)
		h.use(h.top, h.boss, h.blue, "other", 1, "") // a log needs an event to be sealed
		h.begin, to = from, h.seal()
		costs, items := make(map[string]string), make(map[string]string)
		for _, c := range h.ask(Question{To: to}).Charges {
			if costs[c.Charge] = c.Units.String(); c.Charge != "" && c.Amount.Fixed(9) != price.Max(c.Units, price.Decimal{}).Fixed(9) {
				t.Errorf("%s: %s units cost %s", c.Charge, c.Units, c.Amount)
			}
		}
		for _, i := range h.bill(from, to).Items {
			items[i.Charge] = i.Units
		}
		for _, m := range optionMeters {
			q := catalog.Question{Meter: m.Name, From: from, To: to, Accounts: []nhi.ID{h.org}}
			check("query", m.Name, value(q), from, to, false)
			q.ExcludeImported = true
			check("query without imports", m.Name, value(q), from, to, true)
			check("cost", m.Name, costs[m.Name], from, to, true)
			check("invoice", m.Name, items[m.Name], from, to, true)
		}
		s, tenant := h.state()
		f, err := Figure(t.Context(), s, tenant, Question{From: from, To: to, Book: h.book}, "", h.Now)
		if err != nil {
			t.Fatal(err)
		}
		head, err := invoice.EncodeProof(f, h.book)
		if err != nil {
			t.Fatal(err)
		}
		for p, again := new(invoice.Proof), true; again; again = p.Again() {
			if _, err := p.Verify(bytes.NewReader(append(head, h.log(to)...)), h.Trust(), verify.Options{}); err != nil {
				t.Fatal(err)
			}
		}
	}
	// Hourly rows begin before the log does. An hour without a row has the value 0.
	from := time.Unix(0, first).Add(-10 * time.Hour).Truncate(time.Hour).UnixNano()
	for _, m := range optionMeters {
		a := measure(catalog.Question{Meter: m.Name, From: from, To: to, Window: kind.Hour})
		rows := make(map[int64]string)
		for _, row := range a.Rows {
			rows[row.From], _ = row.Value().Decimal(a.Definition.Scale)
		}
		for hour := from; hour < to; hour += int64(time.Hour) {
			check("hourly row", m.Name, rows[hour], hour, min(to, hour+int64(time.Hour)), false)
		}
	}
}
