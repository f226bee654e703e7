package gateway

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/billing/pricebook/models"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

// usage is what a provider counted, and its cost.
type usage struct {
	quantities map[string]uint64
	dims       map[string]string
	cost       uint64
	note       string          // set if another model answered
	items      []kind.CallItem // set if several models are billed
	// fallbackPrices are those of the billed models other than the requested one.
	fallbackPrices []*fallbackPrice
}

// bill prices a call at the rates of the model that served it, if the book has them.
func (b *book) bill(t target, call genai.Call) (usage, error) {
	served := call.Model
	entry, err := b.entry(t)
	if err != nil {
		return usage{}, err
	}
	requested, err := b.priceAs(entry, call)
	if served == "" || served == t.model || served == t.UpstreamModel {
		return requested, err
	}
	name, same := "", t.answersAs(served)
	if !t.Local { // a model costs less on one's own server than at its vendor
		name = b.servedName(t, entry, served)
	}
	if name == "" {
		if !same {
			requested.note = fmt.Sprintf("served by model %s, which has no price here; priced as the requested model", served)
		}
		return requested, err
	}
	actual, actualErr := b.priceAs(cloudprice.Entry{Provider: entry.Provider, Model: name, Geo: entry.Geo}, call)
	// An Azure deployment runs one snapshot, and Azure charges for that one.
	if same && t.Platform == PlatformAzure && sameModel(served, entry.Model) && err == nil && actualErr == nil && actual.cost > requested.cost {
		same = b.cloud().Negotiated(entry)
	}
	switch {
	case same:
		if _, date := models.Split(served); date != "" && actualErr == nil && actual.cost != requested.cost {
			requested.note = fmt.Sprintf("served by snapshot %s, which has another price; priced as the requested model", served)
		}
		return requested, err
	case actualErr != nil:
		return usage{}, fmt.Errorf("served by model %s: %w", served, actualErr)
	case err == nil && actual.cost == requested.cost:
		requested.note = fmt.Sprintf("served by model %s at the same price", served)
		return requested, nil
	}
	actual.dims[kind.DimRequestedModel] = entry.Model
	actual.note = fmt.Sprintf("served by model %s, and priced as that model", served)
	return actual, nil
}

func (b *book) priceAs(entry cloudprice.Entry, call genai.Call) (usage, error) {
	call.Provider, call.Model, call.InferenceGeo = entry.Provider, entry.Model, cmp.Or(entry.Geo, call.InferenceGeo)
	u := usage{quantities: map[string]uint64{}, dims: dimsOf(&call)}
	for _, q := range call.Quantities() {
		u.quantities[q.Meter] = q.N
	}
	var err error
	u.cost, err = money.Cost(b.Book, u.quantities, u.dims)
	if e, ok := errors.AsType[*price.UnpricedError](err); ok {
		return usage{}, fmt.Errorf("the price book has no price for %s (%d used)", e.Meter, u.quantities[e.Meter])
	}
	if err != nil {
		return usage{}, errors.New("the price book cannot price the usage")
	}
	return u, nil
}

func dimsOf(call *genai.Call) map[string]string {
	dims := map[string]string{}
	for _, d := range call.Dims() {
		dims[d.Name] = d.Value
	}
	return dims
}
