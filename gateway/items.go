package gateway

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

// billItems prices a call in which the provider ran other models than the requested one. Unlike in
// bill, the provider has said what each model used, so none can be priced as the requested model.
func (b *book) billItems(t target, calls []genai.Call) (usage, error) {
	requested, err := b.entry(t)
	if err != nil {
		return usage{}, err
	}
	sum := usage{quantities: map[string]uint64{}}
	var models []string
	for _, call := range calls {
		if len(call.Quantities()) == 0 {
			continue
		}
		entry, fallback := b.itemEntry(t, requested, call.Model)
		if entry.Model == "" {
			return usage{}, fmt.Errorf("the call also used model %.100q, which has no price", call.Model)
		}
		u, err := b.priceAs(entry, call)
		if err != nil {
			return usage{}, fmt.Errorf("model %s: %w", entry.Model, err)
		}
		if entry.Model != requested.Model {
			u.dims[kind.DimRequestedModel] = requested.Model
		}
		for meter, n := range u.quantities {
			sum.quantities[meter] += n
		}
		if u.cost > kind.MaxAmount-sum.cost || len(sum.items) == kind.MaxCallItems {
			return usage{}, errors.New("the usage is too large to record")
		}
		sum.cost += u.cost
		sum.items = append(sum.items, kind.CallItem{Quantities: u.quantities, Dims: u.dims, Cost: u.cost})
		if models = append(models, entry.Model); fallback != nil {
			models[len(models)-1] += " (estimated price)"
			sum.fallbackPrices = append(sum.fallbackPrices, fallback)
		}
	}
	if len(sum.items) == 0 {
		return b.priceAs(requested, genai.Call{})
	}
	sum.dims = maps.Clone(sum.items[0].Dims)
	if note := "priced by model: " + strings.Join(models, ", "); len(note) <= kind.MaxCallReason {
		sum.note = note
	}
	if len(sum.items) == 1 {
		sum.items = nil
	}
	return sum, nil
}

// itemEntry returns the entry for a model that a response itemizes, and its fallback price unless it
// is the requested model. The entry has no model if the book cannot price it.
func (b *book) itemEntry(t target, requested cloudprice.Entry, model string) (cloudprice.Entry, *fallbackPrice) {
	if model == "" || t.answersAs(model) {
		return requested, nil
	}
	entry := requested
	// A cloud's response has the vendor's name for the model, which does not select the cloud's family.
	if entry.Model = b.servedName(t, requested, model); entry.Model != "" || t.priceEndpoint().Platform != "" {
		return entry, nil
	}
	entry.Model = model
	if p := b.fallbackPriceOf(entry); p != nil {
		return entry, p
	}
	return cloudprice.Entry{}, nil
}
