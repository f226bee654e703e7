package billing

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// maxPriceList bounds the lists of others, of which one has more than three thousand models.
const maxPriceList = 32 << 20

// priceLists read lists of prices. What they leave out they say, a line for each kind of it.
var priceLists = map[string]func(b []byte) (list []price.Charge, left []string, err error){
	"litellm": readModelMap,
	"csv":     readPriceCSV,
}

// tokenMeters says which standard meter a price of LiteLLM's map is for.
var tokenMeters = map[string]string{
	"input_cost_per_token":                      kind.TokensInput,
	"cache_read_input_token_cost":               kind.TokensCacheRead,
	"cache_creation_input_token_cost":           kind.TokensCacheWrite,
	"cache_creation_input_token_cost_above_1hr": kind.TokensCacheWriteHour,
	"input_cost_per_audio_token":                kind.TokensAudioInput,
	"output_cost_per_token":                     kind.TokensOutput,
	"output_cost_per_reasoning_token":           kind.TokensReasoning,
	"output_cost_per_audio_token":               kind.TokensAudioOutput,
	"output_cost_per_image":                     "images",
}

// plainPrices says what the map leaves out: a model that can do something and has no price for it charges what plain tokens cost.
var plainPrices = []struct{ can, meter, as string }{
	{"supports_prompt_caching", kind.TokensCacheRead, kind.TokensInput},
	{"supports_prompt_caching", kind.TokensCacheWrite, kind.TokensInput},
	{"supports_audio_input", kind.TokensAudioInput, kind.TokensInput},
	{"supports_reasoning", kind.TokensReasoning, kind.TokensOutput},
	{"supports_audio_output", kind.TokensAudioOutput, kind.TokensOutput},
}

// readModelMap reads LiteLLM's model_prices_and_context_window.json. A price of 0 there can mean that nobody knows it, so it is
// left to the ceiling.
func readModelMap(b []byte) (list []price.Charge, left []string, err error) {
	var models map[string]map[string]json.RawMessage
	if err := json.Unmarshal(b, &models); err != nil {
		return nil, nil, err
	}
	unknown := map[string]int{}
	for _, model := range slices.Sorted(maps.Keys(models)) {
		if model == "sample_spec" {
			continue
		}
		prices := map[string]price.Decimal{}
		add := func(meter string, p price.Decimal) {
			prices[meter] = p
			list = append(list, price.Charge{ID: model + " " + meter, Meter: meter, Where: map[string][]string{kind.DimModel: {model}}, Tiers: []price.Tier{{Price: &p}}})
		}
		for _, key := range slices.Sorted(maps.Keys(models[model])) {
			if !strings.Contains(key, "cost") {
				continue
			}
			meter := tokenMeters[key]
			if meter == "" {
				unknown[key]++
				continue
			}
			var p price.Decimal
			if err := json.Unmarshal(models[model][key], &p); err != nil || p.Sign() <= 0 {
				unknown[key+" without a positive price"]++
				continue
			}
			add(meter, p)
		}
		for _, f := range plainPrices {
			if p, priced := prices[f.as]; priced && prices[f.meter].IsZero() && string(models[model][f.can]) == "true" {
				add(f.meter, p)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(unknown)) {
		left = append(left, fmt.Sprintf("%s (%d models)", key, unknown[key]))
	}
	return list, left, nil
}

// withCeilings adds to each meter the dearest price that it has, as its ceiling.
func withCeilings(list []price.Charge) []price.Charge {
	dearest := map[string]price.Tier{}
	for _, c := range list {
		if have, ok := dearest[c.Meter]; !ok || each(have).Less(each(c.Tiers[0])) {
			dearest[c.Meter] = c.Tiers[0]
		}
	}
	for _, meter := range slices.Sorted(maps.Keys(dearest)) {
		list = append(list, price.Charge{ID: "any other " + meter, Meter: meter, Ceiling: true, Tiers: []price.Tier{dearest[meter]}})
	}
	return list
}

// each is what one unit costs.
func each(t price.Tier) price.Decimal {
	if t.Per == nil {
		return *t.Price
	}
	if t.Per.Sign() <= 0 {
		return price.Decimal{} // the check of the book says it
	}
	return t.Price.Quo(*t.Per)
}
