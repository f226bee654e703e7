package authz

import "slices"

// AlwaysDenies reports whether Decide denies a request whatever its context holds, other than the
// facts of its chain. It returns false if the answer may depend on the context.
func (e *Engine) AlwaysDenies(req *Request, guards []*Guard) bool {
	if req.Validate() != nil || slices.Contains(guards, nil) {
		return true
	}
	if IsSandboxAction(req.Action) {
		return false // permits for other actions can allow it
	}
	q := newProbe(req, func(name string) bool { return name != "principal" && !slices.Contains(reservedKeys, name) })
	permitted := false
	for _, s := range e.sets(guards) {
		if s.name == SetSoft {
			continue
		}
		for _, n := range s.set.candidates(q.scope).at {
			p := &s.set.policies[n]
			switch {
			case p.forbid && q.matches(p):
				return true
			case !p.forbid && q.mayMatch(p):
				permitted = true
			}
		}
	}
	return !permitted
}
