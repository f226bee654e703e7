// Package signinrule builds and inspects sign-in rules, for manifests, setup and the console.
package signinrule

import (
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// New returns a rule that grants the member role. A nil scope allows model calls.
func New(group string, account nhi.ID, scope []string, supervised bool) kind.Rule {
	if scope == nil {
		scope = []string{"inference.*"}
	}
	if supervised {
		scope = slices.Concat(scope, agents.SupervisedActions())
	}
	return kind.Rule{Group: group, Account: account, Actions: slices.Compact(slices.Sorted(slices.Values(scope))), Roles: []roles.Role{roles.Member}}
}

// MCPScope returns the scope of people who can call models and the MCP gateway's tools.
func MCPScope() []string { return WithImplied([]string{"inference.*", "mcp.*"}) }

// WithImplied adds the actions that a scope needs, if they fit.
func WithImplied(scope []string) []string {
	if all := slices.Concat(scope, agents.ImpliedActions(scope)); len(all) <= kind.MaxActions {
		return slices.Sorted(slices.Values(all))
	}
	return scope
}

// Supervised reports whether a stored rule supervises its agents.
func Supervised(r *kind.Rule) bool { return slices.Contains(r.Actions, authn.SupervisedAction) }

// UnsupervisedScope returns a stored rule's scope without the actions that supervision adds.
func UnsupervisedScope(r *kind.Rule) []string {
	return slices.DeleteFunc(slices.Clone(r.Actions), func(action string) bool {
		return Supervised(r) && slices.Contains(agents.SupervisedActions(), action)
	})
}

// OfAccount returns the rules that put people below an account, with their budgets.
func OfAccount(b *kind.RulesBody, account nhi.ID) *kind.RulesBody {
	own := new(kind.RulesBody)
	own.Rules = slices.DeleteFunc(slices.Clone(b.Rules), func(r kind.Rule) bool { return r.Account != account })
	own.Budgets = slices.DeleteFunc(slices.Clone(b.Budgets), func(b kind.Budget) bool { return own.Find(b.Group) == nil })
	return own
}

// Read returns a tenant's sign-in rules.
func Read(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*kind.RulesBody, error) {
	r, err := cretov1.NewSignInServiceClient(conn).GetSignInRules(ctx, &cretov1.GetSignInRulesRequest{Tenant: tenant[:]})
	if len(r.GetBody()) <= 1 { // none, or an empty CBOR map
		return new(kind.RulesBody), err
	}
	b, err := kind.Decode(kind.Rules, r.GetBody())
	if err != nil {
		return nil, err
	}
	return b.(*kind.RulesBody), nil
}
