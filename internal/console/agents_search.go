package console

import (
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// agentCandidates returns the agents of search.Only whose name, owner or team can match the search.
// It checks no permission and includes former owners, so the caller must apply agentRow.matches.
func (c *Console) agentCandidates(r *request, search names.Search) (map[nhi.ID]bool, error) {
	named, err := c.cfg.SearchNames(r.Context(), r.Tenant, names.Search{Type: search.Type, Text: search.Text, Only: search.Only, Limit: math.MaxInt})
	if err != nil {
		return nil, err
	}
	people, err := c.cfg.SearchNames(r.Context(), r.Tenant, names.Search{Type: registry.Human.String(), Text: search.Text, Limit: math.MaxInt})
	if err != nil {
		return nil, err
	}
	found, related := make(map[nhi.ID]bool), make(map[nhi.ID]bool) // related has owners and teams
	for _, id := range named {
		found[id] = true
	}
	for _, id := range people {
		related[id] = true
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		accounts, _ := meter.ListAccounts(state.View, nhi.ID{}, math.MaxInt)
		for _, a := range accounts[1:] { // the first is the root
			if !agents.IsOwnAccount(a.Type) && containsFold(state.PersonalAt(a.Created).Name, search.Text) {
				related[a.ID] = true
			}
		}
		var links []nhi.LinkID
		rv := ledger.RegistryView(state.View)
		rv.Scan(registry.TableLink, nil, nil, false, func(key, _ []byte) bool {
			links = append(links, nhi.LinkID(key))
			return len(related) > 0
		})
		inTeam := func(scope registry.Scope) bool {
			account, _ := nhi.ParseID(strings.TrimPrefix(scope.Resource, "account:"))
			path, _ := meter.Path(state.View, account, nil)
			return slices.ContainsFunc(path, func(id nhi.ID) bool { return related[id] })
		}
		for _, id := range links {
			if chain, err := registry.Walk(rv, id, state.NextIndex()); err == nil {
				last := chain[len(chain)-1].Link
				if (search.Only == nil || search.Only[last.Subject]) && (related[chain[0].Link.Issuer] || slices.ContainsFunc(last.Scopes, inTeam)) {
					found[last.Subject] = true
				}
			}
		}
		return r.Context().Err()
	})
	return found, err
}

// matches reports whether a search finds what the row shows. A row has only the names that the
// person can read.
func (a agentRow) matches(search string) bool {
	return search == a.ID.String() || search == a.Owner.ID.String() ||
		containsFold(a.Name, search) || containsFold(a.Owner.Name, search) || containsFold(a.Team.Name, search)
}

func containsFold(text, part string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(part))
}
