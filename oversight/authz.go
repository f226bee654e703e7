package oversight

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// ErrNoRequest says: a claim names a request that does not exist in the view it is judged in. Such an event is refused without a
// leaf, because there is no question that a policy could be asked about it.
var ErrNoRequest = errors.New("approval request does not exist")

// Judges says whether events of a kind are judged as the action that they are about, so that the edge asks ArgumentsAuthz what
// to ask, instead of asking about the event itself.
func Judges(kindName string) bool { return kindName == kind.Request || kindName == kind.Claim }

// ArgumentsAuthz returns what policies are asked about an event of a kind that Judges: not whether its signer may ask or claim,
// but whether it may do the action. For a claim that is the stored action, and satisfied names the soft policies that its
// request would satisfy if it is approved, which Apply checks. chain is nil for a signer who acts for itself. Guards of the
// chain are the caller's to add.
//
// arguments are those of an erasable action, and the caller has checked their form and digest. They are
// nil for a plain action.
func (o *Oversight) ArgumentsAuthz(v ledger.View, ev *nhi.Event, chain *registry.Chain, arguments []byte) (req authz.Request, satisfied []string, err error) {
	switch ev.Kind {
	case kind.Request:
		b, err := kind.DecodeRequestBody(ev.Body)
		if err != nil {
			return authz.Request{}, nil, err
		}
		req, err = o.authzRequest(v, ev.Agent, &b.Action, arguments, chain)
		req.Groups = o.groups(v, ev, chain, ev.Account, req.Action)
		return req, nil, err
	case kind.Claim:
		return o.claimAuthz(v, ev, chain, arguments)
	}
	return authz.Request{}, nil, fmt.Errorf("kind %q is not judged as an action", ev.Kind)
}

// claimAuthz is ArgumentsAuthz for a claim. The approval satisfies those of its soft policies that are
// unchanged, while its chains are unchanged too. Hard policies are evaluated again. If another soft policy
// matches, the claim is refused as one that needs approval.
func (o *Oversight) claimAuthz(v ledger.View, ev *nhi.Event, chain *registry.Chain, arguments []byte) (req authz.Request, satisfied []string, err error) {
	b, err := kind.DecodeClaimBody(ev.Body)
	if err != nil {
		return authz.Request{}, nil, err
	}
	r, ok := load(v, b.Request)
	if !ok {
		return authz.Request{}, nil, fmt.Errorf("claim %d: %w", b.Request, ErrNoRequest)
	}
	if req, err = o.authzRequest(v, ev.Agent, &r.Action, arguments, chain); err != nil {
		return authz.Request{}, nil, err
	}
	req.Groups = o.groups(v, ev, chain, r.Account, req.Action)
	return req, r.satisfied(v), nil
}

// groups returns the groups of the caller who asks for an action that charges an account.
func (o *Oversight) groups(v ledger.View, ev *nhi.Event, chain *registry.Chain, account nhi.ID, action string) []string {
	groups := CallerTeam(v, chain, account, o.ancestors).Groups()
	if o.inRun(v, ev) {
		groups = append(groups, authz.GroupOfRun(action))
	}
	return groups
}

func (o *Oversight) inRun(v ledger.View, ev *nhi.Event) bool {
	return o.cfg.InRun != nil && o.cfg.InRun(v, ev)
}

func (o *Oversight) authzRequest(v ledger.View, agent nhi.ID, a *kind.Action, arguments []byte, chain *registry.Chain) (authz.Request, error) {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), agent, v.NextIndex())
	if err != nil {
		return authz.Request{}, fmt.Errorf("judge action of %s: %w", agent, err)
	}
	ancestors := func(account nhi.ID) []nhi.ID {
		if o.cfg.Ancestors == nil {
			return nil
		}
		return o.cfg.Ancestors(v, account)
	}
	if !a.Erasable() {
		return ActionRequest(agent, who.Type, a, chain, ancestors)
	}
	req, err := ArgumentsRequest(agent, who.Type, a, arguments, chain, ancestors)
	if req.Arguments != nil {
		req.Arguments.Level = v.Active()
	}
	AddParsed(&req, o.cfg.ParseTool)
	return req, err
}

// ActionRequest returns the policy request for an identity's action. It needs no ledger state, so
// that policy tools evaluate exactly what the server does. An erasable action needs ArgumentsRequest.
func ActionRequest(agent nhi.ID, typ registry.Type, a *kind.Action, chain *registry.Chain, ancestors func(account nhi.ID) []nhi.ID) (authz.Request, error) {
	params, err := a.Check()
	if err != nil {
		return authz.Request{}, err
	}
	if a.Erasable() {
		return authz.Request{}, errNoArguments
	}
	if imitatesParser(a.Operation, params) {
		return authz.Request{}, &kind.InvalidError{Field: "parameters", Reason: "have a member parsed.understood, which only the server sets"}
	}
	return policyRequest(agent, typ, a, params, chain, ancestors)
}

// PolicyPrincipal returns the identity that rules and running totals see for a signer. A sub-agent that
// a token started counts as its parent, which could otherwise evade both by starting one. chain can be nil.
func PolicyPrincipal(signer nhi.ID, chain *registry.Chain) nhi.ID {
	if chain == nil {
		return signer
	}
	for _, link := range slices.Backward(chain.Links) {
		if !link.ByToken() {
			break
		}
		signer = link.Issuer
	}
	return signer
}

func policyRequest(agent nhi.ID, typ registry.Type, a *kind.Action, params map[string]any, chain *registry.Chain, ancestors func(account nhi.ID) []nhi.ID) (authz.Request, error) {
	req := authz.Request{Principal: PolicyPrincipal(agent, chain).String(), Action: a.Operation, Context: make(map[string]authz.Value, len(params))}
	switch typ {
	case registry.Agent:
		req.PrincipalType = authz.TypeAgent
	case registry.Human:
		req.PrincipalType = authz.TypeHuman
	case registry.Service:
		req.PrincipalType = authz.TypeService
	default:
		return authz.Request{}, fmt.Errorf("judge action of %s: %s identities are not judged by policies", agent, typ)
	}
	req.ResourceType, req.Resource = authz.TypeResource, a.Resource
	if id, ok := ResourceAccount(a.Resource); ok {
		req.ResourceType, req.Resource = authz.TypeAccount, id.String()
		for _, above := range ancestors(id) {
			req.Accounts = append(req.Accounts, above.String())
		}
	}
	for key, value := range params {
		req.Context[key] = contextValue(value)
	}
	if chain != nil {
		req.Chain = authz.Chain{Depth: chain.Depth, Purpose: chain.Purpose.Label, Oversight: chain.Oversight}
		if chain.RootType == registry.Human {
			req.Chain.RootHuman = chain.Root.String()
		}
	}
	return req, nil
}

// ResourceAccount returns the account that a resource stands for.
func ResourceAccount(resource string) (nhi.ID, bool) {
	text, ok := strings.CutPrefix(resource, "account:")
	if !ok {
		return nhi.ID{}, false
	}
	id, err := nhi.ParseID(text)
	return id, err == nil
}

// contextValue turns a value of ParseParameters into one of a policy's context.
func contextValue(v any) authz.Value {
	switch x := v.(type) {
	case int64:
		return authz.Long(x)
	case string:
		return authz.String(x)
	case bool:
		return authz.Bool(x)
	case []any:
		elems := make([]authz.Value, len(x))
		for i := range x {
			elems[i] = contextValue(x[i])
		}
		return authz.Set(elems...)
	case map[string]any:
		fields := make(map[string]authz.Value, len(x))
		for k := range x {
			fields[k] = contextValue(x[k])
		}
		return authz.Record(fields)
	}
	return authz.Value{} // ParseParameters gives no other; authz refuses it
}
