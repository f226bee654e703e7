package accessapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
)

// checkClient refuses an MCP client that could do nothing at its server. A kill switch does not refuse
// a refresh, because the client would then discard its sign-in.
func checkClient(state State, person *signin.Person, p Person) error {
	rule := signin.Rules(state.View).Find(person.Rule)
	namesServer := func(action string) bool { return action == "mcp.*" || strings.HasPrefix(action, "mcp."+p.Server+".") }
	switch {
	case p.Server == "" || rule == nil: // the ledger refuses a person without a rule
		return nil
	case !slices.ContainsFunc(rule.Actions, namesServer):
		return &Refusal{fmt.Sprintf("your team cannot use the MCP server %s; ask a tenant admin to add mcp.%[1]s.* to its sign-in rule", p.Server)}
	case p.Agent.IsZero() && oversight.AgentStopped(state.View, person.Agent, state.Info.GetTimeNs()):
		return &Refusal{refusal.Stopped().Text()}
	}
	return nil
}

// Clients returns the MCP clients that are signed in as a person, most recently used first.
func (s *Service) Clients(ctx context.Context, tenant, human nhi.ID) (clients []*signin.Client, err error) {
	err = s.cfg.Read(ctx, tenant, func(state State) error {
		clients = signin.Clients(state.View, human)
		return nil
	})
	slices.SortFunc(clients, func(a, b *signin.Client) int { return cmp.Compare(b.Refreshed, a.Refreshed) })
	return clients, err
}

// EndClient ends the sign-in of one of a person's MCP clients, with its tokens.
func (s *Service) EndClient(ctx context.Context, tenant, human nhi.ID, login nhi.Digest) error {
	clients, err := s.Clients(ctx, tenant, human)
	if err != nil || !slices.ContainsFunc(clients, func(c *signin.Client) bool { return c.Login == login }) {
		return err // it has ended, or is somebody else's
	}
	_, err = s.submit(ctx, tenant, &kind.EndLoginBody{Human: human, Login: login})
	return err
}
