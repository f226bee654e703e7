package invoice

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Reversals in two later periods give back, each once, what their usage was billed at.
func TestAdjustments(t *testing.T) {
	s, book, mine := newShop(t), parseBook(t, bookText), nhi.ID{1}
	use := func(n uint64) { s.use(0, "tok", n, "s", func(l *verify.Leaf) { l.Account = mine }) }
	reverse := func(index uint64) {
		s.use(1, "tok", 100, "", func(l *verify.Leaf) { l.Account, l.Kind, l.Reverses = mine, kind.Reverse, &index })
	}
	period := func(fn func()) []byte {
		from := s.l.Time
		fn()
		to := s.l.Time + 1
		s.seal()
		return s.file(from, to)
	}
	terms := func(fees ...Fee) *Terms {
		return &Terms{Customer: nhi.ID{9}.String(), Usage: []Source{{Account: mine.String()}}, Fees: fees}
	}
	first := period(func() { use(100); use(100) })
	second := period(func() { reverse(0); use(50) })
	third := period(func() { reverse(1); use(40) })
	compute := func(t *Terms) (*Invoice, error) { return s.billTo(t, first, book) }
	earlier, err := compute(terms())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		log, other       []byte
		before, reversed []uint64
		want             [3]string // price and amount of the line, net
	}{
		{second, third, nil, []uint64{0}, [3]string{"-0.3", "-0.30", "0.20"}},       // the upper tier
		{third, second, []uint64{0}, []uint64{1}, [3]string{"-1", "-0.40", "0.00"}}, // the lower one, which is more than the invoice
	} {
		fee, err := Adjust(earlier, c.before, c.reversed, compute)
		if err != nil {
			t.Fatal(err)
		}
		inv, err := s.billTo(terms(fee), c.log, book)
		if err != nil {
			t.Fatal(err)
		}
		if got := [3]string{fee.Price, inv.Terms.Fees[0].Amount, inv.Net}; got != c.want || len(inv.Unpriced) > 0 {
			t.Errorf("leaves %v: got %v and %v unpriced, want %v", c.reversed, got, inv.Unpriced, c.want)
		}
		if _, err := s.billTo(terms(fee), c.other, book); err == nil {
			t.Errorf("leaves %v: got an adjustment in a period that does not reverse them", c.reversed)
		}
		if _, err := s.billTo(terms(fee, fee), c.log, book); err == nil {
			t.Errorf("leaves %v: got the adjustment twice", c.reversed)
		}
	}
	if _, err := Adjust(earlier, nil, []uint64{0}, func(t *Terms) (*Invoice, error) { return s.billTo(t, second, book) }); !errors.Is(err, ErrNotItsFiles) {
		t.Errorf("of another log: got %v, want ErrNotItsFiles", err)
	}
}

// Of 30 and 70 that an invoice has billed, the 70 are reversed. The next one has a fee of 100.
func TestAdjustmentsAndFunds(t *testing.T) {
	const end, later = `"2026-02-01T00:00:00Z"`, `"2026-03-01T00:00:00Z"`
	for _, c := range []struct {
		name, earlier, next, want string
	}{
		{"credit that would have rolled over", `"funds":[{"name":"w","amount":100,"balance":100,"rollover_percent":50,"renewals":[` + end + `]}]`,
			`{"name":"w","balance":100,"drawn":100,"renewed":` + end + `}`, "w=135, 100.00"},
		{"returned credit does not turn into money",
			`"fees":[{"price":"0","days":1,"of":1,"adjusts":{"reversed":[0],"funds":[{"fund":"w","spent":100}]}}],"funds":[{"name":"w","balance":0,"spent":100,"drawn":100}]`,
			`{"name":"w","balance":0,"spent":100,"drawn":100}`, "w=70, 100.00"},
		{"a later term gets nothing", `"funds":[{"name":"w","balance":100}]`, `{"name":"w","balance":10,"spent":90,"drawn":190,"renewed":` + later + `}`, "w=10, 100.00"},
		{"a contract that has ended", `"funds":[{"name":"c","type":"postpaid","balance":500}]`, ``, "30.00"},
	} {
		compute := func(terms *Terms) (*Invoice, error) { return billJanuary(t, terms, used{5, "a", 30}, used{6, "a", 70}) }
		earlier, err := compute(termsFrom(t, c.earlier))
		if err != nil {
			t.Fatal(err)
		}
		fee, err := Adjust(earlier, nil, []uint64{3}, compute)
		if err != nil {
			t.Fatal(err)
		}
		next := termsFrom(t, `"fees":[{"price":"100","days":1,"of":1}],"funds":[`+c.next+`]`)
		fee.Adjusts.Reversed, next.Fees = []uint64{0}, append(next.Fees, fee)
		inv, err := billJanuary(t, next)
		if err != nil {
			t.Fatal(err)
		}
		if got := outcome(inv); got != c.want {
			t.Errorf("%s: got %s, want %s", c.name, got, c.want)
		}
	}
}

// Adjust returns the line that corrects an earlier invoice: what that comes to without the reversed leaves, less what it comes to with
// them. So units are given back at the tier, the minimum and the prices that they were billed at. compute makes an invoice of the
// earlier one's log and book.
func Adjust(earlier *Invoice, before, reversed []uint64, compute func(*Terms) (*Invoice, error)) (Fee, error) {
	f, err := Adjustment{Before: before, Reversed: reversed}.Line(earlier, compute)
	if err != nil {
		return Fee{}, err
	}
	return f.AsReleased(), nil
}
