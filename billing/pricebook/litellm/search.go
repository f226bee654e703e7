package litellm

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

const searchKey = "search_context_cost_per_query"

// toolFeeKey starts the keys that addSearchToolFees adds to an entry. The tool's name follows.
const toolFeeKey = "creto_search_fee_"

// usualSearchPrice returns the most common search price among a provider's selected models, or nil.
func usualSearchPrice(list map[string]entry, provider string, selected func(entry) bool) (usual json.RawMessage) {
	uses := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(list)) {
		if e := list[name]; e.text("litellm_provider") == provider && len(e[searchKey]) > 0 && selected(e) {
			text := string(e[searchKey])
			if uses[text]++; uses[text] > uses[string(usual)] {
				usual = e[searchKey]
			}
		}
	}
	return usual
}

// canSearch reports whether an entry is one of a provider's models that can have a search tool.
func (e entry) canSearch(provider string) bool {
	return e.text("litellm_provider") == provider && (e.text("mode") == "chat" || e.text("mode") == "responses")
}

func (e entry) reasons() bool { return string(e["supports_reasoning"]) == "true" }

// addSearchPrices gives a provider's usual price of a web search to its models that are listed
// without one. Anthropic and OpenAI price the tool, not the model.
func addSearchPrices(list map[string]entry, provider string, note func(what, model string)) {
	usual := usualSearchPrice(list, provider, func(entry) bool { return true })
	if usual == nil {
		return
	}
	// An alias shares its entry, so the names are collected before any entry changes.
	lacking := slices.DeleteFunc(slices.Sorted(maps.Keys(list)), func(name string) bool {
		return !list[name].canSearch(provider) || len(list[name][searchKey]) > 0
	})
	for _, name := range lacking {
		list[name][searchKey] = usual
		note("no price for web search, so the most common one of "+provider+" applies", name)
	}
}

// addSearchToolFees gives OpenAI's models without reasoning a fee for each search tool. OpenAI charges
// one fee for web_search on every model, and for web_search_preview on reasoning models. The preview
// costs more on the other models, and that is the one fee that the list has for them.
func addSearchToolFees(list map[string]entry) {
	standard := usualSearchPrice(list, "openai", entry.reasons)
	preview := usualSearchPrice(list, "openai", func(e entry) bool { return !e.reasons() })
	for _, e := range list {
		if !e.canSearch("openai") || e.reasons() {
			continue
		}
		e[toolFeeKey+genai.WebSearch] = standard
		if len(e[searchKey]) == 0 {
			e[toolFeeKey+genai.WebSearchPreview] = preview
		}
	}
}

// withSearchTools adds rates for each search tool whose fee is not the model's listed one.
func withSearchTools(rates []price.Rate, e entry) ([]price.Rate, error) {
	listed := rates
	for _, tool := range []string{genai.WebSearch, genai.WebSearchPreview} {
		raw := searchSizes(e[toolFeeKey+tool])["search_context_size_medium"]
		if raw == nil || string(raw) == "null" {
			continue
		}
		fee, err := readPrice(searchKey, raw)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(listed, func(r price.Rate) bool { return r.Prices != nil && !r.Prices[kind.WebSearches].Equal(fee) }) {
			continue
		}
		for _, r := range listed {
			if r = narrow(r, genai.DimSearchTool, tool); r.Prices != nil {
				r.Prices[kind.WebSearches] = fee
			}
			rates = append(rates, r)
		}
	}
	return rates, nil
}

// searchSizes returns the prices of a search by context size. A single price is that of the default size.
func searchSizes(raw json.RawMessage) (sizes entry) {
	if raw != nil && json.Unmarshal(raw, &sizes) != nil {
		return entry{"search_context_size_medium": raw}
	}
	return sizes
}
