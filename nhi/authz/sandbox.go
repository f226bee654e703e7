package authz

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/cedar-policy/cedar-go/types"
	"github.com/cedar-policy/cedar-go/x/exp/ast"
)

// The actions of a sandbox. The three egress actions are steps, each of which knows more than the
// one before it, and one policy can cover several:
//   - Only permits whose action scope names an action or its group count.
//   - A condition on a field of a later step waits for that step.
//   - A permit for a step allows the steps before it, and a forbid stops the steps after it.
//   - A permit for a connection covers its requests unless the host has permits for requests.
//   - A port other than 80 and 443 is open only if a permit names it.
const (
	ActionResolve = "egress.resolve"
	ActionConnect = "egress.connect"
	ActionRequest = "egress.request"
	ActionSecret  = "secret.use"
)

// KeySandbox is the context key of a sandbox's ID. A request without it is an ordinary operation,
// even if it has the name of a sandbox action.
const KeySandbox = "sandbox"

// GroupSandbox is the group of a principal while it acts in a run.
const GroupSandbox = "supervision/sandbox"

// GroupSandboxMCP takes the place of GroupSandbox for a run's calls through the MCP gateway. Rules
// exempt runs because the sandbox contains their tools, and it does not contain these.
const GroupSandboxMCP = "supervision/sandbox-mcp"

// GroupOfRun returns the group of a principal that asks for an action in a run.
func GroupOfRun(action string) string {
	if strings.HasPrefix(action, "mcp.") {
		return GroupSandboxMCP
	}
	return GroupSandbox
}

// The steps of egress, as indexes of egressActions and laterKeys.
const (
	stepResolve = iota
	stepConnect
	stepRequest
)

var egressActions = []string{ActionResolve, ActionConnect, ActionRequest}

// laterKeys are the context keys that a step does not know yet.
var laterKeys = [][]string{append([]string{"port"}, requestKeys...), requestKeys, nil}

var requestKeys = []string{"scheme", "method", "path", "websocket", "effect", "git_repository"}

// IsSandboxAction reports whether an action is one of the four actions of a sandbox.
func IsSandboxAction(action string) bool {
	return action == ActionSecret || slices.Contains(egressActions, action)
}

func (r *Request) ofSandbox() bool {
	_, ok := r.Context[KeySandbox]
	return ok && IsSandboxAction(r.Action)
}

// EgressPorts returns, in ascending order, the ports that can be open for the host of an
// egress.resolve request: 80, 443 and those that the permits for that host name.
func (e *Engine) EgressPorts(req *Request) []uint16 {
	if req.Validate() != nil {
		return nil
	}
	return newEgress(e, req).ports(stepResolve)
}

// InspectsRequests reports whether the requests in an allowed egress.connect must be decided one by
// one. If it returns false, every request would be allowed.
func (e *Engine) InspectsRequests(req *Request, guards []*Guard) bool {
	if req.Validate() != nil || slices.Contains(guards, nil) {
		return true
	}
	g := newEgress(e, req)
	connect, request := g.probe(stepConnect, stepConnect), g.probe(stepRequest, stepConnect)
	permitted := false
	for _, s := range e.sets(guards) {
		for _, p := range request.policies(s.set) {
			m, err := request.match(p)
			if err == nil && s.name == SetSoft && connect.matches(p) {
				continue // the approval of the connection satisfies it
			}
			if err != nil || m != ternaryNo && isForbid(p) {
				return true
			}
			permitted = permitted || m == ternaryYes
		}
	}
	return !permitted && g.hasRequestPermits()
}

type namedSet struct {
	name string
	set  *policySet
}

func (e *Engine) sets(guards []*Guard) []namedSet {
	sets := []namedSet{{SetHard, e.hard}}
	for _, g := range guards {
		sets = append(sets, namedSet{SetGuard, g.set})
	}
	return append(sets, namedSet{SetSoft, e.soft})
}

// decideSandbox is decide for the action of a sandbox.
func (e *Engine) decideSandbox(req *Request, satisfied []string, guards []*Guard) Decision {
	if slices.Contains(guards, nil) {
		return Decision{Outcome: Deny, Errors: []string{"guard"}}
	}
	var permits, forbids, soft, errs []string
	for _, r := range e.sandboxRules(req, guards) {
		switch {
		case r.Error != "":
			errs = append(errs, r.ID)
		case !r.Matched:
		case r.Set == SetSoft:
			soft = append(soft, r.ID)
		case r.Forbid:
			forbids = append(forbids, r.ID)
		default:
			permits = append(permits, r.ID)
		}
	}
	if len(errs) > 0 || len(forbids) > 0 || len(permits) == 0 {
		return Decision{Outcome: Deny, Policies: sorted(forbids), Errors: sorted(errs)}
	}
	if req.Action == ActionResolve { // a lookup sends nothing, so there is nothing to approve
		return Decision{Outcome: Allow, Policies: sorted(permits)}
	}
	return e.oversee(req, permits, soft, satisfied)
}

// sandboxRules returns the results of the policies that count for the action of a sandbox.
func (e *Engine) sandboxRules(req *Request, guards []*Guard) (rules []Rule) {
	add := func(set string, p *policy, matched bool, err error) {
		i := slices.IndexFunc(rules, func(r Rule) bool { return r.ID == string(p.id) })
		if i < 0 {
			i = len(rules)
			rules = append(rules, Rule{ID: string(p.id), Set: set, Forbid: isForbid(p), Chain: e.chains[string(p.id)]})
		}
		rules[i].Matched = rules[i].Matched || matched
		if err != nil {
			rules[i].Error = cmp.Or(rules[i].Error, err.Error())
		}
	}
	if req.Action == ActionSecret {
		use := newProbe(req, nil)
		for _, s := range e.sets(guards) {
			for _, p := range use.policies(s.set) {
				m, err := use.match(p)
				add(s.name, p, m == ternaryYes, err)
			}
		}
		return rules
	}

	g, last := newEgress(e, req), slices.Index(egressActions, req.Action)
	for step := range last + 1 {
		for _, s := range e.sets(guards) {
			if s.name == SetSoft && step == stepResolve {
				continue
			}
			for _, p := range g.probe(step, step).policies(s.set) {
				matched, err := g.matchAt(step, p)
				add(s.name, p, matched && isForbid(p), err)
			}
		}
	}
	for _, p := range g.permits(last) {
		add(SetHard, p, true, nil)
	}
	return rules
}

func isForbid(p *policy) bool { return p.forbid }

// egress evaluates one egress request at each of its steps.
type egress struct {
	hard   *policySet
	req    *Request
	probes [3][3]*probe
}

func newEgress(e *Engine, req *Request) *egress { return &egress{hard: e.hard, req: req} }

// probe asks about the action of one step with what another step knows.
func (g *egress) probe(step, known int) *probe {
	if g.probes[step][known] == nil {
		req := *g.req
		req.Action, req.Context = egressActions[step], maps.Clone(req.Context)
		for _, key := range laterKeys[known] {
			delete(req.Context, key)
		}
		g.probes[step][known] = newProbe(&req, func(name string) bool { return slices.Contains(laterKeys[known], name) })
	}
	return g.probes[step][known]
}

// matchAt evaluates a policy at a step. If it reads a field of a later step that it does not cover,
// that field is missing, as in any other request.
func (g *egress) matchAt(step int, p *policy) (bool, error) {
	now := *g.probe(step, step)
	m, err := now.match(p)
	if m != ternaryMaybe || err != nil {
		return m == ternaryYes, err
	}
	for later := step + 1; later <= stepRequest; later++ {
		if g.probe(later, step).mayMatch(p) {
			return false, nil
		}
	}
	now.unknown = nil
	m, err = now.match(p)
	return m == ternaryYes, err
}

// possiblePermits returns the permits of the steps from first on that may match, given what a step knows.
func (g *egress) possiblePermits(first, known int) (permits []*policy) {
	for step := first; step <= stepRequest; step++ {
		q := g.probe(step, known)
		for _, p := range q.policies(g.hard) {
			if isForbid(p) {
				continue
			}
			ok := q.mayMatch(p)
			if ok && step == known {
				ok, _ = g.matchAt(step, p)
			}
			if ok {
				permits = append(permits, p)
			}
		}
	}
	return permits
}

// permits returns the permits that allow a step.
func (g *egress) permits(step int) []*policy {
	if port := g.req.Context["port"]; step > stepResolve &&
		!slices.ContainsFunc(g.ports(stepConnect), func(p uint16) bool { return port.kind == kindLong && port.long == int64(p) }) {
		return nil
	}
	permits := g.possiblePermits(step, step)
	if step == stepRequest && len(permits) == 0 && !g.hasRequestPermits() {
		return g.possiblePermits(stepConnect, stepConnect)
	}
	return permits
}

// hasRequestPermits reports whether the requests to a host and port need a permit of their own. A
// permit that names egress.request counts even if it is for another agent or template. Otherwise
// those whom it leaves out would get more than those whom it names.
func (g *egress) hasRequestPermits() bool {
	if len(g.possiblePermits(stepRequest, stepConnect)) > 0 {
		return true
	}
	anyone := *g.probe(stepRequest, stepConnect)
	anyone.unknown = func(name string) bool { return name != "host" && name != "port" }
	for i := range g.hard.policies {
		if p := &g.hard.policies[i]; !isForbid(p) && namesAction(p, ActionRequest) && anyone.mayMatch(p) {
			return true
		}
	}
	return false
}

func namesAction(p *policy, action string) bool {
	uid := types.NewEntityUID(TypeAction, types.String(action))
	switch s := astOf(p.compiled).Action.(type) {
	case ast.ScopeTypeEq:
		return s.Entity == uid
	case ast.ScopeTypeIn:
		return s.Entity == uid
	case ast.ScopeTypeInSet:
		return slices.Contains(s.Entities, uid)
	}
	return false
}

// ports returns 80, 443 and the numbers that stand beside context.port in the possible permits.
func (g *egress) ports(known int) []uint16 {
	ports := []uint16{80, 443}
	for _, p := range g.possiblePermits(stepConnect, known) {
		for _, c := range astOf(p.compiled).Conditions {
			eachTest(c.Body, func(test ast.IsNode) {
				if reads(test, func(name string) bool { return name == "port" }) {
					ports = append(ports, portLiterals(test)...)
				}
			})
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

func portLiterals(n ast.IsNode) (ports []uint16) {
	ast.Inspect(ast.NewNode(n), func(n ast.IsNode) bool {
		if v, ok := n.(ast.NodeValue); ok {
			if port, ok := v.Value.(types.Long); ok && port >= 1 && port <= 65535 {
				ports = append(ports, uint16(port))
			}
		}
		return true
	})
	return ports
}
