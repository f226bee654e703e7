package litellm

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// Limits are a model's token limits. Zero means that the list states none.
type Limits struct {
	Input, Output uint64
	// Provider is set if the list has the name without a prefix.
	Provider string
}

// ModelLimits returns the limits in a price list, by the names that a call to the provider can use.
// Names resolve as they do for prices. A name is left out if it matches entries with different limits.
func ModelLimits(text []byte, provider string) (map[string]Limits, error) {
	list, err := parseList(text)
	if err != nil {
		return nil, err
	}
	// A model table with one row for each pair of limits resolves the names.
	table := &price.ModelTable{Providers: providers(list)}
	rowOf, byName := map[Limits]int{}, map[string]Limits{}
	for _, name := range slices.Sorted(maps.Keys(list)) {
		e := resolveAlias(list, name)
		limits := Limits{Input: e.count("max_input_tokens"), Output: e.count("max_output_tokens")}
		row, ok := rowOf[limits]
		if !ok {
			row = len(table.Models)
			rowOf[limits], table.Models = row, append(table.Models, price.Model{})
		}
		byName[name], table.Models[row].Names = limits, append(table.Models[row].Names, name)
	}
	var book price.Book
	if err := book.SetModels(table); err != nil {
		return nil, err
	}
	aliases := map[string][]string{} // the providers that use each prefix
	for alias, prefixes := range table.Providers {
		for _, prefix := range prefixes {
			aliases[prefix] = append(aliases[prefix], alias)
		}
	}
	out := map[string]Limits{}
	for name, e := range list {
		prefix, short, ok := strings.Cut(name, "/")
		if !ok {
			prefix, short = e.text("litellm_provider"), name
		}
		spellings := []string{name, short}
		for _, alias := range aliases[prefix] {
			spellings = append(spellings, alias+"/"+short)
		}
		for _, spelling := range spellings {
			if m, _ := book.ModelTable.Lookup(provider, spelling); m != nil && byName[m.Names[0]] != (Limits{}) {
				out[spelling] = byName[m.Names[0]]
			}
		}
	}
	if len(out) == 0 { // callers take that for a list without limits
		return out, nil
	}
	for name, e := range list {
		if provider := e.text("litellm_provider"); provider != "" && !strings.Contains(name, "/") {
			out[name] = Limits{out[name].Input, out[name].Output, provider}
		}
	}
	return out, nil
}

// count returns a whole number of the entry. Any other value counts as absent.
func (e entry) count(key string) uint64 {
	var n uint64
	if json.Unmarshal(e[key], &n) != nil {
		return 0
	}
	return n
}
