package approvalapi

import (
	"cmp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// AlwaysOffer returns the grants that the owner lacks for a request's call to run without asking them
// again. It is empty if no grants would achieve that.
func (s *State) AlwaysOffer(a *oversight.Approval) (grants []*kind.StandingBody) {
	if a.Owner.IsZero() {
		return nil
	}
	call, arguments := s.callOf(a)
	needed := []string{""} // the whole tool
	if call.Tool == "" {
		needed = s.neededCommands(a, arguments, call.Commands)
	}
	held := oversight.StandingGrants(s.View, a.Owner, 2*oversight.MaxAlwaysGrants)
	definition := s.grantDefinition(a)
	for _, command := range needed {
		if !slices.ContainsFunc(held, func(g *oversight.StandingGrant) bool {
			_, suspended := g.SuspendedBy(s.View)
			return g.Terms.Always && !suspended && g.Terms.Operation == a.Action.Operation && g.Definition == definition && s.CommandOf(g) == command
		}) {
			grants = append(grants, &kind.StandingBody{Agent: a.Owner, Operation: a.Action.Operation, Always: true, Command: command})
		}
	}
	return grants
}

// CommandOf returns the command that a grant always allows. It is empty only for a whole tool.
func (s *State) CommandOf(g *oversight.StandingGrant) string {
	if g.Definition != (nhi.Digest{}) {
		return ""
	}
	if digest, erasable := g.Terms.CommandDigest(); erasable {
		return cmp.Or(s.text(g.ID, digest), "(erased)")
	}
	return g.Terms.Command
}

// neededCommands returns the commands without which the policy in force allows a call, if there are any.
func (s *State) neededCommands(a *oversight.Approval, arguments []byte, commands []string) []string {
	e, chain, err := s.evaluator(a, &oversight.CurrentPolicy(s.View).Bundle)
	claim, invalid := (&kind.ClaimBody{Request: a.ID, ActionDigest: a.ActionDigest}).Encode()
	if err != nil || invalid != nil || len(commands) == 0 {
		return nil
	}
	allowedWithout := func(commands []string) bool {
		req, _, err := s.cfg.Oversight.ArgumentsAuthz(s.View, &nhi.Event{Kind: kind.Claim, Agent: a.Agent, Body: claim}, chain, arguments)
		if req.Arguments != nil {
			req.Arguments.References = s.Addendum(a.ID, a.Memory)
		}
		oversight.AddParsed(&req, func(req *authz.Request) (authz.Value, bool) {
			parsed, _ := toolinput.ParseWithout(req, commands)
			return parsed, true
		})
		return err == nil && e.Engine.Decide(&req, nil, e.Guards, authz.Epochs{}).Outcome == authz.Allow
	}
	if !allowedWithout(commands) {
		return nil
	}
	for i := len(commands) - 1; i >= 0; i-- {
		if fewer := slices.Delete(slices.Clone(commands), i, i+1); allowedWithout(fewer) {
			commands = fewer
		}
	}
	return commands
}

// CheckStanding refuses a standing grant that would count in none of the chains that its operation can
// reach, through a rule or through the agent's delegations.
func (s *State) CheckStanding(b *kind.StandingBody) error {
	const maxLinks = 256
	p, rv := oversight.CurrentPolicy(s.View), ledger.RegistryView(s.View)
	reached := policy.ChainsFor(p.Bundle.Soft, b.Operation)
	for _, link := range registry.NewestLinksTo(rv, b.Agent, maxLinks) {
		if chain, err := registry.ResolveChain(rv, link, s.NextIndex()); err == nil {
			reached = append(reached, chain.Oversight...)
		}
	}
	if slices.ContainsFunc(p.Chains, func(c kind.Chain) bool { return c.MaxStanding >= b.Duration && slices.Contains(reached, c.Name) }) {
		return nil
	}
	return status.Errorf(codes.FailedPrecondition,
		"this grant would never count: no chain that approves %q has a max_standing of that length; a tenant admin can set one in the policy", b.Operation)
}
