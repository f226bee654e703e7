package escape

import (
	"slices"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// OfUnchecked returns the rules that would have stopped a call that no hook checked: the tenant's, in
// a team that enforces, or else the built-in ones. The call has escaped if there are any.
func OfUnchecked(req authz.Request, engine *authz.Engine, guards []*authz.Guard, chains []byte) (f control.Finding) {
	enforced := req
	enforced.Groups, _ = callerteam.AsEnforcing(req.Groups)
	d := oversight.DecideAction(engine, chains, &enforced, nil, guards, authz.Epochs{})
	if d.Outcome == authz.Deny || d.Outcome == authz.NeedsOversight && !oversight.LeftToOwner(&d, chains) {
		// A rule fails if it reads a running total, which only a request has.
		f.Rules = slices.DeleteFunc(d.Policies, func(id string) bool { return slices.Contains(d.Errors, id) })
	}
	if len(f.Rules) == 0 {
		f.Rules = askedByBuiltIn(req)
	}
	if f.Rules = f.Rules[:min(len(f.Rules), maxRules)]; len(f.Rules) > 0 {
		f.Effects = toolinput.Describe(&req).Effects
	}
	return f
}
