package gateway

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// A fallbackPrice is the price of a model that the book does not list.
type fallbackPrice struct {
	model  string
	family price.Family
}

// fallbackPriceOf returns nil if no family covers an entry, or if the book's own charges override the
// family's input and output prices.
func (b *book) fallbackPriceOf(entry cloudprice.Entry) *fallbackPrice {
	family, ok := b.FamilyOf(entry.Provider, entry.Model)
	fromFamily := func(meter string) bool {
		c, err := b.Find(meter, map[string]string{kind.DimProvider: entry.Provider, kind.DimModel: entry.Model})
		return err == nil && c.FromTable
	}
	if !ok || !slices.ContainsFunc([]string{kind.TokensInput, kind.TokensOutput}, fromFamily) {
		return nil
	}
	return &fallbackPrice{entry.Model, family}
}

// withPriceNote adds to a budget's refusal that the call has a fallback price, if it has one.
func (q *quote) withPriceNote(e *wire.Error) *wire.Error {
	if p := q.fallbackPrice; p != nil && e.Code == "budget_exceeded" {
		e.Message += fmt.Sprintf(" The model is not in the price book, so it costs %s times as much as %s until an administrator adds its price; see `creto price add-model --help`.",
			p.family.Factor, p.family.Newest)
	}
	return e
}

// noteFallbackPrice counts a call at a fallback price, and logs the first one of each model. It does
// nothing if p is nil.
func (g *Gateway) noteFallbackPrice(b *book, p *fallbackPrice) {
	if p == nil {
		return
	}
	g.telemetry.FallbackPrice()
	// The entry to add has the host and location of the family's, as in azure/eu/.
	newest := p.family.Newest
	entry := newest[:strings.LastIndex(newest, "/")+1] + p.model[strings.LastIndex(p.model, "/")+1:]
	// Reports need no date. An invoice needs one that does not split its period.
	now := time.Now().UTC()
	effective := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	if effective.Before(b.Effective) {
		effective = b.Effective
	}
	g.warnOnce("a model is not in the price book, so its calls are charged an estimated price",
		"model", entry, "book", b.ID, "price", fmt.Sprintf("%s times that of %s", p.family.Factor, newest),
		"fix", fmt.Sprintf("creto price add-model %s --from LIST --effective %s", commandWord(entry), effective.Format(time.RFC3339)))
}
