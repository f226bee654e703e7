package callerteam

import (
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestOfChain(t *testing.T) {
	root, eng, ada, lab, sales, other := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}, nhi.ID{4}, nhi.ID{5}, nhi.ID{6}
	above := map[nhi.ID][]nhi.ID{eng: {root}, ada: {eng, root}, lab: {eng, root}, sales: {root}, other: {root}}
	records := map[nhi.ID]string{eng: Enforce, lab: Off, sales: Record}
	d := Directory{
		Supervision: func(id nhi.ID) string { return records[id] },
		Ancestors:   func(id nhi.ID) []nhi.ID { return above[id] },
	}
	chain := func(action string, accounts ...nhi.ID) *registry.Chain {
		c := new(registry.Chain)
		for _, id := range accounts {
			scope := registry.Scope{Actions: []string{action}, Resource: registry.AccountResource(id)}
			c.Links = append(c.Links, &registry.Link{Scopes: []registry.Scope{scope}})
		}
		return c
	}
	for _, c := range []struct {
		name          string
		chain         *registry.Chain
		account, want nhi.ID
	}{
		{"no delegation", nil, ada, eng},
		{"no account", nil, nhi.ID{}, nhi.ID{}},
		{"no team", chain(SupervisedAction, other), other, nhi.ID{}},
		{"the nearest record wins", nil, lab, lab},
		{"an unsupervised agent has the team of its event", chain("usage", ada), sales, sales},
		{"a supervised agent cannot choose", chain(SupervisedAction, ada), sales, eng},
		{"nor can its sub-agent", chain(SupervisedAction, eng, lab), lab, eng},
		{"a team that enforces comes first", chain(SupervisedAction, sales, ada), sales, eng},
		{"a scope above all teams", chain(SupervisedAction, root), ada, eng},
	} {
		if got, want := d.OfChain(c.chain, c.account), (Team{c.want, records[c.want]}); got != want {
			t.Errorf("%s: got %v, want %v", c.name, got, want)
		}
	}
}
