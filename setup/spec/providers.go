package spec

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// lowestLikelyPrice is 0.001 for a million tokens.
var lowestLikelyPrice = price.MustParse("0.000000001")

// Provider is a deployment of the gateway, as written and without defaults.
type Provider struct {
	gateway.DeploymentConfig `yaml:",inline"`
	Price                    *ModelPrice `yaml:"price"`
}

func (f *File) validateProviders() error {
	f.Admission = cmp.Or(f.Admission, gateway.AdmissionAhead)
	badMode := gateway.CheckAdmission(f.Admission)
	errs := []error{f.Require(badMode == nil, "admission", "%v", badMode)}
	taken := map[string]bool{}
	for i, p := range f.Providers {
		key := fmt.Sprintf("providers[%d]", i)
		err := p.Complete()
		errs = append(errs, f.Require(err == nil, key, "%v", err),
			f.Require(!taken[p.Name], key+".name", "give each provider a different name"))
		taken[p.Name] = true
	}
	return errors.Join(append(errs, f.validatePrices())...)
}

// UnknownProviders returns an error for each entry that could get another server's prompts.
func (f *File) UnknownProviders() (errs []error) {
	deployments := make([]gateway.DeploymentConfig, len(f.Providers))
	for i, p := range f.Providers {
		_ = p.Complete() // Load has checked it
		deployments[i] = p.DeploymentConfig
	}
	for _, i := range gateway.UnknownProviders(deployments) {
		errs = append(errs, f.ErrorAt(fmt.Sprintf("providers[%d].name", i), "%v", gateway.ErrUnknownProvider))
	}
	return errs
}

// noteProviderMistakes reports entries that are valid, but probably not what their author meant.
func (p *preflight) noteProviderMistakes(book *price.Book) {
	for i, d := range p.Providers {
		key := fmt.Sprintf("providers[%d].", i)
		rate, unpriced := money.UnitPrice(book, kind.TokensInput, map[string]string{kind.DimProvider: d.priceProvider(), kind.DimModel: d.Model})
		switch {
		case d.Platform != "" || d.Credentials != "" || d.HostProvider() != "" && d.Price == nil:
		case d.Price != nil && rate.Sign() > 0 && rate.Cmp(lowestLikelyPrice) < 0:
			p.note(key+"price.input", "this looks like the price of one token; write that of a million")
		case d.Model != "" && unpriced != nil:
			p.note(key+"model", "the file has no price for it; unless the cluster has one, add price: {input: N, output: N}")
		case d.Model == "" && d.Provider != "" && len(p.Providers) > 1 && !gateway.IsKnownProvider(d.Provider):
			p.note(key+"provider", "Creto does not know this provider, so it gets the prompts for every model that no other entry serves; check the spelling")
		}
	}
}

// addDefaults completes the keys of a provider's entry for gateway.yaml.
func (p *Provider) addDefaults(keys map[string]any) {
	setDefault := func(key string, value any) {
		if keys[key] == nil && value != "" {
			keys[key] = value
		}
	}
	delete(keys, "price")
	if p.Price != nil {
		keys["provider"] = p.priceProvider()
	}
	setDefault("hosted_search", true)
	setDefault("own_models_only", true)
	if p.Platform == "" { // a platform has its own default
		setDefault("provider", p.HostProvider())
	}
}
