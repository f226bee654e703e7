// Package escape finds the calls that run without a second person although a rule would have asked for
// one. It runs at the edge, which commits the result with its verdict, and package counter counts it.
package escape

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"
	"github.com/creto-systems/creto/sandbox/mergerule"
)

// maxRules keeps a finding far below ledger.MaxFindingsSize, so that it never refuses a call.
const maxRules = 8

// builtIn has the rules of the engineering starter that ask for a second person.
var builtIn = sync.OnceValue(func() *authz.Engine {
	source, err := policy.Starter("engineering")
	if err != nil {
		panic(err) // it is embedded
	}
	compile := func(soft string) *authz.Engine {
		e, err := authz.Compile(authz.Bundle{Hard: []byte(`@id("all") permit (principal, action, resource);`), Soft: []byte(soft)})
		if err != nil {
			panic(err)
		}
		return e
	}
	whole := compile(source.Soft)
	texts := authz.PolicyTexts([]byte(source.Soft))
	maps.DeleteFunc(texts, func(id, _ string) bool { return whole.ChainOf(id) == kind.OwnerChain })
	return compile(strings.Join(slices.Sorted(maps.Values(texts)), "\n"))
})

// Find returns an encoded control.Finding, or nil if the call has not escaped. It has the type of
// oversight.Config.FindEscape.
func (finder *Finder) Find(q *oversight.Question, chains []byte) []byte {
	if q.Action.Operation == origin.UnobservedPush {
		return canon.MustMarshal(control.Finding{Rules: []string{"destructive-git"}, Effects: toolinput.Describe(&q.Request).Effects})
	}
	f := control.Finding{Rules: askedIfEnforced(q, chains)}
	f.Unenforced = len(f.Rules) > 0
	if !f.Unenforced {
		f.Rules = append(finder.askedUnderAlias(q, chains), askedByBuiltIn(q.Request)...)
	}
	if rule := mergerule.Escape(q.Action.Operation, q.Arguments); rule != "" {
		f.Rules = slices.Insert(f.Rules, 0, rule)
	}
	if len(f.Rules) == 0 {
		return nil
	}
	f.Rules = f.Rules[:min(len(f.Rules), maxRules)]
	if q.Request.Arguments != nil && len(q.Request.Arguments.Derived) > 0 {
		f.Effects = toolinput.Describe(&q.Request).Effects
	}
	return canon.MustMarshal(f)
}

// askedIfEnforced returns the tenant's rules that would ask for a second person if the caller's team enforced.
func askedIfEnforced(q *oversight.Question, chains []byte) []string {
	req := q.Request
	groups, changed := callerteam.AsEnforcing(req.Groups)
	if !changed {
		return nil
	}
	req.Groups = groups
	d := oversight.DecideAction(q.Engine, chains, &req, nil, q.Guards, authz.Epochs{})
	if d.Outcome != authz.NeedsOversight || oversight.LeftToOwner(&d, chains) {
		return nil
	}
	return d.Policies
}

// askedByBuiltIn returns the built-in rules that ask for a second person, or that cannot read the call.
func askedByBuiltIn(req authz.Request) []string {
	req.Chain.Oversight = nil
	d := builtIn().Decide(&req, nil, nil, authz.Epochs{})
	switch {
	case d.Outcome == authz.NeedsOversight:
		return d.Policies
	case len(d.Errors) > 0:
		return slices.Concat(d.Policies, d.Errors)
	}
	return nil
}
