package invoice

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// Pricing is a time in which one version of a book prices a customer's usage. It ends where a later
// one begins. Plans that run at the same time have one each, with the same start.
type Pricing struct {
	From time.Time `json:"from"`
	Book BookRef   `json:"book"`
	// Subscribed is Terms.Subscribed for this time.
	Subscribed bool `json:"subscribed,omitempty"`
	// Account is that of the plan, if plans with different books overlap on the invoice. Below are the
	// accounts under it whose usage is on the plan too.
	Account string   `json:"account,omitempty"`
	Below   []string `json:"below,omitempty"`
	// Trial says that the usage of this time is free. Without Account, the sources have the trials.
	Trial bool `json:"trial,omitempty"`
	// Canceled says that the customer no longer has a subscription, so recurring meters are not billed.
	Canceled bool `json:"canceled,omitempty"`
	// Days of Of are the share of the period for which the book's minimums, true-ups and fixed fees are due.
	// Without Of, they are due in full.
	Days int `json:"days,omitempty"`
	Of   int `json:"of,omitempty"`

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

// PricesEnd returns when the prices at a position end, or the zero time for the last ones.
func PricesEnd(prices []Pricing, i int) time.Time {
	for _, next := range prices[i+1:] {
		if next.From.After(prices[i].From) {
			return next.From
		}
	}
	return time.Time{}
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
		case p.Days < 0 || p.Days > p.Of:
			return fmt.Errorf("read terms: price book %q applies on %d of %d days", p.Book.ID, p.Days, p.Of)
		case i > 0 && p.From.Before(prices[i-1].From):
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
	all, err := newTimetable(t.Prices)
	if err != nil {
		return err
	}
	for _, p := range t.Prices {
		if all.drafts[p.Book] != nil {
			continue
		}
		v, terms := NewDraft(p.Content), *t
		v.schedule, all.drafts[p.Book] = &schedule{all, p.Book}, v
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
