package cloudprice

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/meter/price"
)

const (
	// RegionalGeo is the inference_geo of a call to a Vertex AI endpoint other than the global one.
	RegionalGeo = "regional"
	// RegionalVertex is a provider in the model table of every book that was imported with Vertex
	// AI's regional prices. Books from earlier importers lack both.
	RegionalVertex = "vertex_ai/regional"
)

// An Entry holds the dimensions that select a call's prices. If a location has its own entry, such
// as "azure/eu/gpt-4o", the location is part of Provider, so that Model is the same everywhere.
type Entry struct{ Provider, Model, Geo string }

func (e Entry) dims() map[string]string {
	return map[string]string{kind.DimProvider: e.Provider, kind.DimModel: e.Model}
}

// An Error says why no entry of the book is known to be right.
type Error struct {
	Cause   string
	Missing string // the name to add to the book, if that is the fix
	Listed  string // the model's name, if the book lists it for other regions
}

func (e *Error) Error() string { return e.Cause }

// An Index resolves names in one price book. It is safe for concurrent use.
type Index struct {
	book     *price.Book
	names    map[string]bool     // of the model table
	prefixes map[string]bool     // the first segments of those names
	variants map[string][]string // by Bedrock foundation model: its names in all profiles and regions
}

// NewIndex indexes a book, which must not change afterwards.
func NewIndex(book *price.Book) *Index {
	x := &Index{book: book, names: map[string]bool{}, prefixes: map[string]bool{}, variants: map[string][]string{}}
	if book.ModelTable == nil {
		return x
	}
	for _, m := range book.ModelTable.Models {
		for _, name := range m.Names {
			x.names[name] = true
			parts := strings.Split(name, "/")
			if len(parts) > 1 {
				x.prefixes[parts[0]] = true
			}
			if len(parts) == 1 || len(parts) == 3 && parts[0] == Bedrock && strings.Contains(parts[1], "-") {
				if base := parseBedrockID(parts[len(parts)-1]).base; base != "" {
					x.variants[base] = append(x.variants[base], name)
				}
			}
		}
	}
	return x
}

// Resolve returns the entry for calls of a model. If upstream is not empty, it is sent in place of
// model. The book need not list the result; see Lists. Any error is an *Error.
func (x *Index) Resolve(e Endpoint, model, upstream string) (entry Entry, err error) {
	switch {
	case e.Platform == "":
		return Entry{Provider: e.Provider, Model: model}, nil
	case upstream != "" && strings.Contains(model, "/") && x.names[model]: // the operator chose the entry
		entry = Entry{Provider: e.Provider, Model: model}
	case e.Platform == Bedrock:
		entry, err = x.resolveBedrock(e, model, upstream)
	case e.Platform == Azure:
		entry, err = x.resolveAzure(e, model)
	default:
		entry, err = x.resolveGoogle(e, model)
		if upstream != "" && (err != nil || !x.Lists(entry)) {
			if sent, sentErr := x.resolveGoogle(e, upstream); sentErr == nil && x.Lists(sent) {
				entry, err = sent, nil
			}
		}
	}
	if err != nil || e.Platform != Vertex || e.Region == Global {
		return entry, err
	}
	if x.lacksRegionalVertex(e) && x.Lists(entry) && !x.charged(entry) {
		return Entry{}, &Error{Cause: "the book was imported without Vertex AI's regional prices. Import the list again, or use the region global"}
	}
	entry.Geo = RegionalGeo
	return entry, nil
}

func (x *Index) resolveGoogle(e Endpoint, model string) (Entry, error) {
	model = strings.TrimPrefix(model, "models/")
	if e.Platform == Vertex { // LiteLLM lists Google's own models on Vertex AI without a prefix
		if name := strings.TrimPrefix(model, "google/"); strings.HasPrefix(name, "gemini-") {
			return Entry{Provider: e.Provider, Model: name}, nil
		}
		if !strings.HasPrefix(model, "claude-") && !strings.Contains(model, "/") {
			return Entry{Provider: e.Provider, Model: model}, nil
		}
	}
	return x.ownEntry(e, model)
}

func (x *Index) resolveAzure(e Endpoint, model string) (Entry, error) {
	if cmp.Or(e.DeploymentType, Global) == Global {
		for _, location := range []string{Global, "global-standard"} {
			if entry, ok := x.located(e, location, model); ok && !x.hasOwn(e, model) {
				return entry, nil
			}
		}
		return x.ownEntry(e, model)
	}
	if entry, ok := x.located(e, e.Region, model); ok {
		return entry, nil
	}
	if entry := (Entry{Provider: e.Provider, Model: model}); !x.knows(e) || x.charged(entry) {
		return entry, nil
	}
	return Entry{}, &Error{Cause: "it has no price for " + e.DeploymentType + " deployments in " + e.Region, Missing: x.prefix(e) + "/" + e.Region + "/" + model}
}

// ownEntry refuses a name that only another provider lists, unless the book has no names of the
// endpoint's provider at all.
func (x *Index) ownEntry(e Endpoint, model string) (Entry, error) {
	if x.knows(e) && !x.hasOwn(e, model) {
		return Entry{}, &Error{Cause: "it has no price for that name on " + e.Platform, Missing: x.prefix(e) + "/" + model}
	}
	return Entry{Provider: e.Provider, Model: model}, nil
}

// located returns a model's entry for one location, if the book has it.
func (x *Index) located(e Endpoint, location, model string) (Entry, bool) {
	entry := Entry{Provider: x.prefix(e) + "/" + location, Model: model}
	c, err := x.book.Find(kind.TokensInput, entry.dims())
	return entry, x.hasEntry(entry, entry.Provider) || err == nil && slices.Contains(c.Where[kind.DimProvider], entry.Provider)
}

// prefix returns the first segment of the names of the endpoint's provider.
func (x *Index) prefix(e Endpoint) string {
	if t := x.book.ModelTable; t != nil {
		for _, prefix := range t.Providers[e.Provider] {
			if x.prefixes[prefix] {
				return prefix
			}
		}
	}
	return e.Provider
}

// knows reports whether the model table has any names of the endpoint's provider.
func (x *Index) knows(e Endpoint) bool {
	return x.prefixes[x.prefix(e)] || e.Platform == Bedrock && len(x.variants) > 0
}

// hasOwn reports whether a model has a price that is meant for the endpoint's provider.
func (x *Index) hasOwn(e Endpoint, model string) bool {
	entry := Entry{Provider: e.Provider, Model: model}
	return x.hasEntry(entry, x.prefix(e)) || x.charged(entry)
}

// hasEntry reports whether the model table has an entry's model, or a family that covers it, directly
// under a prefix.
func (x *Index) hasEntry(entry Entry, prefix string) bool {
	if x.names[prefix+"/"+entry.Model] {
		return true
	}
	family, ok := x.book.FamilyOf(entry.Provider, entry.Model)
	return ok && path.Dir(family.Newest) == path.Dir(prefix+"/"+entry.Model)
}

func (x *Index) lacksRegionalVertex(e Endpoint) bool {
	t := x.book.ModelTable
	return x.knows(e) && t.Providers["gcp.vertex_ai"] != nil && t.Providers[RegionalVertex] == nil
}

// charged reports whether one of the book's own charges names the entry's model.
func (x *Index) charged(entry Entry) bool {
	c, err := x.book.Find(kind.TokensInput, entry.dims())
	return err == nil && !c.FromTable && len(c.Where[kind.DimModel]) > 0
}

// Negotiated reports whether one of the book's own charges, for any meter, names the entry's model.
func (x *Index) Negotiated(entry Entry) bool {
	for i := range x.book.Charges {
		if c := &x.book.Charges[i]; !c.FromTable && slices.Contains(c.Where[kind.DimModel], entry.Model) {
			return true
		}
	}
	return false
}

// Lists reports whether the book has an input price for an entry.
func (x *Index) Lists(entry Entry) bool {
	_, err := money.UnitPrice(x.book, kind.TokensInput, entry.dims())
	return err == nil
}

// NameUnder returns the model name that selects an entry's prices for another provider value. It
// fails if the book does not name the entry.
func (x *Index) NameUnder(provider string, entry Entry) (string, bool) {
	if x.charged(Entry{Provider: provider, Model: entry.Model}) {
		return entry.Model, true
	}
	t := x.book.ModelTable
	if t == nil || !x.Lists(entry) {
		return "", false
	}
	want, _ := t.Lookup(entry.Provider, entry.Model)
	for _, name := range []string{entry.Model, entry.Provider + "/" + entry.Model} {
		if m, _ := t.Lookup(provider, name); m != nil && m == want {
			return name, true
		}
	}
	return "", false
}

// anyCostsMore reports whether any of the table's names has a higher input or output price than an entry.
func (x *Index) anyCostsMore(entry Entry, names []string) bool {
	for _, meter := range []string{kind.TokensInput, kind.TokensOutput} {
		own, err := money.UnitPrice(x.book, meter, entry.dims())
		if err != nil {
			continue
		}
		for _, name := range names {
			if other, err := money.UnitPrice(x.book, meter, Entry{Model: name}.dims()); x.names[name] && err == nil && other.Cmp(own) > 0 {
				return true
			}
		}
	}
	return false
}
