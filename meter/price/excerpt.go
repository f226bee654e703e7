package price

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// An Excerpt is the part of a book that prices some usage. It prices that usage as the book does, and
// has no other charge. Only the book can show that an excerpt is taken from it. Its JSON names are a
// contract.
type Excerpt struct {
	SHA256 string `json:"sha256"` // of the whole book
	// Book has only the charges that apply. Their Where lists only the values that the usage has.
	Book   Book           `json:"book"`
	Meters []MeterReading `json:"meters,omitempty"`

	// The following fields replace the model table.
	ModelDims   []string      `json:"model_dims,omitempty"` // by which the table chooses a price
	Models      []ModelLookup `json:"models,omitempty"`
	ModelPrices []ModelPrice  `json:"model_prices,omitempty"`
}

// MeterReading is how all charges of a book read a meter. It decides how usage is grouped, and so the
// order in which it is rounded and included.
type MeterReading struct {
	Meter   string   `json:"meter"`
	Unit    string   `json:"unit,omitempty"`
	Dims    []string `json:"dims,omitempty"`
	Ordered bool     `json:"ordered,omitempty"` // see Charge.Ordered
}

// ModelLookup is what a model table has for the usage with some values of its dimensions.
type ModelLookup struct {
	Of map[string]string `json:"of"`
	// Prices has a position in ModelPrices for each meter, or -1 if the model is listed without a price.
	Prices map[string]int `json:"prices"`
}

// ModelPrice is a charge of a model table.
type ModelPrice struct {
	ID    string  `json:"id"`
	Meter string  `json:"meter"`
	Price Decimal `json:"price"`
}

// A Query is the arguments of Book.Find.
type Query struct {
	Meter string
	Of    map[string]string
}

// Partial finds the charges of a book that was made from an Excerpt.
type Partial struct {
	hash    [sha256.Size]byte
	own     Book     // shares its charges with the whole
	derived []Charge // likewise
	dims    []string
	models  map[string]map[string]int // by modelKey
}

// Excerpt returns the charges that cover some usage, and those with the IDs in due. The caller sets
// SHA256 and Meters.
func (b *Book) Excerpt(usage []Query, due []string) Excerpt {
	e := Excerpt{Book: *b}
	e.Book.Charges, e.Book.ModelTable, e.Book.Partial, e.Book.Kind = []Charge{}, nil, nil, ""
	covered := make(map[*Charge][]Query) // nil has the listed models without a price
	for _, q := range usage {
		c, err := b.Find(q.Meter, q.Of)
		if unpriced, ok := err.(*UnpricedError); !ok || unpriced.Reason != "" {
			covered[c] = append(covered[c], q)
		}
	}
	dims, models := b.modelDims(), make(map[string]ModelLookup)
	list := func(usage []Query, position int) {
		for _, q := range usage {
			key := modelKey(dims, q.Of)
			if models[key].Prices == nil {
				of := make(map[string]string)
				maps.Copy(of, q.Of)
				maps.DeleteFunc(of, func(name, _ string) bool { return !slices.Contains(dims, name) })
				models[key] = ModelLookup{of, make(map[string]int)}
			}
			models[key].Prices[q.Meter] = position
		}
	}
	list(covered[nil], -1)
	for i := range b.Charges {
		switch c := &b.Charges[i]; {
		case c.FromTable && covered[c] != nil:
			list(covered[c], len(e.ModelPrices))
			e.ModelPrices = append(e.ModelPrices, ModelPrice{c.ID, c.Meter, *c.Tiers[0].Price})
		case !c.FromTable && (covered[c] != nil || slices.Contains(due, c.ID)):
			e.Book.Charges = append(e.Book.Charges, c.narrowed(covered[c]))
		}
	}
	for _, key := range slices.Sorted(maps.Keys(models)) {
		e.ModelDims, e.Models = dims, append(e.Models, models[key])
	}
	return e
}

// narrowed returns a copy of the charge whose Where has only the values of some usage.
func (c *Charge) narrowed(usage []Query) Charge {
	out := *c
	out.Where = maps.Clone(c.Where)
	for name := range out.Where {
		values := []string{}
		for _, q := range usage {
			values = append(values, q.Of[name])
		}
		slices.Sort(values)
		out.Where[name] = slices.Compact(values)
	}
	return out
}

// modelDims returns the dimensions that the model table reads, ascending.
func (b *Book) modelDims() []string {
	if b.Partial != nil {
		return b.Partial.dims
	}
	if i := slices.IndexFunc(b.Charges, func(c Charge) bool { return c.FromTable }); i >= 0 {
		return slices.Sorted(maps.Keys(b.Charges[i].Where))
	}
	return []string{dimModel, dimProvider}
}

func modelKey(dims []string, of map[string]string) string {
	var key strings.Builder
	for _, name := range dims {
		value, ok := of[name]
		fmt.Fprintf(&key, "%t%q", ok, value)
	}
	return key.String()
}

// Open returns a book that prices the excerpt's usage. Its Hash is the one that the excerpt states, so
// a verifier must check Book.Partial before it relies on that.
func (e *Excerpt) Open() (*Book, error) {
	hash, err := hex.DecodeString(e.SHA256)
	if err != nil || len(hash) != sha256.Size {
		return nil, &BookError{Where: "sha256", Problem: "not 64 hexadecimal digits"}
	}
	if err := e.check(); err != nil {
		return nil, err
	}
	b := e.Book
	b.Charges = nil
	for _, m := range e.Meters { // Find never returns these charges, and they cost nothing
		c := Charge{Meter: m.Meter, Unit: m.Unit, GroupBy: m.Dims, Tiers: []Tier{{}}}
		if m.Ordered {
			c.Event = new(EventPrice)
		}
		b.Charges = append(b.Charges, c)
	}
	b.Charges = append(b.Charges, e.Book.Charges...)
	end := len(b.Charges)
	for _, p := range e.ModelPrices {
		b.Charges = append(b.Charges, Charge{
			ID: p.ID, Meter: p.Meter, GroupBy: []string{dimModel}, Tiers: []Tier{{Price: &p.Price}}, FromTable: true, Ceiling: IsEstimate(p.ID),
		})
	}
	b.Partial = &Partial{
		hash: [sha256.Size]byte(hash), own: Book{Charges: b.Charges[len(e.Meters):end]}, derived: b.Charges[end:],
		dims: e.ModelDims, models: make(map[string]map[string]int),
	}
	for _, m := range e.Models {
		b.Partial.models[modelKey(e.ModelDims, m.Of)] = m.Prices
	}
	return &b, nil
}

func (e *Excerpt) check() error {
	var c checker
	c.that(e.Book.ModelTable == nil, "book.model_table", "not allowed in an excerpt")
	for i, m := range e.Models {
		for meter, n := range m.Prices {
			c.that(n == -1 || n >= 0 && n < len(e.ModelPrices) && e.ModelPrices[n].Meter == meter, at("models", i), "names no price of "+meter)
		}
	}
	if c.err != nil {
		return c.err
	}
	b := e.Book
	b.Charges = slices.Clone(b.Charges)
	for i := range b.Charges {
		b.Charges[i].Where = nil // a charge that is due without usage has no values
	}
	return b.Check()
}

// find is Book.Find.
func (p *Partial) find(meter string, of map[string]string) (*Charge, error) {
	c, err := p.own.Find(meter, of)
	switch n, listed := p.models[modelKey(p.dims, of)][meter]; {
	case !listed || c != nil && !c.Ceiling:
		return c, err
	case n < 0:
		return nil, &UnpricedError{Meter: meter, Of: of, Reason: reasonNoRate}
	default:
		return &p.derived[n], nil
	}
}
