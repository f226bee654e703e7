// Package litellm converts LiteLLM's price list, model_prices_and_context_window.json, to a price
// book for the meters and dimensions that package genai records.
package litellm

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/cloudprice"
	"github.com/creto-systems/creto/meter/price"
)

// MaxSize is the size limit of a price list, in bytes.
const MaxSize = 32 << 20

// entry is one model of the list, or one of its ranges.
type entry map[string]json.RawMessage

func (e entry) text(key string) string {
	var s string
	_ = json.Unmarshal(e[key], &s) // any other type counts as absent
	return s
}

// IsList reports whether text is a LiteLLM price list and not, for example, a price book.
func IsList(text []byte) bool {
	var list map[string]json.RawMessage
	if len(text) > MaxSize || json.Unmarshal(text, &list) != nil {
		return false
	}
	for _, raw := range list {
		var e entry
		if json.Unmarshal(raw, &e) != nil {
			continue
		}
		for key := range e {
			if _, isPrice := parseKey(key); isPrice || key == "litellm_provider" || key == "tiered_pricing" {
				return true
			}
		}
	}
	return false
}

// Convert turns a price list into a checked price book in US dollars, with a ceiling for models
// that the list lacks. Each note names something that was left out or assumed.
func Convert(text []byte, id string, effective time.Time) (book *price.Book, notes []string, err error) {
	list, err := parseList(text)
	if err != nil {
		return nil, nil, err
	}
	table := &price.ModelTable{Fallbacks: Fallbacks(), Providers: providers(list)}
	omitted := omissions{}
	addSearchToolFees(list) // first, because it needs to know which fees the list has
	addSearchPrices(list, "anthropic", omitted.add)
	addSearchPrices(list, "openai", omitted.add)
	rowOf := map[string]int{} // by the encoding of the rates
	for _, name := range slices.Sorted(maps.Keys(list)) {
		e := resolveAlias(list, name)
		rates, err := ratesOf(e, effective, func(what string) { omitted.add(what, name) })
		if err != nil {
			return nil, nil, fmt.Errorf("model %q: %w", name, err)
		}
		key, err := json.Marshal(rates)
		if err != nil {
			return nil, nil, err
		}
		row, ok := rowOf[string(key)]
		if !ok {
			row = len(table.Models)
			rowOf[string(key)] = row
			table.Models = append(table.Models, price.Model{Rates: rates})
		}
		table.Models[row].Names = append(table.Models[row].Names, name)
	}
	book = &price.Book{ID: id, Currency: "USD", Effective: effective.UTC().Truncate(time.Second)}
	if err := book.SetModels(table); err != nil {
		return nil, nil, err
	}
	if len(book.Charges) == 0 {
		return nil, nil, errors.New("no model has a price that can be imported; is this LiteLLM's model_prices_and_context_window.json?")
	}
	book.AddTableCeilings()
	// Parsing applies every limit, so the book is certain to load wherever it is sent.
	if book, err = price.ParseBook(book.Canonical()); err != nil {
		return nil, nil, err
	}
	return book, omitted.notes(), nil
}

func parseList(text []byte) (map[string]entry, error) {
	if len(text) > MaxSize {
		return nil, fmt.Errorf("price list is larger than %d MiB", MaxSize>>20)
	}
	var raw map[string]json.RawMessage
	if err := json.Unmarshal(text, &raw); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(text[:syntax.Offset], []byte("\n")), err)
		}
		return nil, errors.New("a LiteLLM price list is a JSON object with one entry per model")
	}
	// These two are documentation and routing rules.
	delete(raw, "sample_spec")
	delete(raw, "fallback_generalizations")
	list := make(map[string]entry, len(raw))
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		var e entry
		if json.Unmarshal(raw[name], &e) != nil {
			return nil, fmt.Errorf("model %q: got %.40s, want an object with prices", name, raw[name])
		}
		list[name] = e
	}
	for _, name := range slices.Sorted(maps.Keys(raw)) {
		var aliases []string
		_ = json.Unmarshal(list[name]["aliases"], &aliases) // optional
		for _, alias := range aliases {
			if _, taken := list[alias]; !taken {
				list[alias] = list[name]
			}
		}
	}
	return list, nil
}

// resolveAlias follows alias_of. A broken or circular alias ends at an entry without prices.
func resolveAlias(list map[string]entry, name string) entry {
	const maxAliases = 8
	e := list[name]
	for i := 0; i < maxAliases && e.text("alias_of") != ""; i++ {
		e = list[e.text("alias_of")]
	}
	return e
}

// providerPrefixes maps OpenTelemetry's provider names, current and earlier, to LiteLLM's prefixes.
var providerPrefixes = map[string][]string{
	"aws.bedrock":        {"bedrock", "bedrock_converse"},
	"az.ai.inference":    {"azure_ai"},
	"az.ai.openai":       {"azure"},
	"azure.ai.inference": {"azure_ai"},
	"azure.ai.openai":    {"azure"},
	"bedrock_converse":   {"bedrock_converse", "bedrock"},
	"cohere":             {"cohere", "cohere_chat"},
	"gcp.gemini":         {"gemini"},
	"gcp.gen_ai":         {"gemini", "vertex_ai"},
	"gcp.vertex_ai":      {"vertex_ai"},
	"google":             {"gemini", "vertex_ai"},
	"ibm.watsonx.ai":     {"watsonx"},
	"mistral_ai":         {"mistral", "codestral"},
	"models":             {"gemini"}, // Gemini names a model "models/NAME"
	"moonshot_ai":        {"moonshot"},
	"x_ai":               {"xai"},
}

// providers adds to providerPrefixes the providers whose models are listed without their name as
// the prefix, so that "openai/NAME" finds "NAME".
func providers(list map[string]entry) map[string][]string {
	out := map[string][]string{}
	for provider, prefixes := range providerPrefixes {
		out[provider] = slices.Clone(prefixes)
	}
	for _, name := range slices.Sorted(maps.Keys(list)) {
		provider := list[name].text("litellm_provider")
		if strings.HasPrefix(provider, "vertex_ai-") { // a family of Vertex AI models
			provider = "vertex_ai"
		}
		prefix, _, prefixed := strings.Cut(name, "/")
		if prefixed && prefix == "vertex_ai" {
			out[cloudprice.RegionalVertex] = []string{prefix}
		}
		if provider == "" || prefix == provider {
			continue
		}
		if out[provider] == nil {
			out[provider] = []string{provider}
		}
		if prefixed && prefix == strings.ReplaceAll(provider, "_", "-") && !slices.Contains(out[provider], prefix) {
			out[provider] = append(out[provider], prefix)
		}
	}
	return out
}

// omissions holds the models that lost something in the conversion, by what they lost.
type omissions map[string][]string

func (o omissions) add(what, model string) {
	if models := o[what]; len(models) == 0 || models[len(models)-1] != model {
		o[what] = append(models, model)
	}
}

func (o omissions) notes() []string {
	var out []string
	for _, what := range slices.Sorted(maps.Keys(o)) {
		if models := o[what]; len(models) == 1 {
			out = append(out, fmt.Sprintf("%s (%s)", what, models[0]))
		} else {
			out = append(out, fmt.Sprintf("%s (%d models, such as %s)", what, len(models), models[0]))
		}
	}
	return out
}
