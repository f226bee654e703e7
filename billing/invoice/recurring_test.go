package invoice

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// april returns midnight of a day of April 2026, which has 30 days. Day 0 and earlier are in March.
func april(day int) time.Time { return time.Date(2026, 4, day, 0, 0, 0, 0, time.UTC) }

// history is the log of one customer's meter "m".
type history struct {
	t        *testing.T
	book     *price.Book
	meters   []aggregate.Meter
	leaves   []*verify.Leaf
	payloads [][]byte
}

var customerAccount = nhi.ID{1}

func newHistory(t *testing.T, m aggregate.Meter, charges string) *history {
	m.Name, m.Unit = "m", "u"
	book := parseBook(t, `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[`+charges+`]}`)
	return &history{t: t, book: book, meters: []aggregate.Meter{m}}
}

const eachCostsOne = `{"id":"c","meter":"m","tiers":[{"price":"1"}]}`

func (h *history) append(day int, name string, body interface{ Encode() ([]byte, error) }) *verify.Leaf {
	h.t.Helper()
	raw, err := body.Encode()
	if err != nil {
		h.t.Fatal(err)
	}
	ev := nhi.Event{V: 1, LedgerID: nhi.Digest{1}, Tenant: nhi.ID{1}, ID: [16]byte{1}, Kind: name, Agent: nhi.ID{1}, Seq: nhi.Seq{Instance: [8]byte{1}, N: 1}, Body: raw}
	payload, err := ev.Encode()
	if err != nil {
		h.t.Fatal(err)
	}
	index := uint64(len(h.leaves) + 1)
	l := &verify.Leaf{Index: index, Time: april(day).UnixNano(), Kind: name, Account: customerAccount, Agent: nhi.ID{byte(100 - index)}}
	h.leaves, h.payloads = append(h.leaves, l), append(h.payloads, payload)
	return l
}

// report records an amount with dimensions of the form name=value.
func (h *history) report(day int, n int64, dims ...string) *verify.Leaf {
	h.t.Helper()
	b := kind.UsageBody{Quantities: []verify.Quantity{{Meter: "m", N: uint64(max(n, 0))}}}
	if n < 0 {
		b.Dims = append(b.Dims, kind.NegativeDim("m", uint64(-n)))
	}
	for _, d := range dims {
		name, value, _ := strings.Cut(d, "=")
		b.Dims = append(b.Dims, kind.Dim{Name: name, Value: value})
	}
	l := h.append(day, kind.Usage, b)
	l.Quantities = b.Quantities
	return l
}

func (h *history) importOn(day, happened int, n uint64) {
	h.t.Helper()
	h.append(day, kind.ImportUsage, kind.ImportBody{Key: nhi.Digest{1}, Time: april(happened).UnixNano(), Quantities: map[string]uint64{"m": n}})
}

func (h *history) feed(from, to time.Time, add func(*verify.Leaf, []byte) error) error {
	for i, l := range h.leaves {
		if l.Time >= from.UnixNano() && l.Time < to.UnixNano() {
			if err := add(l, h.payloads[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

// open computes April's opening state from the leaves before a day.
func (h *history) open(terms *Terms, day int) error {
	c, err := NewCarry(h.book, h.meters, terms, april(1))
	if err == nil {
		err = h.feed(april(-100), april(day), c.Add)
	}
	terms.Opening = c.Opening()
	return err
}

func (h *history) draft(terms *Terms, day int) (*Invoice, error) {
	d := NewDraft(h.book)
	if err := errors.Join(d.Define(h.meters), d.Bill(terms), h.feed(april(1), april(day), d.Add)); err != nil {
		return nil, err
	}
	return d.Finish(Period{From: april(1), To: april(day)}, nil)
}

// wantNet bills April up to a day.
func (h *history) wantNet(terms *Terms, day int, want string) *Invoice {
	h.t.Helper()
	if err := h.open(terms, day); err != nil {
		h.t.Fatal(err)
	}
	inv, err := h.draft(terms, day)
	if err != nil {
		h.t.Fatal(err)
	}
	if inv.Net != want {
		h.t.Errorf("got net %s, want %s", inv.Net, want)
	}
	return inv
}

func customerTerms(included ...Included) *Terms {
	return &Terms{Usage: []Source{{Account: customerAccount.String()}}, Included: included}
}

func TestRecurringNeedsItsOpeningState(t *testing.T) {
	h := newHistory(t, aggregate.Meter{Aggregation: "weighted_sum", Recurring: true}, eachCostsOne)
	h.report(-5, 100)
	h.importOn(3, -20, 30)
	h.report(16, -50)
	terms := customerTerms()
	wantError := func(err error, want string) {
		t.Helper()
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
	_, err := h.draft(terms, 31)
	wantError(err, "was not supplied")
	if err := h.open(terms, 1); err != nil {
		t.Fatal(err)
	}
	_, err = h.draft(terms, 31)
	wantError(err, "lacks the change that leaf 2 imports")
	wantError(h.open(new(Terms), 31), "do not list its source")

	inv := h.wantNet(terms, 31, "105.00")
	want := &Opening{At: "2026-04-01T00:00:00Z", LastImport: 2, Meters: []MeterLevels{{Meter: "m", Levels: []Level{{Account: customerAccount.String(), Units: "130"}}}}}
	if diff := cmp.Diff(want, inv.Terms.Opening); diff != "" {
		t.Errorf("opening state (-want +got):\n%s", diff)
	}
	h.book.Charges[0].GroupBy = []string{"region"}
	_, err = h.draft(terms, 31)
	wantError(err, "the book prices it by")
}

func TestOtherMetersHaveNoOpeningState(t *testing.T) {
	h := newHistory(t, aggregate.Meter{Aggregation: "sum"}, eachCostsOne)
	h.report(-5, 100)
	h.report(2, 7)
	h.importOn(3, 2, 30)
	if inv := h.wantNet(customerTerms(), 31, "7.00"); inv.Terms.Opening != nil || Recurring(h.book, h.meters) {
		t.Errorf("got opening state %+v, want none", inv.Terms.Opening)
	}
}

func TestLevelIsFreeDuringATrial(t *testing.T) {
	for _, c := range []struct {
		aggregation string
		trialEnd    int
		want        string
	}{{"weighted_sum", 16, "45.00"}, {"weighted_sum", 40, "0.00"}, {"sum", 16, "90.00"}, {"sum", 40, "0.00"}} {
		h := newHistory(t, aggregate.Meter{Aggregation: c.aggregation, Recurring: true}, eachCostsOne)
		h.report(-5, 60)
		h.report(5, 30)
		terms := customerTerms()
		terms.Usage[0].Trial, terms.Usage[0].From = april(-10).Format(time.RFC3339), april(c.trialEnd).Format(time.RFC3339)
		h.wantNet(terms, 31, c.want)
	}
}

func TestSeatsCarryOverByPrice(t *testing.T) {
	h := newHistory(t, aggregate.Meter{Aggregation: "unique_count", Property: "user", Recurring: true},
		`{"id":"gold","meter":"m","where":{"tier":["gold"]},"tiers":[{"price":"100"}]},`+eachCostsOne)
	h.report(-9, 1, "user=ada", "tier=gold")
	h.report(-8, 1, "user=bob", "tier=basic")
	h.report(-7, 1, "user=cy", "tier=basic")
	h.report(-6, 1, "user=dee", "tier=basic")
	h.report(-5, 1, "user=bob", "operation_type=remove") // the same charge covers it
	h.wantNet(customerTerms(), 31, "102.00")
	h.report(5, 1, "user=cy", "operation_type=remove")
	h.report(6, 1, "user=dee", "tier=basic")
	h.wantNet(customerTerms(), 31, "101.00")
	if inv := h.wantNet(customerTerms(Included{"m", "2"}), 3, "1.00"); len(inv.Items) != 2 {
		t.Errorf("got %+v, want a line for the included seat, too", inv.Items)
	}
}

// An import between two invoices of a month changes the second, not what the first is taken to have billed.
func TestOpeningStateChangesWithinAMonth(t *testing.T) {
	h := newHistory(t, aggregate.Meter{Aggregation: "sum", Recurring: true}, eachCostsOne)
	h.report(-5, 10)
	h.importOn(20, -20, 4)
	terms := customerTerms()
	h.wantNet(terms, 16, "10.00")
	terms.Billed = &Billed{From: "2026-04-01T00:00:00Z", To: "2026-04-16T00:00:00Z"}
	h.wantNet(terms, 31, "4.00")
}

func TestNegativeAmountsAndIncludedUnits(t *testing.T) {
	const withFee = `{"id":"c","meter":"m","tiers":[{"price":"1"}],"event":{"fee":"0.10"}}`
	for _, c := range []struct {
		charge, included  string
		negative          int64
		net, units, taken string
	}{
		{eachCostsOne, "0", -4, "6.00", "6", ""},
		{eachCostsOne, "5", -4, "1.00", "6", "5"},
		{eachCostsOne, "8", -4, "0.00", "6", "6"},
		{eachCostsOne, "8", -14, "0.00", "-4", ""},
		{eachCostsOne, Unlimited, -4, "0.00", "6", "6"},
		{withFee, "0", -4, "6.10", "6", ""},
		{withFee, Unlimited, -4, "0.00", "6", "6"},
	} {
		h := newHistory(t, aggregate.Meter{Aggregation: "sum", Negative: true}, c.charge)
		h.report(2, 10)
		h.report(3, c.negative)
		if item := h.wantNet(customerTerms(Included{"m", c.included}), 31, c.net).Items[0]; item.Units != c.units || item.Included != c.taken {
			t.Errorf("%+v: got %s units, %q included", c, item.Units, item.Included)
		}
	}
}

func TestAllowances(t *testing.T) {
	var a Allowances
	for _, n := range []uint64{5, kind.UnlimitedAmount, 7} {
		a.Add("all", n)
		a.Add("some", 3)
	}
	if diff := cmp.Diff([]Included{{"all", Unlimited}, {"some", "9"}}, a.List()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
