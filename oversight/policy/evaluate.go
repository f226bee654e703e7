package policy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// Outcome is a policy's decision about an action.
type Outcome string

// The outcomes.
const (
	Allow    Outcome = "allow"
	Confirm  Outcome = "confirm" // left to the agent's owner
	Approval Outcome = "approval"
	Deny     Outcome = "deny"
	Error    Outcome = "error" // denied because a rule or the request failed to evaluate
)

// Principal is the identity that wants to act.
type Principal struct {
	ID     nhi.ID
	Type   registry.Type
	Chain  *registry.Chain // nil without a delegation
	Guards []*authz.Guard
	Team   callerteam.Team
	InRun  bool
}

// AnyAgent returns an agent that no policy names, with a delegation from a human.
func AnyAgent() Principal {
	return Principal{ID: nhi.ID{1}, Type: registry.Agent, Chain: &registry.Chain{Root: nhi.ID{2}, RootType: registry.Human}}
}

// anyTeam is a team that no policy names.
var anyTeam = nhi.ID{3}

// Action is an operation on a resource.
type Action struct {
	Operation, Resource string
	Parameters          any      // anything that encodes as a JSON object
	Ancestors           []nhi.ID // of the resource, if it is an account

	Origin map[string]string // where a tool call runs, by the names in context.parsed
	Totals map[string]int64  // running totals before the action; 0 if absent

	// Supervision, if set, is assumed for the principal's team. A principal without one gets one.
	Supervision string

	level uint32 // of the cluster; 0 means the newest
}

// Result is a decision with its reasons.
type Result struct {
	Outcome  Outcome
	Deciding []string // the rules that determined the outcome, sorted
	Chains   []string // that must approve, sorted
	Invalid  string   // why the request could not be evaluated
	Rules    []authz.Rule
	Totals   []TotalValue
	Reasons  []string               // the @reason of each rule that forbids the action
	Parsed   *toolinput.Description // context.parsed, if the action has it
}

// Policy is a compiled policy.
type Policy struct {
	engine  *authz.Engine
	chains  []kind.Chain
	encoded []byte // chains
	totals  []kind.Total
	reasons map[string]string // by rule
}

// Compile compiles a policy.
func Compile(b *kind.PublishBody) (*Policy, error) {
	engine, err := authz.Compile(authz.Bundle{Hard: []byte(b.Hard), Soft: []byte(b.Soft), Chains: b.Chains})
	if err != nil {
		return nil, err
	}
	totals, err := kind.DecodeTotals(b.Totals)
	if err != nil {
		return nil, err
	}
	chains, err := kind.DecodeChains(b.Chains)
	return &Policy{engine, chains, b.Chains, totals, authz.PolicyReasons([]byte(b.Hard))}, err
}

// Evaluate decides an action as the server decides an approval request, or as a sandbox node decides
// egress and secrets.
func (p *Policy) Evaluate(who Principal, a Action) (*Result, error) {
	var err error
	if authz.IsSandboxAction(a.Operation) {
		a, err = sandboxAction(a)
	} else if isMessage(a) {
		a, err = messageAction(a)
	}
	if err != nil {
		return nil, err
	}
	req, err := request(who, a)
	if err != nil {
		return nil, err
	}
	if a.Supervision != "" {
		who.Team = callerteam.Team{Account: cmp.Or(who.Team.Account, anyTeam), Supervision: a.Supervision}
	}
	req.Groups = who.Team.Groups()
	if who.InRun {
		req.Groups = append(req.Groups, authz.GroupOfRun(req.Action))
	}
	totals, denied, err := addTotals(&req, p.totals, a.Totals)
	if denied != nil || err != nil {
		return denied, err
	}
	d := oversight.DecideAction(p.engine, p.encoded, &req, nil, who.Guards, authz.Epochs{})
	r := &Result{Outcome: Deny, Deciding: d.Policies, Chains: d.Chains, Invalid: d.Invalid, Rules: p.engine.Explain(&req, who.Guards), Totals: totals}
	switch {
	case d.Outcome == authz.Allow:
		r.Outcome = Allow
	case oversight.LeftToOwner(&d, p.encoded):
		r.Outcome = Confirm
	case d.Outcome == authz.NeedsOversight:
		r.Outcome = Approval
	case len(d.Errors) > 0 || d.Invalid != "":
		r.Outcome, r.Deciding = Error, d.Errors
	default:
		for _, id := range d.Policies {
			if reason := p.reasons[id]; reason != "" {
				r.Reasons = append(r.Reasons, reason)
			}
		}
	}
	if req.Arguments != nil && len(req.Arguments.Derived) > 0 {
		r.Parsed = new(toolinput.Describe(&req))
	}
	return r, nil
}

// request returns what the server asks the policy about an erasable action.
func request(who Principal, a Action) (authz.Request, error) {
	var text []byte
	var err error
	if a.Parameters != nil {
		text, err = json.Marshal(a.Parameters)
	}
	if err == nil {
		text, err = kind.CanonicalArguments(text)
	}
	if err != nil {
		return authz.Request{}, err
	}
	action := &kind.Action{Operation: a.Operation, Resource: a.Resource, Parameters: []byte("{}"), Agent: who.ID}
	ancestors := func(nhi.ID) []nhi.ID { return a.Ancestors }
	action.Arguments = nhi.Digest{1} // no policy can read it
	req, err := oversight.ArgumentsRequest(who.ID, who.Type, action, text, who.Chain, ancestors)
	if err != nil {
		return req, err
	}
	from, err := origin.FromFields(a.Origin)
	if err != nil {
		return req, err
	}
	req.Arguments.Level = a.level
	req.Arguments.References, err = json.Marshal(from.References())
	oversight.AddParsed(&req, toolinput.Parse)
	return req, err
}

// Why explains the outcome in one line.
func (r *Result) Why() string {
	for _, rule := range r.Rules {
		if r.Outcome == Error && rule.Error != "" {
			return fmt.Sprintf("rule %s failed to evaluate: %s", rule.ID, rule.Error)
		}
	}
	switch {
	case r.Outcome == Error:
		return r.Invalid
	case len(r.Deciding) == 0:
		return "no rule permits the action"
	}
	verb := map[Outcome]string{Allow: "permitted", Confirm: "left to the owner", Approval: "required", Deny: "forbidden"}[r.Outcome]
	why := verb + " by " + join(r.Deciding)
	if len(r.Reasons) > 0 {
		why += ": " + strings.Join(r.Reasons, "; ")
	}
	return why
}
