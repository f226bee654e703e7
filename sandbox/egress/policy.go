package egress

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi/authz"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// A Policy is a tenant's compiled policies. A nil Policy denies everything.
type Policy struct {
	epoch  uint64
	soft   string
	engine *authz.Engine
}

// pushRule finds a soft rule about git.push. Only with one do a run's pushes skip the soft egress
// rules. Otherwise starting a run would bypass a policy that guards pushes by their path.
var pushRule = regexp.MustCompile(`(?m)^(?:/?[^/\n])*Action::"git(\.push)?"`)

// CompilePolicy compiles the policies of a NodeState.
func CompilePolicy(epoch uint64, hard, soft []byte) (*Policy, error) {
	engine, err := authz.Compile(authz.Bundle{Hard: hard, Soft: soft})
	if err != nil {
		return nil, fmt.Errorf("compile the policies of epoch %d: %w", epoch, err)
	}
	return &Policy{epoch: epoch, soft: string(soft), engine: engine}, nil
}

// rules are everything that decides for one sandbox at one time. A decision uses one value of
// rules from start to end, so it never mixes two policies.
type rules struct {
	Policy
	assignment *kind.Assignment
	facts      *cretov1.SandboxAssignment
	guards     []*authz.Guard
	gateway    *Gateway
	run        bool
	// approved maps an endpoint to the soft policies that its approval satisfies. It is shared by
	// successive rules with the same soft policies.
	approved *sync.Map
}

func (s *Session) newRules(p *Policy, facts *cretov1.SandboxAssignment, old *rules) *rules {
	r := &rules{assignment: s.assignment, facts: proto.CloneOf(facts), gateway: s.gateway, run: s.isRun(), approved: new(sync.Map)}
	if p != nil {
		r.Policy = *p
	}
	if old != nil && old.soft == r.soft {
		r.approved = old.approved
	}
	if old != nil && slices.Equal(old.facts.GetGuards(), facts.GetGuards()) {
		r.guards = old.guards
		return r
	}
	for _, text := range facts.GetGuards() {
		guard, _ := authz.CompileGuard([]byte(text)) // a nil guard denies everything
		r.guards = append(r.guards, guard)
	}
	return r
}

// equal reports whether two rules of a session decide alike.
func (r *rules) equal(other *rules) bool {
	a, b := r.facts, other.facts
	return r.Policy == other.Policy && a.GetPrincipalType() == b.GetPrincipalType() && a.GetChainDepth() == b.GetChainDepth() &&
		a.GetRootHuman() == b.GetRootHuman() && a.GetPurpose() == b.GetPurpose() &&
		slices.Equal(a.GetOversight(), b.GetOversight()) && slices.Equal(a.GetGuards(), b.GetGuards()) &&
		slices.Equal(a.GetGroups(), b.GetGroups())
}

// A question is one action of a sandbox. Each action uses only some of the fields.
type question struct {
	action string
	endpoint
	scheme, method, path string
	websocket            bool
	effect               string
	repository           string // of a git or LFS request, in the form of gitwire.Normalize
	secret, delivery     string
	push                 *push
}

func (q question) resource() string {
	if q.action == kind.ActionSecret {
		return q.secret
	}
	return q.host
}

func (q question) String() string {
	switch q.action {
	case kind.ActionConnect:
		return q.action + " to " + q.endpoint.String()
	case kind.ActionRequest:
		return fmt.Sprintf("%s %s %s%.200s", q.action, q.method, q.endpoint, q.path)
	}
	return q.action + " of " + q.resource()
}

// context returns the policy context of a question. Approvers see the same fields.
func (r *rules) context(q question) map[string]any {
	c := map[string]any{authz.KeySandbox: int64(r.assignment.Claim), "template": r.assignment.Template, "isolation": r.assignment.Class.String()}
	switch q.action {
	case kind.ActionSecret:
		c["delivery"] = q.delivery
	case kind.ActionRequest:
		c["scheme"], c["method"], c["path"], c["websocket"] = q.scheme, q.method, q.path, q.websocket
		c["effect"] = q.effect
		if q.repository != "" {
			c["git_repository"] = q.repository
		}
		fallthrough
	case kind.ActionConnect:
		c["port"] = int64(q.port)
		fallthrough
	default:
		c["host"] = q.host
	}
	return c
}

func (r *rules) request(q question) *authz.Request {
	req := &authz.Request{
		PrincipalType: r.facts.GetPrincipalType(), Principal: r.assignment.Agent.String(), Groups: r.facts.GetGroups(), Action: q.action,
		ResourceType: authz.TypeResource, Resource: q.resource(), Context: map[string]authz.Value{},
		Chain: authz.Chain{
			Depth: int(r.facts.GetChainDepth()), RootHuman: r.facts.GetRootHuman(), Purpose: r.facts.GetPurpose(), Oversight: r.facts.GetOversight(),
		},
	}
	for key, value := range r.context(q) {
		switch v := value.(type) {
		case string:
			req.Context[key] = authz.String(v)
		case int64:
			req.Context[key] = authz.Long(v)
		case bool:
			req.Context[key] = authz.Bool(v)
		}
	}
	return req
}

// decide returns the rules that allow an action, or else a refusal. satisfied are the soft policies
// that an approval of this very request covers.
func (r *rules) decide(q question, satisfied []string) ([]string, *refusal) {
	if q.action != kind.ActionSecret {
		switch network := r.assignment.Network; {
		case q.host == InferenceHost && network != kind.NetworkNone && r.gateway.inference != nil && (q.port == 80 || q.action == kind.ActionResolve):
			return []string{ruleInference}, nil // the inference gateway applies the policies to each call
		case network != kind.NetworkPolicy:
			return nil, deny(ruleNetwork, "the sandbox's network is %s", network)
		case q.host == InferenceHost:
			return nil, deny(ruleInference, "the inference gateway is on port 80 of nodes that set egress.inference_url")
		case r.run && q.action != kind.ActionResolve && r.gateway.isInference(q.endpoint):
			return nil, errUncounted
		}
		satisfied = slices.Concat(satisfied, r.approvedFor(q.endpoint))
	}
	d := r.engine.Decide(r.request(q), satisfied, r.guards, authz.Epochs{})
	if d.Outcome == authz.NeedsOversight && r.run && q.push != nil && pushRule.MatchString(r.soft) {
		d = r.engine.Decide(r.request(q), slices.Concat(satisfied, d.Policies), r.guards, authz.Epochs{})
	}
	no := &refusal{status: http.StatusForbidden, outcome: kind.FlowDenied, rules: d.Policies}
	switch {
	case d.Outcome == authz.Allow:
		return d.Policies, nil
	case d.Outcome == authz.NeedsOversight:
		no.outcome, no.message = kind.FlowNeedsApproval, fmt.Sprintf("%s needs approval because of policy %s", q, strings.Join(d.Policies, ", "))
	case len(d.Errors) > 0:
		no.rules, no.message = d.Errors, fmt.Sprintf("%s is denied because policy %s failed to evaluate; ask an administrator or approver, who can run creto policy explain", q, strings.Join(d.Errors, ", "))
	case d.Invalid != "":
		no.message = fmt.Sprintf("%s is denied: %s", q, d.Invalid)
	case len(d.Policies) > 0:
		no.message = fmt.Sprintf("%s is forbidden by policy %s", q, strings.Join(d.Policies, ", "))
	case r.run && q.secret == kind.InferenceSecret:
		return []string{ruleRun}, nil // it needs no permit
	default:
		no.message = fmt.Sprintf("no policy permits %s", q)
	}
	return nil, no
}

func (r *rules) approvedFor(to endpoint) []string {
	value, _ := r.approved.Load(to)
	policies, _ := value.([]string)
	return policies
}

// inspects reports whether an allowed connection can carry only HTTP, with a decision per request.
func (r *rules) inspects(to endpoint) bool {
	return to.host == InferenceHost || r.engine.InspectsRequests(r.request(question{action: kind.ActionConnect, endpoint: to}), r.guards)
}

// flow returns the key under which a decision is counted.
func (r *rules) flow(q question, outcome string, policies []string) flowKey {
	key := flowKey{action: q.action, endpoint: q.endpoint, method: q.method, secret: q.secret, outcome: outcome, epoch: r.epoch}
	for i, id := range policies[:min(len(policies), len(key.policies))] {
		key.policies[i] = id[:min(len(id), 64)] // a guard's IDs have a prefix, so they can be longer
	}
	return key
}
