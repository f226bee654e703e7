package cost

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// totals adds up costs for each breakdown of an answer.
type totals struct {
	amount   price.Decimal
	charges  map[[2]string]*Charge // by meter and charge
	accounts *tree[nhi.ID]
	links    *tree[nhi.LinkID]
	products map[nhi.LinkID]map[string]price.Decimal // direct costs
	dims     int
	groups   map[string]*Group

	calls callCounter
	usage ModelUsage
	moved map[nhi.ID]bool
}

func newTotals(dims int) *totals {
	return &totals{
		charges: make(map[[2]string]*Charge), accounts: newTree[nhi.ID](), links: newTree[nhi.LinkID](),
		dims: dims, groups: make(map[string]*Group), products: make(map[nhi.LinkID]map[string]price.Decimal),
		calls: make(callCounter), moved: make(map[nhi.ID]bool),
	}
}

// addWindow prices a window and adds the costs that its question selects.
func (t *totals) addWindow(ctx context.Context, w *window) error {
	ceilings := make(map[string]bool)
	for i := range w.q.Book.Charges {
		if c := &w.q.Book.Charges[i]; c.Ceiling {
			ceilings[c.ID] = true
		}
	}
	group := strings.Join(w.q.GroupValues, invoice.GroupSeparator)
	checked := make(map[callSource]bool) // for moves
	_, err := w.costs(ctx, func(c invoice.Cost) error {
		labeled := c
		u := w.takeUse(&c)
		if len(w.q.GroupValues) > 0 && t.groupKey(&c) != group {
			return nil
		}
		path, chain, err := w.counts(&c, u.path)
		if source := (callSource{from: c.From, agent: c.Agent, link: c.Link}); err == nil && !w.q.AtTimeOfUse && !checked[source] {
			var moved bool
			if moved, err = w.movedSinceUse(&c, path); moved {
				t.moved[w.account(c.From)] = true
			}
			checked[source] = true
		}
		if err != nil || path == nil {
			return err
		}
		t.amount = t.amount.Add(c.Amount)
		t.addCharge(&c, ceilings[c.Charge])
		usage := t.calls.add(&labeled)
		t.addGroup(&c, usage)
		t.accounts.add(path, c.Amount, usage)
		ids := make([]nhi.LinkID, max(len(chain), 1)) // the zero ID stands for no delegation
		for i, l := range chain {
			ids[i] = l.ID
		}
		t.links.add(ids, c.Amount, usage)
		t.addProduct(&c)
		t.usage = t.usage.plus(usage)
		if max(len(t.charges), len(t.groups), len(t.accounts.nodes), len(t.links.nodes)) > MaxRows {
			return ErrTooWide
		}
		return nil
	})
	return err
}

func (t *totals) addCharge(c *invoice.Cost, ceiling bool) {
	k := [2]string{c.Meter, c.Charge}
	x := t.charges[k]
	if x == nil {
		x = &Charge{Product: kind.ProductOf(c.Meter), Meter: c.Meter, Charge: c.Charge}
		t.charges[k] = x
	}
	x.Units, x.Amount, x.Events, x.Ceiling = x.Units.Add(c.Units), x.Amount.Add(c.Amount), x.Events+c.Events, x.Ceiling || ceiling
}

func (t *totals) addProduct(c *invoice.Cost) {
	if t.products[c.Link] == nil {
		t.products[c.Link] = make(map[string]price.Decimal)
	}
	amounts, product := t.products[c.Link], kind.ProductOf(c.Meter)
	amounts[product] = amounts[product].Add(c.Amount)
}

func (t *totals) groupKey(c *invoice.Cost) string {
	return cmp.Or(c.Group, strings.Repeat(invoice.GroupSeparator, t.dims-1))
}

func (t *totals) addGroup(c *invoice.Cost, usage ModelUsage) {
	if t.dims == 0 {
		return
	}
	key := t.groupKey(c)
	g := t.groups[key]
	if g == nil {
		g = &Group{Values: make([]string, t.dims)}
		copy(g.Values, strings.Split(key, invoice.GroupSeparator))
		t.groups[key] = g
	}
	g.Usage = g.Usage.plus(usage)
	g.Amount, g.Unpriced = g.Amount.Add(c.Amount), g.Unpriced || c.Charge == "" && !c.Units.IsZero()
}

// fill writes the breakdowns into an answer.
func (t *totals) fill(a *Answer, links map[nhi.LinkID]*registry.LinkRecord) {
	a.Amount, a.LinkProducts, a.MovedAccounts = t.amount, t.products, len(t.moved)
	a.Usage, a.AccountUsage, a.LinkUsage = t.usage, make(map[nhi.ID]ModelUsage), make(map[nhi.LinkID]ModelUsage)
	for _, x := range t.charges {
		a.Charges = append(a.Charges, *x)
	}
	slices.SortFunc(a.Charges, func(a, b Charge) int {
		return cmp.Or(cmp.Compare(a.Product, b.Product), cmp.Compare(a.Meter, b.Meter), cmp.Compare(a.Charge, b.Charge))
	})
	for _, g := range t.groups {
		a.Groups = append(a.Groups, *g)
	}
	slices.SortFunc(a.Groups, func(a, b Group) int { return cmp.Or(b.Amount.Cmp(a.Amount), slices.Compare(a.Values, b.Values)) })
	t.accounts.walk(func(n *node[nhi.ID]) {
		a.Accounts = append(a.Accounts, Account{n.id, n.parent, n.depth, n.direct, n.total, n.usage})
		a.AccountUsage[n.id] = a.AccountUsage[n.id].plus(n.usage)
	})
	t.links.walk(func(n *node[nhi.LinkID]) {
		l := Link{ID: n.id, Parent: n.parent, Depth: n.depth, Direct: n.direct, Total: n.total}
		if r := links[n.id]; r != nil {
			l.Issuer, l.Subject = r.Link.Issuer, r.Link.Subject
		}
		a.Links, a.LinkUsage[n.id] = append(a.Links, l), n.usage
	})
}
