package cost

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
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
	unpriced map[string]meterSet // by group

	undeclared Undeclared

	calls callCounter
	usage ModelUsage

	trees   trees
	parties map[nhi.LinkID]parties
}

// trees says which breakdowns a query needs.
type trees struct{ accounts, links bool }

type parties struct{ issuer, subject nhi.ID }

func newTotals(q *Question) *totals {
	return &totals{
		charges: make(map[[2]string]*Charge), accounts: newTree[nhi.ID](), links: newTree[nhi.LinkID](),
		dims: len(q.GroupBy), groups: make(map[string]*Group), products: make(map[nhi.LinkID]map[string]price.Decimal),
		calls: make(callCounter), parties: make(map[nhi.LinkID]parties),
		unpriced: make(map[string]meterSet),
		trees:    trees{q.topAccounts == nil || *q.topAccounts > 0, q.topLinks == nil || *q.topLinks > 0},
	}
}

// adder returns a function that adds a window's cost if its question selects it.
func (t *totals) adder(w *window) func(invoice.Cost) error {
	ceilings := make(map[string]bool)
	for i := range w.q.Book.Charges {
		if c := &w.q.Book.Charges[i]; c.Ceiling {
			ceilings[c.ID] = true
		}
	}
	group := strings.Join(w.q.GroupValues, invoice.GroupSeparator)
	return func(c invoice.Cost) error {
		labeled := c
		u := w.takeUse(&c)
		lacking := w.q.lacking(c.Group)
		isSelected := len(w.q.GroupValues) == 0 || t.groupKey(&c) == group
		if !isSelected && lacking == "" {
			return nil
		}
		path, chain, err := w.counts(&c, u.path)
		if path != nil && lacking != "" && (t.undeclared.Meter == "" || c.Meter < t.undeclared.Meter) {
			t.undeclared = Undeclared{Meter: c.Meter, Dimension: lacking}
		}
		if !isSelected {
			return err
		}
		if err != nil || path == nil {
			return err
		}
		t.amount = t.amount.Add(c.Amount)
		t.addCharge(&c, ceilings[c.Charge])
		usage := t.calls.add(&labeled)
		t.addGroup(&c, usage)
		t.usage = t.usage.plus(usage)
		if t.trees.accounts {
			t.accounts.add(path, c.Amount, usage)
		}
		if !t.trees.links {
			return nil
		}
		ids := make([]nhi.LinkID, max(len(chain), 1)) // the zero ID stands for no delegation
		for i, l := range chain {
			ids[i], t.parties[l.ID] = l.ID, parties{l.Link.Issuer, l.Link.Subject}
		}
		t.links.add(ids, c.Amount, usage)
		t.addProduct(&c)
		return nil
	}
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
	g.Amount = g.Amount.Add(c.Amount)
	if c.Charge == "" && !c.Units.IsZero() {
		values := strings.Join(g.Values, invoice.GroupSeparator)
		t.unpriced[values] = t.unpriced[values].with(c.Meter)
	}
}

// fill writes the breakdowns into an answer.
func (t *totals) fill(a *Answer, w *window) error {
	a.Amount, a.LinkProducts = t.amount, make(map[nhi.LinkID]map[string]price.Decimal)
	a.Undeclared = t.undeclared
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
	if limit := w.q.topGroups; limit != nil && len(a.Groups) > int(*limit) {
		for _, g := range a.Groups[*limit:] {
			if slices.Max(g.Values) != "" {
				a.OmittedGroups++
			}
		}
		a.Groups = a.Groups[:*limit]
	}
	for _, g := range a.Groups { // the cache keeps adding to t
		a.unpriced = append(a.unpriced, maps.Clone(t.unpriced[strings.Join(g.Values, invoice.GroupSeparator)]))
	}
	for _, n := range t.accounts.list() {
		if limit := w.q.topAccounts; limit != nil && len(t.accounts.nodes) > int(*limit) && n.depth > 1 {
			continue
		}
		a.Accounts = append(a.Accounts, Account{n.id, n.parent, n.depth, n.direct, n.total, n.usage})
		a.AccountUsage[n.id] = a.AccountUsage[n.id].plus(n.usage)
	}
	for _, n := range t.topLinks(w.q.topLinks) {
		l := Link{ID: n.id, Parent: n.parent, Depth: n.depth, Direct: n.direct, Total: n.total}
		l.Issuer, l.Subject = t.parties[n.id].issuer, t.parties[n.id].subject
		if amounts := t.products[n.id]; amounts != nil {
			a.LinkProducts[n.id] = maps.Clone(amounts)
		}
		a.Links, a.LinkUsage[n.id] = append(a.Links, l), n.usage
	}
	if max(len(a.Charges), len(a.Groups), len(a.Accounts), len(a.Links)) > MaxRows {
		return ErrTooWide
	}
	return nil
}

// topLinks returns the rows that QueryCostRequest.top_links describes.
func (t *totals) topLinks(limit *uint32) []*node[nhi.LinkID] {
	rows := t.links.list()
	if limit == nil || len(rows) <= int(*limit) {
		return rows
	}
	people, agents := make(map[nhi.ID]price.Decimal, len(rows)), make(map[nhi.ID]price.Decimal, len(rows))
	for _, n := range rows {
		l := t.parties[n.id]
		agents[l.subject] = agents[l.subject].Add(n.direct)
		if n.depth == 0 {
			people[l.issuer] = people[l.issuer].Add(n.total)
		}
	}
	person, agent := highest(people, int(*limit)), highest(agents, int(*limit))
	kept := make(map[*node[nhi.LinkID]]bool)
	for i, n := range rows {
		l := t.parties[n.id]
		wanted := i < int(*limit) || slices.Contains(agent, l.subject) || slices.Contains(agent, l.issuer) || slices.Contains(person, l.issuer)
		for ; wanted && n != nil; n = n.above {
			kept[n] = true
		}
	}
	return slices.DeleteFunc(rows, func(n *node[nhi.LinkID]) bool { return !kept[n] })
}

// highest returns the IDs of the n highest amounts.
func highest(amounts map[nhi.ID]price.Decimal, n int) (order []nhi.ID) {
	compare := func(a, b nhi.ID) int { return cmp.Or(amounts[b].Cmp(amounts[a]), slices.Compare(a[:], b[:])) }
	for id := range amounts {
		if len(order) < n || compare(id, order[n-1]) < 0 {
			i, _ := slices.BinarySearchFunc(order, id, compare)
			order = slices.Insert(order, i, id)[:min(len(order)+1, n)]
		}
	}
	return order
}
