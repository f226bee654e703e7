package authz

import "github.com/cedar-policy/cedar-go"

// Rule is the result of one policy whose scope covers a request.
type Rule struct {
	ID      string
	Set     string // SetHard, SetSoft or SetGuard
	Forbid  bool
	Chain   string // of a soft policy
	Matched bool
	Error   string // why its conditions failed to evaluate
}

// Explain evaluates each policy on its own, for people who debug a decision. Unlike Decide, it
// evaluates the soft set even if the hard set denies. An invalid request has no rules.
func (e *Engine) Explain(req *Request, guards []*Guard) []Rule {
	if req.Validate() != nil {
		return nil
	}
	if req.ofSandbox() {
		return e.sandboxRules(req, guards)
	}
	ents, creq, sc := req.build()
	var rules []Rule
	explain := func(name string, set *policySet) {
		for id, p := range set.candidates(sc).All() {
			_, diag := cedar.Authorize(cedar.PolicyMap{id: p}, ents, creq)
			r := Rule{ID: string(id), Set: name, Forbid: p.Effect() == cedar.Forbid, Chain: e.chains[string(id)], Matched: len(diag.Reasons) > 0}
			if len(diag.Errors) > 0 {
				r.Error = diag.Errors[0].Message
			}
			rules = append(rules, r)
		}
	}
	explain(SetHard, e.hard)
	for _, g := range guards {
		explain(SetGuard, g.set)
	}
	explain(SetSoft, e.soft)
	return rules
}
