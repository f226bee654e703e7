package changereview

import (
	"github.com/creto-systems/creto/access/agents"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// item is one thing that a request does. Each event belongs to exactly one item.
type item struct {
	*event // the main one
	action string
	steps  int // how many events it has

	agent    *newAgent
	oldLimit *meterkind.QuotaBody
	raised   uint64 // by the temporary raises that a new limit ends
	repeats  bool   // a raise restores one that the request's new limit ends
}

// newAgent has the events that complete a new agent.
type newAgent struct {
	name    string
	account *meterkind.AccountBody
	limits  []*meterkind.QuotaBody
	owner   nhi.ID
	hasKey  bool
}

// itemizer joins the events that only together create an agent, or propose a price book.
type itemizer struct {
	items    []*item
	agents   map[nhi.ID]*item // by the agent's ID
	accounts map[nhi.ID]*item // by its account's ID
	newest   *item            // the last agent
	parts    map[nhi.Digest]int
}

// itemsOf reads nothing from the ledger.
func itemsOf(events []*event) []*item {
	z := &itemizer{agents: make(map[nhi.ID]*item), accounts: make(map[nhi.ID]*item), parts: make(map[nhi.Digest]int)}
	proposed := make(map[nhi.Digest]bool)
	for _, e := range events {
		if e.Kind == meterkind.BookPropose {
			proposed[e.body.(*meterkind.BookBody).SHA256] = true
		}
	}
	for _, e := range events {
		if part, ok := e.body.(*meterkind.BookTextBody); ok && proposed[part.SHA256] {
			z.parts[part.SHA256]++
		} else if it := z.joinAgent(e); it != nil {
			it.steps++
		} else {
			z.add(e)
		}
	}
	for _, it := range z.items {
		if it.Kind == meterkind.BookPropose {
			book := it.body.(*meterkind.BookBody).SHA256
			it.steps += z.parts[book]
			delete(z.parts, book)
		}
	}
	return z.items
}

func (z *itemizer) add(e *event) {
	it := &item{event: e, action: actionOf(e), steps: 1}
	z.items = append(z.items, it)
	if b, ok := e.body.(*registry.RegisterBody); ok && b.Type == registry.Agent && e.name() != "" {
		it.action = "create the agent"
		it.agent = &newAgent{name: e.name()}
		z.agents[b.ID] = it
		z.newest = it
	}
}

// joinAgent adds an event to the new agent that it completes, and returns that agent or nil. A second
// account, delegation or API key is an item of its own.
func (z *itemizer) joinAgent(e *event) *item {
	switch b := e.body.(type) {
	case *meterkind.AccountBody:
		if it := z.newest; it != nil && it.agent.account == nil && b.Type == agents.AccountType && e.name() == it.agent.name {
			it.agent.account = b
			z.accounts[b.ID] = it
			return it
		}
	case *meterkind.QuotaBody:
		if it := z.accounts[b.Account]; it != nil && b.Mode != meterkind.Remove && len(it.agent.limits) < maxNamed {
			it.agent.limits = append(it.agent.limits, b)
			return it
		}
	case *registry.AssignLinkBody:
		link, err := registry.DecodeLink(b.Body)
		if err != nil {
			return nil
		}
		if it := z.agents[link.Subject]; it != nil && it.agent.owner.IsZero() {
			it.agent.owner = link.Issuer
			return it
		}
	case *registry.TokenCreateBody:
		if it := z.agents[b.Agent]; it != nil && !it.agent.hasKey {
			it.agent.hasKey = true
			return it
		}
	}
	return nil
}
