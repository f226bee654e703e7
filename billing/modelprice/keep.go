package modelprice

import (
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// Keep returns a copy of next that also has the prices of old for every model that next does not
// price. Vendors' lists drop models that people still call.
func Keep(next, old *price.Book) (*price.Book, error) {
	if next.Currency != old.Currency {
		return nil, fmt.Errorf("the currency is %s, but the prices in force are in %s", next.Currency, old.Currency)
	}
	book, err := reload(next)
	if err != nil {
		return nil, err
	}
	priced, wasPriced := pricedModels(next), pricedModels(old)
	dropped := func(names []string) []string {
		return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return priced[name] || !wasPriced[name] })
	}
	for _, c := range old.Charges {
		if names := dropped(c.Where[kind.DimModel]); !c.FromTable && len(names) > 0 {
			c.Where = maps.Clone(c.Where)
			c.Where[kind.DimModel] = names
			for slices.ContainsFunc(book.Charges, func(o price.Charge) bool { return o.ID == c.ID }) {
				c.ID += " (earlier)"
			}
			book.Charges = append(book.Charges, c)
		}
	}
	if old.ModelTable == nil {
		return reload(book)
	}
	table := price.ModelTable{Fallbacks: old.ModelTable.Fallbacks, Providers: map[string][]string{}}
	maps.Copy(table.Providers, old.ModelTable.Providers)
	if t := book.ModelTable; t != nil {
		table.Fallbacks, table.Families = t.Fallbacks, t.Families
		maps.Copy(table.Providers, t.Providers)
		for _, m := range t.Models {
			if m.Names = slices.DeleteFunc(m.Names, func(name string) bool { return !priced[name] && wasPriced[name] }); len(m.Names) > 0 {
				table.Models = append(table.Models, m)
			}
		}
	}
	for _, m := range old.ModelTable.Models {
		if !maps.Equal(table.Fallbacks, old.ModelTable.Fallbacks) {
			m.Rates = withFallbacks(m.Rates, old.ModelTable.Fallbacks)
		}
		if m.Names = dropped(m.Names); len(m.Names) > 0 {
			table.Models = append(table.Models, m)
		}
	}
	if len(table.Models) > 0 {
		book.ModelTable = &table
	}
	return reload(book)
}

// KeepModels returns a copy of next in which the named models have their prices of old.
func KeepModels(next, old *price.Book, names []string) (*price.Book, error) {
	book, err := without(next, names...)
	if err != nil {
		return nil, err
	}
	var families []price.Family
	if book.ModelTable != nil { // a family can depend on one of the names
		families, book.ModelTable.Families = book.ModelTable.Families, nil
	}
	if book, err = Keep(book, old); err != nil || book.ModelTable == nil {
		return book, err
	}
	book.ModelTable.Families = slices.DeleteFunc(families, func(f price.Family) bool {
		return !slices.ContainsFunc(book.ModelTable.Models, func(m price.Model) bool { return slices.Contains(m.Names, f.Newest) })
	})
	return reload(book)
}

// pricedModels returns the names that a book gives a price of their own.
func pricedModels(book *price.Book) map[string]bool {
	priced := map[string]bool{}
	for _, c := range book.Charges {
		for _, name := range c.Where[kind.DimModel] {
			priced[name] = priced[name] || !c.FromTable
		}
	}
	if book.ModelTable != nil {
		for _, m := range book.ModelTable.Models {
			for _, name := range m.Names {
				priced[name] = priced[name] || slices.ContainsFunc(m.Rates, func(r price.Rate) bool { return len(r.Prices) > 0 })
			}
		}
	}
	return priced
}
