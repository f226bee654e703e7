package console

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// findAgents returns the agents whose name, owner or team matches the search, by name. It matches
// only names that the person may read. If only is not nil, it returns no other agent.
func (c *Console) findAgents(r *request, roster names.Roster, labels func(*names.Profile) (string, string), only map[nhi.ID]bool) (ids []nhi.ID, err error) {
	text := strings.ToLower(strings.TrimSpace(r.Form.Get("q")))
	exact, _ := nhi.ParseID(strings.TrimSpace(r.Form.Get("q"))) // zero unless the text is an ID
	named := map[nhi.ID]bool{exact: !exact.IsZero()}
	for _, p := range roster.ByID {
		if name, _ := labels(p); name != "" && text != "" && strings.Contains(p.Lower, text) {
			named[p.ID] = true
		}
	}
	resources, err := c.teamResources(r, roster, text)
	inTeam := func(scope registry.Scope) bool { return resources[scope.Resource] }
	for _, p := range roster.ByName {
		matches := text == "" || named[p.ID] || named[p.Owner] || slices.ContainsFunc(p.Scopes, inTeam)
		if matches && p.Type == registry.Agent.String() && (only == nil || only[p.ID]) {
			ids = append(ids, p.ID)
		}
	}
	return ids, err
}

// teamResources returns the accounts at and below the teams with a text in their name, as scopes name them.
func (c *Console) teamResources(r *request, roster names.Roster, text string) (map[string]bool, error) {
	var queue []nhi.ID
	for _, a := range roster.Accounts {
		if text != "" && !agents.IsOwnAccount(a.Type) && strings.Contains(a.Lower, text) {
			queue = append(queue, a.ID)
		}
	}
	d, err := c.describe(r, names.Account, queue)
	if err != nil {
		return nil, err
	}
	queue = slices.DeleteFunc(queue, func(id nhi.ID) bool { return labeled(d, id).Name == id.String() }) // hidden
	found := make(map[string]bool)
	return found, c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		for ; len(queue) > 0; queue = queue[1:] {
			found[registry.AccountResource(queue[0])] = true
			state.Scan(meter.TableChild, queue[0][:], nil, false, func(key, _ []byte) bool {
				queue = append(queue, nhi.ID(key[len(nhi.ID{}):])) // the key is the parent and then the child
				return true
			})
		}
		return r.Context().Err()
	})
}

func containsFold(text, part string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(part))
}
