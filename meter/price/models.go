package price

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// The dimensions by which a ModelTable finds a model.
const (
	dimModel    = "model"
	dimProvider = "provider"
)

const reasonNoRate = "the price book lists this model without a price for this usage"

// Bounds of a model table.
const (
	maxModelNames   = 100_000
	maxRates        = 200       // of one model
	maxTableMeters  = 64        // distinct meters
	maxTablePrices  = 1_000_000 // rates times meters
	maxTableCharges = 100_000   // distinct pairs of meter and price
)

// A ModelTable holds the unit prices of many models. It says what would otherwise take a charge for
// every model, name, meter and service tier. Attach it to a book with [Book.SetModels], and do not
// change it afterwards.
//
// A charge of the book overrides the table. A ceiling never applies to a model that the table
// lists: if the table has no price for its usage, that usage is unpriced.
type ModelTable struct {
	// Fallbacks maps a meter to the meter whose price applies when a rate has none for it.
	Fallbacks map[string]string `json:"fallbacks,omitempty"`
	// Providers maps a value of the provider dimension to the prefixes of that provider's model
	// names. Any other provider is its own prefix.
	Providers map[string][]string `json:"providers,omitempty"`
	Models    []Model             `json:"models"`
	// Families price later versions of some of the models, until the book lists them.
	Families []Family `json:"families,omitempty"`

	index *modelIndex
}

// A Model is a set of model names with the same prices. A name is "model" or "provider/model".
type Model struct {
	Names []string `json:"names"`
	// Of the rates that match, the one with the most dimensions applies, the first if several do.
	Rates []Rate `json:"rates,omitempty"`
}

// A Rate is a complete set of prices. It inherits nothing from the model's other rates.
type Rate struct {
	Where  map[string][]string `json:"where,omitempty"`
	Prices map[string]Decimal  `json:"prices,omitempty"` // of one unit, by meter
}

type modelIndex struct {
	byName   map[string]*Model
	bySuffix map[string]*Model        // by name without its provider; nil if providers' prices differ
	charge   map[*Rate]map[string]int // by meter: position among the table's charges
	charges  int
	encoding func() []byte   // canonical
	meters   map[string]bool // that the table can price
	lastHash atomic.Pointer[bookHash]

	families map[string]Family // by name
	fallback *ModelTable       // the families' prices; its charges are the last of this table's
}

// SetModels attaches a model table to the book. It appends to Charges one charge, marked FromTable,
// for each meter and price in the table. These charges are not part of the book's encoding.
func (b *Book) SetModels(t *ModelTable) error {
	if err := t.check(); err != nil {
		return err
	}
	x := &modelIndex{byName: map[string]*Model{}, bySuffix: map[string]*Model{}, charge: map[*Rate]map[string]int{}}
	for i := range t.Models {
		m := &t.Models[i]
		for _, name := range m.Names {
			if x.byName[name] != nil {
				return &BookError{Where: at("model_table.models", i) + ".names", Problem: fmt.Sprintf("%q is listed twice", name)}
			}
			x.byName[name] = m
			if _, suffix, ok := strings.Cut(name, "/"); ok {
				if other, seen := x.bySuffix[suffix]; seen && other != m {
					x.bySuffix[suffix] = nil
				} else {
					x.bySuffix[suffix] = m
				}
			}
		}
	}
	charges, err := t.charges(x)
	if err != nil {
		return err
	}
	estimates, err := t.indexFamilies(x)
	if err != nil {
		return err
	}
	charges = append(charges, estimates...)
	x.charges, x.meters = len(charges), map[string]bool{}
	for _, meter := range t.meters() {
		x.meters[meter] = true
	}
	table := *t
	table.index = x
	x.encoding = sync.OnceValue(func() []byte { return canonical(&table, nil) })
	b.ModelTable, b.Charges = &table, append(b.ownCharges(), charges...)
	return nil
}

// ownCharges returns a copy of the charges that do not come from the model table.
func (b *Book) ownCharges() []Charge {
	own := []Charge{}
	for i := range b.Charges {
		if !b.Charges[i].FromTable {
			own = append(own, b.Charges[i])
		}
	}
	return own
}

func (t *ModelTable) check() error {
	var c checker
	for meter, fallback := range t.Fallbacks {
		c.name("model_table.fallbacks", meter)
		c.name("model_table.fallbacks", fallback)
		for steps := 0; fallback != "" && c.err == nil; steps++ {
			c.that(steps < maxTableMeters, "model_table.fallbacks", "form a cycle")
			fallback = t.Fallbacks[fallback]
		}
	}
	for provider, prefixes := range t.Providers {
		c.name("model_table.providers", provider)
		c.names("model_table.providers."+provider, prefixes)
	}
	names, rates := 0, 0
	for i, m := range t.Models {
		where := at("model_table.models", i)
		names, rates = names+len(m.Names), rates+len(m.Rates)
		c.that(len(m.Names) > 0, where+".names", "no values")
		for _, name := range m.Names {
			c.name(where+".names", name)
		}
		c.that(len(m.Rates) <= maxRates, where+".rates", "more than 200")
		for j, r := range m.Rates {
			where := at(where+".rates", j)
			c.where(where+".where", r.Where)
			for meter, p := range r.Prices {
				c.name(where+".prices", meter)
				c.notNegative(where+".prices."+meter, &p)
			}
		}
	}
	meters := len(t.meters())
	c.that(names <= maxModelNames, "model_table", "more than 100,000 names")
	c.that(meters <= maxTableMeters, "model_table", "more than 64 meters")
	c.that(rates*meters <= maxTablePrices, "model_table", "more than 1,000,000 prices")
	return c.err
}

// meters returns the meters that the table can price, ascending.
func (t *ModelTable) meters() []string {
	set := map[string]bool{}
	for meter := range t.Fallbacks {
		set[meter] = true
	}
	for _, m := range t.Models {
		for _, r := range m.Rates {
			for meter := range r.Prices {
				set[meter] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(set))
}

// dimensions returns the dimensions that the table reads, each without values.
func (t *ModelTable) dimensions() map[string][]string {
	dims := map[string][]string{dimModel: nil, dimProvider: nil}
	for _, m := range t.Models {
		for _, r := range m.Rates {
			for name := range r.Where {
				dims[name] = nil
			}
		}
	}
	return dims
}

// charges makes one charge for each meter and price, and records in x which one each rate uses.
// Invoices name these charges, so their IDs and order must never change for a given table.
func (t *ModelTable) charges(x *modelIndex) ([]Charge, error) {
	var out []Charge
	dims, groupBy := t.dimensions(), []string{dimModel}
	for _, meter := range t.meters() {
		first, byPrice := len(out), map[string]int{}
		owner := map[int]*Model{} // of charges that are named after their only model
		for i := range t.Models {
			m := &t.Models[i]
			for j := range m.Rates {
				r := &m.Rates[j]
				p, ok := t.price(r, meter)
				if !ok {
					continue
				}
				text := p.String()
				n, seen := byPrice[text]
				if !seen {
					n = len(out)
					byPrice[text] = n
					c := Charge{ID: priceID(meter, p), Meter: meter, GroupBy: groupBy, Tiers: []Tier{{Price: &p}}, FromTable: true}
					if j == 0 && len(m.Names) == 1 {
						c.ID, owner[n] = m.Names[0]+" "+meter, m
					}
					out = append(out, c)
				} else if only := owner[n]; only != nil && only != m {
					out[n].ID = priceID(meter, p)
					delete(owner, n)
				}
				if x.charge[r] == nil {
					x.charge[r] = map[string]int{}
				}
				x.charge[r][meter] = n
			}
		}
		if len(out) > maxTableCharges {
			return nil, &BookError{Where: "model_table", Problem: "more than 100,000 different prices"}
		}
		if len(out) > first {
			// Callers learn from Where which dimensions of a meter they must pass to Find.
			out[first].Where = dims
		}
	}
	return out, nil
}

func priceID(meter string, p Decimal) string {
	if strings.Contains(meter, "token") {
		return meter + " at " + p.Mul(Int(1_000_000)).String() + " per million"
	}
	return meter + " at " + p.String()
}

// price returns a rate's price for a meter or for its nearest fallback.
func (t *ModelTable) price(r *Rate, meter string) (Decimal, bool) {
	for ; meter != ""; meter = t.Fallbacks[meter] {
		if p, ok := r.Prices[meter]; ok {
			return p, true
		}
	}
	return Decimal{}, false
}

// find returns the position, among the table's charges, of the one that covers usage. It returns
// -1 if there is none, with a reason if the table lists the model.
func (t *ModelTable) find(meter string, of map[string]string) (n int, reason string) {
	m, listed := t.Lookup(of[dimProvider], of[dimModel])
	if !listed {
		return -1, ""
	}
	if m == nil {
		return -1, reasonAmbiguous
	}
	if n, ok := t.index.charge[m.rate(of)][meter]; ok {
		return n, ""
	}
	return -1, reasonNoRate
}

// rate returns the rate that applies to usage, or nil.
func (m *Model) rate(of map[string]string) (rate *Rate) {
	for i := range m.Rates {
		if r := &m.Rates[i]; (rate == nil || len(r.Where) > len(rate.Where)) && matches(r.Where, of) {
			rate = r
		}
	}
	return rate
}

// Lookup finds a model by the names that a call reports. A nil model that is listed is ambiguous.
// The table must be a book's ModelTable.
func (t *ModelTable) Lookup(provider, name string) (m *Model, listed bool) {
	x := t.index
	if strings.HasPrefix(name, "ft:") && x.byName[name] == nil {
		// A fine-tuned model, "ft:base:owner:suffix:id", is listed as "ft:base".
		base, _, _ := strings.Cut(name[len("ft:"):], ":")
		name = "ft:" + base
	}
	if m := t.named(provider, name); m != nil {
		return m, true
	}
	if m, ok := x.bySuffix[name]; ok && provider == "" {
		return m, true
	}
	if prefix, rest, ok := strings.Cut(name, "/"); ok && t.Providers[prefix] != nil {
		m = t.named(prefix, rest)
	}
	return m, m != nil
}

// named prefers the provider's own entry to one without a prefix.
func (t *ModelTable) named(provider, name string) *Model {
	prefixes, ok := t.Providers[provider]
	if !ok && provider != "" {
		prefixes = []string{provider}
	}
	for _, prefix := range prefixes {
		if m := t.index.byName[prefix+"/"+name]; m != nil {
			return m
		}
	}
	return t.index.byName[name]
}
