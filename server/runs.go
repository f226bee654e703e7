package server

import (
	"context"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/runapi"
	"github.com/creto-systems/creto/server/internal/owndata"
)

// runViewer returns the caller of RunService.
func runViewer(ctx context.Context, state *approvalapi.State) runapi.Viewer {
	c := ctx.Value(callKey{}).(*call)
	now := state.Info.GetTimeNs()
	v := runapi.Viewer{All: allows(ctx, roles.SandboxRead), Requests: allows(ctx, roles.ApprovalRead)}
	if owner, ok := c.ownerIn(state.View); ok {
		v.Agent = owner.ID
		v.Account = owner.Account
	}
	if v.Person, _ = c.memberIn(owndata.State{View: state.View, Now: now}); v.Person.IsZero() {
		v.Person = c.loginIn(state.View, now)
		v.Login = true
	}
	v.Token = c.tokenIn(state.View)
	return v
}

// tokenIn returns the caller's agent or service token, or nil. A run's own tokens do not count.
func (c *call) tokenIn(v ledger.View) *registry.Token {
	_, id, ok := registry.ParseToken(string(c.caller.token))
	if !ok || c.held.token == 0 || sandbox.RunOfToken(v, id) != 0 {
		return nil
	}
	token, err := registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex())
	if err != nil {
		return nil
	}
	return token
}

// loginIn returns the person whose login the caller's token is, or zero.
func (c *call) loginIn(v ledger.View, now int64) nhi.ID {
	token := c.tokenIn(v)
	if token == nil {
		return nhi.ID{}
	}
	chain, err := registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex())
	if err != nil || chain.Live(now) != nil || signin.GetPerson(v, chain.Root).Agent != token.Agent {
		return nhi.ID{}
	}
	return chain.Root
}
