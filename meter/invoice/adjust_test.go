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
