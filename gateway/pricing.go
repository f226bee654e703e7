package gateway

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// priceEndpoint returns the settings that decide a deployment's prices and where its calls run.
func (d *DeploymentConfig) priceEndpoint() cloudprice.Endpoint {
	e := cloudprice.Endpoint{Platform: d.Platform, Provider: d.Provider, Region: d.Region, DeploymentType: d.DeploymentType}
	// Bedrock's OpenAI-compatible endpoint accepts inference profiles too.
	if d.Platform == "" && d.Credentials == cloudauth.AWS && slices.Contains([]string{"", "bedrock", "bedrock-mantle"}, d.AWS.Service) {
		e.Platform, e.Region = cloudprice.Bedrock, cmp.Or(d.AWS.Region, d.Region)
	}
	return e
}

// checkPricing checks deployment_type.
func (d *DeploymentConfig) checkPricing() error { return d.priceEndpoint().Check() }

func (b *book) cloud() *cloudprice.Index {
	b.indexOnce.Do(func() { b.index = cloudprice.NewIndex(b.Book) })
	return b.index
}

// entry returns the dimensions under which the target's calls are reserved and charged.
func (b *book) entry(t target) (cloudprice.Entry, error) {
	e := t.priceEndpoint()
	if e.Platform == "" { // needs no index
		host, _ := cloudprice.ParseOpenAIHost(t.URL)
		return cloudprice.Entry{Provider: t.Provider, Model: t.model, Geo: host.Geo}, nil
	}
	return b.cloud().Resolve(e, t.model, t.UpstreamModel)
}

// prices reports whether the book has an input price for the target.
func (b *book) prices(t target) bool {
	entry, err := b.entry(t)
	return err == nil && b.lists(entry.Provider, entry.Model)
}

// modelsOf returns the names that a deployment without a model serves and the book prices.
func (b *book) modelsOf(d *deployment) []string {
	return slices.DeleteFunc(b.models(d.Provider), func(name string) bool {
		t := target{deployment: d, model: name}
		return !b.prices(t) || len(b.servers([]member{{target: t}})) == 0
	})
}

// unresolvedError explains an error of entry to the caller.
func (b *book) unresolvedError(t target, err error) *wire.Error {
	e := permanent(http.StatusBadRequest, "model_not_priced", "Price book %q cannot price model %q: %s.", b.ID, t.model, err)
	if cause, ok := errors.AsType[*cloudprice.Error](err); ok && cause.Missing != "" {
		e.Message += " " + priceAdvice(cause.Missing)
	}
	e.Param = "model"
	return e
}

var (
	// unpricedTiers need no price of their own. They select the standard tier or prepaid capacity.
	unpricedTiers = []string{"standard_only", "reserved", "scale"}
	// surchargedModel matches OpenAI's models since March 2026, which cost more on a regional host.
	surchargedModel = regexp.MustCompile(`^(openai/)?gpt-(5\.([4-9]|[1-9][0-9])|[6-9])`)
)

// applyPricedChoices refuses a tier, speed or region that the book would charge at the standard price.
func (g *Gateway) applyPricedChoices(x *exchange, t target) *wire.Error {
	request := x.request
	if tier := t.headerTier(x); tier != "" {
		request = request.WithHeaderTier(tier)
	}
	missing := g.books.current.Load().unpricedChoices(t, request)
	if len(missing) > 0 && g.refreshBook(x.r.Context(), x.start) == nil {
		missing = g.books.current.Load().unpricedChoices(t, request)
	}
	if len(missing) > 0 {
		return permanent(http.StatusBadRequest, "model_not_priced",
			"Price book %q has no price for %s %.64q of model %q. An administrator can import a newer price list or add a charge with that %[2]s. If it costs no more, the gateway's operator can list %[2]s in allow_fields for deployment %[5]q.",
			g.books.current.Load().ID, missing[0].Name, missing[0].Value, t.model, t.Name)
	}
	x.request = request
	return nil
}

// unpricedChoices returns the dimensions of a request on a target that have no price of their own.
func (b *book) unpricedChoices(t target, req *wire.Request) (missing []kind.Dim) {
	entry, err := b.entry(t)
	if err != nil || t.Local {
		return nil
	}
	choices := req.Choices()
	call := genai.Call{ServiceTier: choices.Tier, Speed: choices.Speed, InferenceGeo: genai.Option(choices.Geo)}
	if slices.Contains(unpricedTiers, call.ServiceTier) {
		call.ServiceTier = ""
	}
	if t.host().Wraps(req.API) { // the deployment selects the region there
		call.InferenceGeo = ""
	} else if entry.Geo != "" && t.Platform == "" && surchargedModel.MatchString(t.model) {
		call.InferenceGeo = entry.Geo
	}
	for _, d := range call.Dims() {
		if !slices.Contains(t.AllowFields, d.Name) && b.ignores(entry, d) {
			missing = append(missing, d)
		}
	}
	return missing
}

// ignores reports whether an entry has a price above zero, and none that names a dimension's value.
func (b *book) ignores(entry cloudprice.Entry, d kind.Dim) bool {
	dims := dimsOf(&genai.Call{Provider: entry.Provider, Model: entry.Model, InferenceGeo: entry.Geo})
	dims[d.Name] = d.Value
	if unit, err := money.UnitPrice(b.Book, kind.TokensInput, dims); err != nil || unit.Sign() == 0 {
		return false
	}
	if c, _ := b.Find(kind.TokensInput, dims); !c.FromTable || b.ModelTable == nil { // a book's own charge applies in every location
		return d.Name != kind.DimInferenceGeo && c.Where[d.Name] == nil
	}
	m, _ := b.ModelTable.Lookup(entry.Provider, entry.Model)
	return m != nil && !slices.ContainsFunc(m.Rates, func(r price.Rate) bool { return slices.Contains(r.Where[d.Name], d.Value) })
}
