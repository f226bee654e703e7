package litellm

import (
	"maps"
	"slices"
)

const searchKey = "search_context_cost_per_query"

// addSearchPrices gives a provider's usual price of a web search to its models that are listed
// without one. Anthropic and OpenAI price the tool, not the model.
func addSearchPrices(list map[string]entry, provider string, note func(what, model string)) {
	var usual string
	var lacking []string
	uses := map[string]int{}
	for _, name := range slices.Sorted(maps.Keys(list)) {
		e := list[name]
		switch text := string(e[searchKey]); {
		case e.text("litellm_provider") != provider:
		case text != "":
			uses[text]++
			if uses[text] > uses[usual] {
				usual = text
			}
		case e.text("mode") == "chat" || e.text("mode") == "responses":
			lacking = append(lacking, name)
		}
	}
	if usual == "" {
		return
	}
	for _, name := range lacking {
		list[name][searchKey] = []byte(usual)
		note("no price for web search, so the most common one of "+provider+" applies", name)
	}
}
