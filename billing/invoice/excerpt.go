package invoice

import (
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/price"
)

// StateCharges sets Terms.Charges of the invoice that the draft has finished.
func (d *Draft) StateCharges(inv *Invoice) {
	inv.Terms.Charges = nil
	for _, ref := range inv.Books() {
		drafts := d.pricing(ref)
		var usage []price.Query
		var due []string
		for _, x := range drafts {
			usage = append(usage, x.queries()...)
			for _, m := range x.meters {
				due = append(due, m.billed...)
			}
		}
		e := drafts[0].book.Excerpt(usage, due)
		e.SHA256 = ref.SHA256
		for _, name := range slices.Sorted(maps.Keys(drafts[0].meters)) {
			m := drafts[0].meters[name]
			e.Meters = append(e.Meters, price.MeterReading{Meter: name, Unit: m.unit, Dims: m.dims, Ordered: m.single})
		}
		inv.Terms.Charges = append(inv.Terms.Charges, e)
	}
}

// pricing returns the drafts that price usage with one of the invoice's books.
func (d *Draft) pricing(ref BookRef) (list []*Draft) {
	for ; d != nil; d = d.before {
		if len(d.versions) == 0 {
			list = append(list, d)
		}
		for _, v := range d.versions {
			if v.schedule.own == ref {
				list = append(list, v)
			}
		}
	}
	return list
}

// queries returns the usage for which the draft has searched its book.
func (d *Draft) queries() (list []price.Query) {
	seen := make(map[[2]string]bool)
	for k, g := range d.groups {
		what := [2]string{k.meter, k.dims}
		if _, searched := d.found[what]; searched && !seen[what] {
			seen[what], list = true, append(list, price.Query{Meter: k.meter, Of: g.of})
		}
	}
	return list
}

// HasCharges reports whether the terms contain their prices. t can be nil.
func (t *Terms) HasCharges() bool { return t != nil && t.Charges != nil }

// OpenCharges returns a book for each excerpt in t.Charges.
func (t *Terms) OpenCharges() (books []*price.Book, err error) {
	for i := range t.Charges {
		b, err := t.Charges[i].Open()
		if err != nil {
			return nil, fmt.Errorf("read terms: charges[%d]: %w", i, err)
		}
		books = append(books, b)
	}
	return books, nil
}

// AllBooks returns the books of the invoice and of the times that it restates, each once.
func (inv *Invoice) AllBooks() []BookRef {
	list := inv.Books()
	if inv.Terms == nil {
		return list
	}
	for _, r := range inv.Terms.Restated {
		for _, ref := range r.Inputs(inv.Tenant).Books() {
			if r.Terms != nil && !slices.Contains(list, ref) {
				list = append(list, ref)
			}
		}
	}
	return list
}
