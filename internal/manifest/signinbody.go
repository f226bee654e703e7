package manifest

import (
	"slices"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/authn"
	"github.com/creto-systems/creto/nhi"
)

// Body returns the rules as Apply would store them in a tenant that has none.
func (s *SignIn) Body(account func(path string) nhi.ID) (*access.RulesBody, error) {
	want, _, err := s.resolve(new(SignIn))
	if err != nil {
		return nil, err
	}
	return want.body(account)
}

// Supervised reports whether a stored rule supervises its agents.
func Supervised(r *access.Rule) bool { return slices.Contains(r.Actions, authn.SupervisedAction) }

// UnsupervisedScope returns a stored rule's scope without the actions that supervision adds.
func UnsupervisedScope(r *access.Rule) []string {
	return slices.DeleteFunc(slices.Clone(r.Actions), func(action string) bool {
		return Supervised(r) && slices.Contains(agents.SupervisedActions(), action)
	})
}

// RulesOf returns the rules that put people below an account, with their budgets.
func RulesOf(b *access.RulesBody, account nhi.ID) *access.RulesBody {
	own := new(access.RulesBody)
	own.Rules = slices.DeleteFunc(slices.Clone(b.Rules), func(r access.Rule) bool { return r.Account != account })
	own.Budgets = slices.DeleteFunc(slices.Clone(b.Budgets), func(b access.Budget) bool { return own.Find(b.Group) == nil })
	return own
}
