package invoice

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// Pricing is a time in which one version of a book prices a customer's usage. It ends where the next
// one begins.
type Pricing struct {
	From time.Time `json:"from"`
	Book BookRef   `json:"book"`
	// Subscribed is Terms.Subscribed for this time.
	Subscribed bool `json:"subscribed,omitempty"`

	Content *price.Book `json:"-"` // see LoadBooks
}

// RefOf returns the name of a book on an invoice.
func RefOf(b *price.Book) BookRef {
	sum := b.Hash()
	return BookRef{b.ID, hex.EncodeToString(sum[:]), b.Approval}
}

// LoadBooks sets the content of the books in t.Prices, which a draft needs. t can be nil.
func (t *Terms) LoadBooks(load func(BookRef) (*price.Book, error)) (err error) {
	for i := 0; t != nil && i < len(t.Prices) && err == nil; i++ {
		t.Prices[i].Content, err = load(t.Prices[i].Book)
	}
	return err
}

// Books returns the invoice's books in time order, each once.
func (inv *Invoice) Books() (list []BookRef) {
	if inv.Terms == nil || len(inv.Terms.Prices) == 0 {
		return []BookRef{inv.Book}
	}
	for _, p := range inv.Terms.Prices {
		if !slices.Contains(list, p.Book) {
			list = append(list, p.Book)
		}
	}
	return list
}

// AllCharges returns a book with the charges of a draft's book and of its terms, which can be nil. It
// says which meters and events the draft reads, and cannot price them.
func AllCharges(book *price.Book, t *Terms) *price.Book {
	if t == nil || len(t.Prices) == 0 {
		return book
	}
	all := &price.Book{ID: book.ID, Currency: book.Currency, Charges: slices.Clone(book.Charges)}
	for _, p := range t.Prices {
		if p.Content != nil && p.Content != book {
			all.Charges = append(all.Charges, p.Content.Charges...)
		}
	}
	return all
}

// era says how the time of some usage relates to the version of a book that a draft has.
type era uint8

const (
	eraOwn     era = iota // the version prices it
	eraEarlier            // an earlier version of the same book does, so it fills the tiers
	eraLater              // a later version does
	eraOther              // another book does; it only uses up included units
)

// schedule places the draft of one version among the prices of its invoice.
type schedule struct {
	prices []Pricing
	own    BookRef
}

// at returns the position of the prices of a time. The first also apply before their start.
func (s *schedule) at(ns int64) int {
	return max(0, sort.Search(len(s.prices), func(i int) bool { return s.prices[i].From.UnixNano() > ns })-1)
}

// eraOf returns the era of a meter's usage at a time. A meter that does not add up has one value for the
// whole period, which every version needs.
func (s *schedule) eraOf(m *meterOf, ns int64) era {
	if s == nil || !m.additive() {
		return eraOwn
	}
	i := s.at(ns)
	switch book := s.prices[i].Book; {
	case book == s.own:
		return eraOwn
	case book.ID != s.own.ID:
		return eraOther
	case slices.ContainsFunc(s.prices[i:], func(p Pricing) bool { return p.Book == s.own }):
		return eraEarlier
	}
	return eraLater
}

// duration returns for how many nanoseconds of a period the version applies.
func (s *schedule) duration(p Period) (ns int64) {
	end := p.To.UnixNano()
	for i, x := range slices.Backward(s.prices) {
		start := min(end, max(x.From.UnixNano(), p.From.UnixNano()))
		if i == 0 {
			start = p.From.UnixNano()
		}
		if x.Book == s.own {
			ns += end - start
		}
		end = start
	}
	return ns
}

// checkPrices refuses prices that are out of order, or whose books are not the stated ones.
func checkPrices(prices []Pricing, last *price.Book) error {
	if len(prices) > kind.MaxBookSpans {
		return fmt.Errorf("read terms: the prices change more than %d times; bill shorter periods with `creto invoice make --interim`", kind.MaxBookSpans)
	}
	for i, p := range prices {
		switch {
		case p.Content == nil || p.Content.ID != p.Book.ID || p.Content.Approval != p.Book.Approval:
			return fmt.Errorf("read terms: price book %q with SHA-256 %s was not supplied", p.Book.ID, p.Book.SHA256)
		case p.Content.Currency != last.Currency:
			return fmt.Errorf("read terms: price book %q is in %s, but the invoice is in %s", p.Book.ID, p.Content.Currency, last.Currency)
		case i > 0 && !p.From.After(prices[i-1].From):
			return errors.New("read terms: the prices are not in time order")
		}
	}
	return nil
}

// widen makes the draft read the meters of all the books of some terms.
func (d *Draft) widen(t *Terms) error {
	if err := checkPrices(t.Prices, d.book); err != nil {
		return err
	}
	book, stated := d.book, d.stated
	*d = *NewDraft(AllCharges(book, t))
	d.book = book
	return d.Define(stated)
}

// addVersions creates a draft for each version in the terms. Each of them counts all leaves, because the
// included units are shared.
func (d *Draft) addVersions(t *Terms) error {
	for _, p := range t.Prices {
		if slices.ContainsFunc(d.versions, func(v *Draft) bool { return v.schedule.own == p.Book }) {
			continue
		}
		v, terms := NewDraft(p.Content), *t
		v.schedule = &schedule{t.Prices, p.Book}
		terms.Prices, terms.Billed = nil, nil
		terms.Subscribed = t.Subscribed && slices.ContainsFunc(t.Prices, func(x Pricing) bool { return x.Book == p.Book && x.Subscribed })
		if err := v.Define(d.defined); err != nil {
			return err
		}
		for _, m := range v.recurring { // the opening state has the dimensions of all books
			m.dims = d.meters[m.def.Name].dims
		}
		if err := v.Bill(&terms); err != nil {
			return err
		}
		v.until, d.versions = d.until, append(d.versions, v)
	}
	return nil
}
