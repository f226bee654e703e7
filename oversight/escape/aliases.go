package escape

import (
	"slices"
	"strings"
	"sync/atomic"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight"
)

// A Finder finds escapes. The zero value knows no MCP server.
type Finder struct{ gateway atomic.Pointer[gateway] }

type gateway struct {
	tenant  nhi.ID
	aliases map[string][]string
}

// SetAliases gives, for each MCP server of a tenant, the other names under which the node serves it.
// Policies know a server only by its name, so a second name can evade their rules.
func (finder *Finder) SetAliases(tenant nhi.ID, aliases map[string][]string) {
	finder.gateway.Store(&gateway{tenant, aliases})
}

// askedUnderAlias returns the tenant's rules that ask for a second person if the same tool is called
// under another name of its server. They count even if the caller may not use that name.
func (finder *Finder) askedUnderAlias(q *oversight.Question, chains []byte) (rules []string) {
	g := finder.gateway.Load()
	call, isMCP := strings.CutPrefix(q.Request.Action, "mcp.")
	if !isMCP || g == nil || g.tenant != q.Event.Tenant {
		return nil
	}
	server, tool, _ := strings.Cut(call, ".")
	for _, alias := range g.aliases[server] {
		req := q.Request
		req.Action = "mcp." + alias + "." + tool
		req.Groups, _ = callerteam.AsEnforcing(req.Groups)
		for _, r := range q.Engine.Explain(&req, nil) {
			asks := authz.Decision{Chains: []string{r.Chain}, Policies: []string{r.ID}}
			if r.Set == authz.SetSoft && r.Matched && !oversight.LeftToOwner(&asks, chains) {
				rules = append(rules, r.ID)
			}
		}
	}
	slices.Sort(rules)
	return slices.Compact(rules)
}
