// Package repricing prices model calls again with the price book versions that were approved after
// them. Calls and their evidence keep the price that was charged. Budgets and reconciliations use
// the corrected one, as statements do.
package repricing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/cost"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// maxUnitPrices bounds the prices that a Corrector remembers.
const maxUnitPrices = 1 << 16

// Version is an approved version of a price book.
type Version struct {
	kind.BookBody
	Approved uint64 // index of its book.activate
}

// Corrector prices calls with later versions. It is not safe for concurrent use.
type Corrector struct {
	versions []Version // in the order in which they take effect
	load     func(nhi.Digest) (*price.Book, error)
	books    map[string]*price.Book // by the hashes that they are made of
	units    map[unitKey]*price.Decimal
}

type unitKey struct {
	book        *price.Book
	meter, dims string
}

// NewCorrector returns a Corrector for some versions. load returns a book by its hash, or nil if its
// text is not available. It is called once for each book that a call needs.
func NewCorrector(versions []Version, load func(nhi.Digest) (*price.Book, error)) *Corrector {
	versions = slices.Clone(versions)
	slices.SortFunc(versions, func(a, b Version) int {
		return cmp.Or(cmp.Compare(a.Effective, b.Effective), cmp.Compare(a.Approved, b.Approved))
	})
	return &Corrector{versions: versions, load: load, books: map[string]*price.Book{}, units: map[unitKey]*price.Decimal{}}
}

// Call is a model call that has ended.
type Call struct {
	ID          uint64 // index of the reservation
	Ended       int64  // commit time of the settlement, by which statements choose the version
	Reservation *kind.CallReserveBody
	Settlement  *kind.CallSettleBody
}

// Correct returns a call's settlement with the costs of the versions that were approved before a
// leaf. It returns the settlement itself if they change nothing. Usage that one of the two books
// cannot price keeps its cost.
func (c *Corrector) Correct(call Call, before uint64) (*kind.CallSettleBody, error) {
	s := call.Settlement
	later := slices.DeleteFunc(slices.Clone(c.versions), func(v Version) bool { return v.Approved <= call.ID || v.Approved >= before })
	if len(later) == 0 || len(s.Quantities) == 0 {
		return s, nil
	}
	charged, err := c.book(call.Reservation.Book)
	if err != nil || charged == nil {
		return s, err
	}
	corrected, err := c.corrected(call, charged, later)
	if err != nil || corrected == nil || corrected == charged {
		return s, err
	}
	reprice := func(item kind.CallItem) uint64 {
		was, wasPriced := c.cost(charged, item)
		is, isPriced := c.cost(corrected, item)
		if !wasPriced || !isPriced {
			return item.Cost
		}
		return item.Cost + is - min(item.Cost+is, was) // a resolution can have charged another amount than was
	}
	out := *s
	if len(s.Items) == 0 {
		out.Cost = reprice(kind.CallItem{Quantities: s.Quantities, Dims: s.Dims, Cost: s.Cost})
	} else {
		out.Items, out.Cost = slices.Clone(s.Items), 0
		for i, item := range s.Items {
			out.Items[i].Cost = reprice(item)
			out.Cost += out.Items[i].Cost
		}
	}
	if out.Cost == s.Cost {
		return s, nil
	}
	return &out, nil
}

// corrected returns the version that now applies to a call's time, with the real prices of the models
// that it only estimates. later are the versions that were approved after the call.
func (c *Corrector) corrected(call Call, charged *price.Book, later []Version) (*price.Book, error) {
	applies := call.Reservation.Book
	var successors []Version
	for _, v := range later {
		switch n := len(successors); {
		case v.ID != charged.ID || v.Currency != charged.Currency || v.Effective < charged.Effective.UnixNano():
		case v.Effective <= call.Ended:
			applies = v.SHA256
		case n > 0 && successors[n-1].Effective == v.Effective:
			successors[n-1] = v
		case n == 0 || v.Effective-successors[0].Effective <= int64(cost.RealPriceWindow):
			successors = append(successors, v)
		}
	}
	book, err := c.book(applies)
	if err != nil || book == nil || !book.HasFamilies() || len(successors) == 0 {
		return book, err
	}
	key := string(applies[:])
	for _, v := range successors {
		key += string(v.SHA256[:])
	}
	if known := c.books[key]; known != nil {
		return known, nil
	}
	var added []price.Model
	for _, v := range successors {
		next, err := c.book(v.SHA256)
		if err != nil {
			return nil, err
		}
		for _, m := range cost.RealPrices(book, next) {
			if !slices.ContainsFunc(added, func(a price.Model) bool { return a.Names[0] == m.Names[0] }) {
				added = append(added, m)
			}
		}
	}
	if len(added) > 0 {
		table := *book.ModelTable
		table.Models, book = slices.Concat(table.Models, added), new(*book)
		if err := book.SetModels(&table); err != nil {
			return nil, fmt.Errorf("add later prices to price book %x: %w", applies, err)
		}
	}
	c.books[key] = book
	return book, nil
}

func (c *Corrector) book(hash nhi.Digest) (*price.Book, error) {
	book, known := c.books[string(hash[:])]
	if known {
		return book, nil
	}
	book, err := c.load(hash)
	if err == nil {
		c.books[string(hash[:])] = book
	}
	return book, err
}

// cost is money.Cost, with remembered unit prices because a search of a large book is slow.
func (c *Corrector) cost(book *price.Book, item kind.CallItem) (_ uint64, priced bool) {
	var dims strings.Builder
	for _, name := range slices.Sorted(maps.Keys(item.Dims)) {
		dims.WriteString(name + "\x00" + item.Dims[name] + "\x00")
	}
	if len(c.units) > maxUnitPrices {
		clear(c.units)
	}
	var sum price.Decimal
	for meter, n := range item.Quantities {
		if n == 0 {
			continue
		}
		key := unitKey{book, meter, dims.String()}
		unit, known := c.units[key]
		if !known {
			if p, err := money.UnitPrice(book, meter, item.Dims); err == nil {
				unit = &p
			}
			c.units[key] = unit
		}
		if unit == nil {
			return 0, false
		}
		sum = sum.Add(unit.Mul(money.Count(n)))
	}
	total, err := money.Units(sum)
	return total, err == nil
}
