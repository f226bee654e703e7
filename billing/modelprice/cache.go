package modelprice

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// ratioPlaces rounds the price of a token to six places per million.
const ratioPlaces = 12

var cacheMeters = []struct{ meter, label string }{
	{kind.TokensCacheRead, "cache reads"}, {kind.TokensCacheWrite, "cache writes"},
	{kind.TokensCacheWriteHour, "one-hour cache writes"}, {kind.TokensCacheWrite12Hours, "12-hour cache writes"},
}

// ErrNoCachePrices means that a model's cache prices were omitted and cannot be derived.
var ErrNoCachePrices = errors.New("the book has no model of its family to take them from")

// WithCachePrices completes the token prices that a person gave for a model. Each missing cache price
// has the same ratio to the input price as in the newest model of the family that has a discount for
// cache reads. A model that already has such a discount keeps its own ratios. Without either, the
// person must give the prices of cache reads and writes, or the error is ErrNoCachePrices.
//
// The note says what was assumed, for the person. It is empty if nothing was.
func WithCachePrices(book *price.Book, name string, given map[string]price.Decimal) (prices map[string]price.Decimal, note string, _ error) {
	source, theirs := cacheSource(book, name)
	if source == "" {
		var missing []string
		for _, c := range cacheMeters[:2] { // longer lifetimes follow cache writes
			if _, ok := given[c.meter]; !ok {
				missing = append(missing, c.label)
			}
		}
		if len(missing) == 0 {
			return given, "", nil
		}
		return nil, "", fmt.Errorf("model %s needs prices for %s: %w", name, strings.Join(missing, " and "), ErrNoCachePrices)
	}
	prices = maps.Clone(given)
	var derived []string
	for _, c := range cacheMeters {
		p, stated := theirs[c.meter]
		if _, ok := given[c.meter]; stated && !ok {
			prices[c.meter] = given[kind.TokensInput].Mul(p).QuoRound(theirs[kind.TokensInput], ratioPlaces, price.HalfUp)
			derived = append(derived, c.label+" "+prices[c.meter].Mul(price.Int(1_000_000)).String())
		}
	}
	if len(derived) == 0 {
		return given, "", nil
	}
	return prices, fmt.Sprintf("%s takes the cache ratios of %s: %s %s per million tokens", name, source, strings.Join(derived, ", "), book.Currency), nil
}

// cacheSource returns the model whose ratios apply to a name, and its standard prices, or "".
func cacheSource(book *price.Book, name string) (string, map[string]price.Decimal) {
	if book.ModelTable == nil {
		return "", nil
	}
	discounted := map[string]map[string]price.Decimal{}
	for _, m := range book.ModelTable.Models {
		i := slices.IndexFunc(m.Rates, func(r price.Rate) bool { return len(r.Where) == 0 })
		if i < 0 {
			continue
		}
		prices := m.Rates[i].Prices
		if read, ok := prices[kind.TokensCacheRead]; ok && read.Less(prices[kind.TokensInput]) {
			for _, name := range m.Names {
				discounted[name] = prices
			}
		}
	}
	if discounted[name] != nil {
		return name, discounted[name]
	}
	families := book.ModelTable.FindFamilies(price.Int(1), func(name string) bool { return discounted[name] != nil })
	for _, spelling := range []string{name, models.WithoutHost(name)} { // a host's own family comes first
		family := (&price.Family{Newest: spelling}).Name()
		if i := slices.IndexFunc(families, func(f price.Family) bool { return f.Name() == family }); i >= 0 {
			return families[i].Newest, discounted[families[i].Newest]
		}
	}
	return "", nil
}
