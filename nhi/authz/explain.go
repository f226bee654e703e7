package authz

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
	sc, in := newScope(req, nil), &cedarInput{req: req}
	var rules []Rule
	explain := func(name string, set *policySet) {
		for _, n := range set.candidates(sc).at {
			p := &set.policies[n]
			matched, err := in.match(p)
			r := Rule{ID: string(p.id), Set: name, Forbid: p.forbid, Chain: e.chains[string(p.id)], Matched: matched && err == nil}
			if err != nil {
				r.Error = err.Error()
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
