// Package chaincost arranges costs in a table with one row per delegation chain and one column per
// product. The table comes from a cost query or from a verified cost proof. Package invoice does
// the pricing; this package only adds amounts.
package chaincost

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Table is the cost of each delegation chain. Its JSON form is stable.
type Table struct {
	Currency string   `json:"currency"`
	Chains   []Row    `json:"chains"` // parents before their children, the most expensive first
	Total    Amounts  `json:"total"`
	Unpriced []string `json:"unpriced_meters,omitempty"` // have usage that no amount includes
}

// Row is the cost of the last agent of a chain, without that of its sub-agents.
type Row struct {
	Link       string   `json:"link"`       // empty for usage without a delegation
	Identities []string `json:"identities"` // the first delegator, then each agent
	Amounts
}

// Amounts are exact decimals. A product without usage is empty.
type Amounts struct {
	Inference string `json:"inference,omitempty"`
	Sandbox   string `json:"sandbox,omitempty"`
	Messages  string `json:"messages,omitempty"`
	Other     string `json:"other,omitempty"`
	Total     string `json:"total"`
}

// link is one step of a chain.
type link struct {
	parent          nhi.LinkID
	issuer, subject nhi.ID
}

// byProduct has an amount for each product with usage.
type byProduct map[string]price.Decimal

func (p byProduct) add(product string, amount price.Decimal) { p[product] = p[product].Add(amount) }

func (p byProduct) total() price.Decimal { return price.Sum(slices.Collect(maps.Values(p))...) }

func (p byProduct) amounts() Amounts {
	text := func(product string) string {
		if amount, ok := p[product]; ok {
			return amount.String()
		}
		return ""
	}
	return Amounts{text(kind.Inference), text(kind.Sandbox), text(kind.Messages), text(kind.Metering), p.total().String()}
}

// builder collects the links and costs of a table.
type builder struct {
	links    map[nhi.LinkID]link
	costs    map[nhi.LinkID]byProduct
	unpriced map[string]bool
}

func newBuilder() *builder {
	return &builder{make(map[nhi.LinkID]link), make(map[nhi.LinkID]byProduct), make(map[string]bool)}
}

// add counts a cost. Products without a column of their own count as other usage.
func (b *builder) add(id nhi.LinkID, product string, amount price.Decimal) {
	if product != kind.Inference && product != kind.Sandbox && product != kind.Messages {
		product = kind.Metering
	}
	if b.costs[id] == nil {
		b.costs[id] = make(byProduct)
	}
	b.costs[id].add(product, amount)
}

// path returns the links of a chain, from its root down.
func (b *builder) path(last nhi.LinkID) ([]nhi.LinkID, error) {
	path := []nhi.LinkID{last}
	for id := last; !id.IsZero(); {
		l, ok := b.links[id]
		if !ok || len(path) > len(b.links) {
			return nil, fmt.Errorf("link %s has usage, but its delegation chain is incomplete", last)
		}
		if id = l.parent; !id.IsZero() {
			path = append(path, id)
		}
	}
	slices.Reverse(path)
	return path, nil
}

func (b *builder) table(currency string) (*Table, error) {
	var paths [][]nhi.LinkID
	subtree := make(map[nhi.LinkID]price.Decimal)
	for last, costs := range b.costs {
		path, err := b.path(last)
		if err != nil {
			return nil, err
		}
		for _, id := range path {
			subtree[id] = subtree[id].Add(costs.total())
		}
		paths = append(paths, path)
	}
	slices.SortFunc(paths, func(p, q []nhi.LinkID) int {
		return slices.CompareFunc(p, q, func(x, y nhi.LinkID) int {
			return cmp.Or(subtree[y].Cmp(subtree[x]), slices.Compare(x[:], y[:]))
		})
	})
	t := &Table{Currency: currency, Chains: []Row{}, Unpriced: slices.Sorted(maps.Keys(b.unpriced))}
	total := make(byProduct)
	for _, path := range paths {
		last := path[len(path)-1]
		row := Row{Identities: []string{}, Amounts: b.costs[last].amounts()}
		if !last.IsZero() {
			row.Link, row.Identities = last.String(), []string{b.links[path[0]].issuer.String()}
			for _, id := range path {
				row.Identities = append(row.Identities, b.links[id].subject.String())
			}
		}
		for product, amount := range b.costs[last] {
			total.add(product, amount)
		}
		t.Chains = append(t.Chains, row)
	}
	t.Total = total.amounts()
	return t, nil
}
