package spec

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/billing/modelprice"
	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// ModelPrice is the price of a million tokens, in the currency of the price book.
type ModelPrice struct {
	Input  string `yaml:"input"`
	Output string `yaml:"output"`
}

// priceProvider returns the provider under which the book has the entry's price. That keeps it apart
// from other providers' prices for the same model.
func (p *Provider) priceProvider() string { return cmp.Or(p.Provider, p.Name) }

func (p *Provider) priceName() string { return p.priceProvider() + "/" + p.Model }

func (f *File) validatePrices() error {
	unpriced := map[[2]string]bool{} // by provider and model
	for _, p := range f.Providers {
		if p.Price == nil {
			unpriced[[2]string{p.Provider, p.Model}] = true
		}
	}
	var errs []error
	first := map[string]*ModelPrice{} // by priceName
	for i, p := range f.Providers {
		if p.Price == nil {
			continue
		}
		name := p.priceName()
		first[name] = cmp.Or(first[name], p.Price)
		errs = append(errs, f.validatePrice(i, unpriced[[2]string{p.priceProvider(), p.Model}]),
			f.Require(*first[name] == *p.Price, fmt.Sprintf("providers[%d].price", i),
				"an earlier entry has another price for this provider and model; use one price, or another provider"))
	}
	return errors.Join(errs...)
}

// validatePrice checks one entry. shared says that an entry without a price has its provider and model.
func (f *File) validatePrice(i int, shared bool) error {
	p, key := f.Providers[i], fmt.Sprintf("providers[%d].price", i)
	_, badInput := modelprice.ParsePerMillion(p.Price.Input)
	_, badOutput := modelprice.ParsePerMillion(p.Price.Output)
	badName := modelprice.CheckName(p.priceName())
	isVendor := gateway.IsKnownProvider(p.priceProvider()) || gateway.IsPlatform(p.priceProvider())
	const amount = "write the price of a million tokens without a currency, such as 0.25 or 0"
	return errors.Join(
		f.Require(p.Model != "", key, "a price is for one model; add model, and give each further model its own entry"),
		f.Require(p.Platform == "" && p.Credentials == "", key, "a cloud's prices depend on the region; put them in the prices file"),
		f.Require(!isVendor && !shared, key,
			"it would also apply to other calls to %s; set provider to a name of your own, such as in-house", p.priceProvider()),
		f.Require(badInput == nil, key+".input", amount),
		f.Require(badOutput == nil, key+".output", amount),
		f.Require(badName == nil, key, "%v", badName),
	)
}

// addProviderPrices returns a copy of a book with the prices under providers.
func (f *File) addProviderPrices(book *price.Book) (_ *price.Book, err error) {
	for i, p := range f.Providers {
		if p.Price == nil {
			continue
		}
		key := fmt.Sprintf("providers[%d].price", i)
		input, _ := modelprice.ParsePerMillion(p.Price.Input) // Load has checked both
		output, _ := modelprice.ParsePerMillion(p.Price.Output)
		rate := price.Rate{Prices: map[string]price.Decimal{kind.TokensInput: input, kind.TokensOutput: output}}
		if book, err = modelprice.Add(book, p.priceName(), []price.Rate{rate}); err != nil {
			return nil, f.ErrorAt(key, "%v", err)
		}
		dims := map[string]string{kind.DimProvider: p.priceProvider(), kind.DimModel: p.Model}
		if c, err := book.Find(kind.TokensInput, dims); err == nil && !c.FromTable {
			return nil, f.ErrorAt(key, "the charge %q of the price book would override this price; change that charge instead", c.ID)
		}
	}
	return book, nil
}

// ProviderPrices describes what providers add to the prices, so that setup notices a change to it.
func (f *File) ProviderPrices() (text string) {
	text = ", with search prices by tool" // releases up to 0.7 imported fewer of them
	for _, p := range f.Providers {
		if p.Price != nil {
			text += fmt.Sprintf(", %s at %s and %s", p.priceName(), p.Price.Input, p.Price.Output)
		}
	}
	return text
}
