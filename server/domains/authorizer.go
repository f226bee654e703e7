package domains

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging"
	messagekind "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
	sandboxkind "github.com/creto-systems/creto/sandbox/kind"
)

// Bounds of the authorizer's caches. A full one is emptied: what is in use comes back at once.
const (
	maxEngines = 256   // compiled bundles
	maxGuards  = 1024  // compiled link guards
	maxMemo    = 16384 // decisions
)

// rollbackPolicy is the policy that a denial names after a rollback.
const rollbackPolicy = "ledger-rolled-back"

var errRolledBack = errors.New("the ledger was rolled back or replaced by a restore, so agents are refused; an admin finds the next step with `creto doctor`")

// actionEvaluator evaluates policy for the action that an approval request or a claim names.
type actionEvaluator func(v ledger.View, ev *nhi.Event, chain *registry.Chain, e oversight.Evaluator) (d authz.Decision, findings string, err error)

// authorizer asks the tenant's policy about events: it implements edge.PlaintextAuthorizer. Everything it caches is found by what
// it was made from, so nothing in it can be out of date.
type authorizer struct {
	// bundle returns the tenant's published policy; false = none, and the built-in one counts.
	bundle         func(v ledger.View) (authz.Bundle, bool)
	evaluateAction actionEvaluator
	rolledBack     func() bool // optional; see Domains.AuthorizerWith

	mu      sync.Mutex
	engines map[engineKey]*authz.Engine // guarded by mu
	guards  map[nhi.Digest]*authz.Guard // guarded by mu
	memo    map[memoKey]ledger.Verdict  // guarded by mu
	// usage has the policy requests for usage events, without their context. Its keys have no body.
	usage map[memoKey]*authz.Request // guarded by mu
}

// memoKey is everything a verdict about an event itself depends on. Signer, chain, guards, accounts and policy change only
// with one of the epochs; the rest is what the event says.
type memoKey struct {
	slot    uint32
	epochs  verify.Epochs
	signer  nhi.ID
	link    nhi.LinkID
	account nhi.ID
	kind    string
	body    nhi.Digest
}

// engineKey finds a compiled bundle: what stands published at a policy epoch of a tenant never changes.
type engineKey struct {
	slot  uint32
	epoch uint64
}

func newAuthorizer(bundle func(v ledger.View) (authz.Bundle, bool), evaluateAction actionEvaluator) *authorizer {
	return &authorizer{
		bundle: bundle, evaluateAction: evaluateAction, engines: make(map[engineKey]*authz.Engine), guards: make(map[nhi.Digest]*authz.Guard),
		memo: make(map[memoKey]ledger.Verdict), usage: make(map[memoKey]*authz.Request),
	}
}

var _ edge.PlaintextAuthorizer = (*authorizer)(nil)

// Authorize is AuthorizeWith for events whose policies read no addenda.
func (a *authorizer) Authorize(v ledger.View, ev *nhi.Event, by ledger.Authority) (ledger.Verdict, error) {
	return a.AuthorizeWith(v, ev, by, nil)
}

// AuthorizeWith decides about one event. An error refuses the event before it is proposed.
func (a *authorizer) AuthorizeWith(v ledger.View, ev *nhi.Event, by ledger.Authority, p ledger.Plaintext) (verdict ledger.Verdict, err error) {
	if a.rolledBack != nil && a.rolledBack() && by.Signer.Identity.Type != registry.Human {
		switch {
		case startsWork(ev.Kind): // a gateway would take an error for an outage, and might serve the call
			return ledger.Verdict{Outcome: ledger.VerdictDeny, Policies: []string{rollbackPolicy}, Epochs: v.Epochs()}, nil
		case oversight.Judges(ev.Kind): // a denial would be final for a request that may still be wanted
			return verdict, errRolledBack
		}
	}
	err = ledger.Guard(func() error {
		verdict, err = a.remember(v, ev, by, p)
		return err
	})
	return verdict, err
}

// remember answers from memory where the event is judged by what it says itself: a batch mostly repeats one question.
func (a *authorizer) remember(v ledger.View, ev *nhi.Event, by ledger.Authority, p ledger.Plaintext) (ledger.Verdict, error) {
	// These rarely repeat, or depend on their addenda.
	if hasOmittedDims(ev) || oversight.Judges(ev.Kind) || ev.Kind == meterkind.CallReserve || ev.Kind == messagekind.Send || policyAction(ev) == approval.Publish {
		return a.authorize(v, ev, by, p)
	}
	key := memoKey{v.Tenant().Slot, v.Epochs(), by.Signer.Identity.ID, ev.Link, ev.Account, ev.Kind, sha256.Sum256(ev.Body)}
	a.mu.Lock()
	verdict, ok := a.memo[key]
	a.mu.Unlock()
	if ok {
		return verdict, nil
	}
	verdict, err := a.authorize(v, ev, by, p)
	if err != nil {
		return verdict, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.memo) >= maxMemo {
		clear(a.memo)
	}
	a.memo[key] = verdict
	return verdict, nil
}

func (a *authorizer) authorize(v ledger.View, ev *nhi.Event, by ledger.Authority, p ledger.Plaintext) (ledger.Verdict, error) {
	if stopped(v, ev, by) {
		return ledger.Verdict{Outcome: ledger.VerdictDeny, Policies: []string{approval.KillSwitchPolicy}, Epochs: v.Epochs()}, nil
	}
	engine, err := a.engine(v)
	if err != nil {
		return ledger.Verdict{}, err
	}
	var guards []*authz.Guard
	if by.Chain != nil {
		if guards, err = a.guardsOf(v, by.Chain); err != nil {
			return ledger.Verdict{}, err
		}
	}
	var d authz.Decision
	var findings string
	if oversight.Judges(ev.Kind) {
		d, findings, err = a.evaluateAction(v, ev, by.Chain, oversight.Evaluator{Engine: engine, Guards: guards, Plaintext: p})
	} else {
		d, err = a.evaluateEvent(v, ev, by, engine, guards, p)
	}
	if err != nil {
		return ledger.Verdict{}, err
	}
	verdict := ledger.Verdict{Digest: d.Digest, Chains: d.Chains, Policies: d.Policies, Epochs: v.Epochs(), Findings: findings}
	switch d.Outcome {
	case authz.Allow:
		verdict.Outcome = ledger.VerdictAllow
	case authz.NeedsOversight:
		verdict.Outcome = ledger.VerdictNeedsOversight
	default:
		verdict.Outcome = ledger.VerdictDeny
	}
	// An approval satisfies the policies that its request's verdict names: one that left some out could never be claimed.
	if oversight.Judges(ev.Kind) && verdict.Outcome == ledger.VerdictNeedsOversight {
		if n := max(len(verdict.Policies), len(verdict.Chains)); n > ledger.MaxVerdictNames {
			return ledger.Verdict{}, &tooManyPoliciesError{n}
		}
	}
	clipNames(&verdict.Chains)
	clipNames(&verdict.Policies)
	return verdict, nil
}

// policyAction returns the action that policies see for an event. A team's record selects rules and
// approvers, so changing it counts as a publication.
func policyAction(ev *nhi.Event) string {
	if ev.Kind == approval.SetTeam {
		return approval.Publish
	}
	return ev.Kind
}

// seesRoles reports whether the signer's roles are part of an event's policy request.
func seesRoles(v ledger.View, ev *nhi.Event) bool {
	return policyAction(ev) == approval.Publish && v.Active() >= level.Access
}

// stopped reports whether a kill switch forbids an agent or service to start spending. Oversight checks
// requests and claims itself, and refuseStopped checks the other kinds.
func stopped(v ledger.View, ev *nhi.Event, by ledger.Authority) bool {
	if !startsWork(ev.Kind) || by.Signer.Identity.Type == registry.Human {
		return false
	}
	members := []nhi.ID{ev.Agent}
	if by.Chain != nil {
		members = by.Chain.Members()
	}
	_, ok := oversight.Stopped(v, members)
	return ok
}

func startsWork(kind string) bool {
	return kind == meterkind.Reserve || kind == meterkind.CallReserve || kind == sandboxkind.Claim || kind == sandboxkind.Create ||
		kind == messagekind.Open || kind == messagekind.Send
}

// tooManyPoliciesError refuses to ask for an approval that more policies want than one verdict can name.
type tooManyPoliciesError struct{ n int }

func (e *tooManyPoliciesError) Error() string {
	return fmt.Sprintf("%d policies want this approved, at most %d can be satisfied by one approval", e.n, ledger.MaxVerdictNames)
}

// clipNames keeps a verdict within what a command holds; the decision's digest covers all of them.
func clipNames(names *[]string) {
	if len(*names) > ledger.MaxVerdictNames {
		*names = (*names)[:ledger.MaxVerdictNames]
	}
}

// evaluateEvent asks policy about the event itself.
func (a *authorizer) evaluateEvent(v ledger.View, ev *nhi.Event, by ledger.Authority, engine *authz.Engine, guards []*authz.Guard, p ledger.Plaintext) (authz.Decision, error) {
	usage := spareUsage.Get().(*usageValues)
	defer usage.recycle()
	req, err := a.request(v, ev, by, usage)
	if err == nil && usage.marker != "" && p != nil {
		err = usage.addOmitted(ev, engine.DimensionReads(guards), p)
	}
	if err != nil {
		return authz.Decision{}, err
	}
	e := v.Epochs()
	d := engine.Decide(&req, nil, guards, authz.Epochs{Policy: e.Policy, Entities: e.Entities, Revocation: e.Revocation})
	if d.Invalid != "" { // Decide has validated the request
		if err := req.Validate(); err != nil {
			return authz.Decision{}, err
		}
	}
	// The signer chooses the event's account, so a permit on a part of the tenant must not count.
	if seesRoles(v, ev) && req.Resource == v.Tenant().ID.String() && engine.NamesAction(&d, req.Action) {
		d.Policies = []string{ledger.NamedPermit}
	}
	return d, nil
}

// request is eventRequest. It remembers the part that a sender's usage events share, which costs more than their context.
func (a *authorizer) request(v ledger.View, ev *nhi.Event, by ledger.Authority, usage *usageValues) (authz.Request, error) {
	if ev.Kind != meterkind.Usage {
		return eventRequest(v, ev, by, usage)
	}
	key := memoKey{slot: v.Tenant().Slot, epochs: v.Epochs(), signer: by.Signer.Identity.ID, link: ev.Link, account: ev.Account}
	a.mu.Lock()
	shared := a.usage[key]
	a.mu.Unlock()
	if shared != nil {
		req := *shared
		req.Context, _ = usage.contextOf(ev)
		return req, nil
	}
	req, err := eventRequest(v, ev, by, usage)
	if err != nil {
		return req, err
	}
	shared = new(req)
	shared.Context = nil
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.usage) >= maxMemo {
		clear(a.usage)
	}
	a.usage[key] = shared
	return req, nil
}

// eventRequest asks whether the event itself may be: its kind on its account, with the quantities of usage in the context.
func eventRequest(v ledger.View, ev *nhi.Event, by ledger.Authority, usage *usageValues) (authz.Request, error) {
	id := by.Signer.Identity
	req := authz.Request{Principal: oversight.PolicyPrincipal(id.ID, by.Chain).String(), Action: policyAction(ev), ResourceType: authz.TypeAccount, Chain: chainFacts(by.Chain)}
	switch id.Type {
	case registry.Agent:
		req.PrincipalType = authz.TypeAgent
	case registry.Human:
		req.PrincipalType = authz.TypeHuman
	case registry.Service:
		req.PrincipalType = authz.TypeService
	default:
		return req, fmt.Errorf("policy has no say about a signer of type %s", id.Type)
	}
	if ev.Kind == messagekind.Open || ev.Kind == messagekind.Send {
		req.Groups = Groups(v, by.Chain, ev.Account)
		return messaging.PolicyRequest(req, ev)
	}
	account := ev.Account
	if account.IsZero() {
		account = v.Tenant().ID
	}
	used, external := usage.contextOf(ev)
	if ev.Kind == meterkind.ExternalUsage {
		if p, ok := customer.Resolve(v, external, versions.Latest); ok {
			account = p.Account // where it will be charged; whoever changes that raises the entities' epoch
		}
	}
	req.Resource, req.Groups = account.String(), Groups(v, by.Chain, account)
	path, ok := meter.Path(v, account, nil)
	if ok {
		for _, p := range path[1:] {
			req.Accounts = append(req.Accounts, p.String())
		}
	}
	if ev.Kind == meterkind.CallReserve {
		if inRun(v, ev) {
			req.Groups = append(req.Groups, authz.GroupSandbox)
		}
		var err error
		req.Context, err = calls.PolicyContextAt(ev.Body, v.Active())
		return req, err
	}
	if seesRoles(v, ev) {
		req.Context = map[string]authz.Value{authz.KeyRoles: oversight.RolesValue(ledger.RolesOf(v, id))}
	}
	if ev.Kind == sandboxkind.Create {
		b, err := sandboxkind.DecodeCreateBody(ev.Body)
		if err != nil {
			return req, err
		}
		req.Context = map[string]authz.Value{
			"template": authz.String(b.Template), "network": authz.String(string(b.Network)), "timeout_seconds": authz.Long(b.Timeout / 1e9),
		}
	}
	if used != nil {
		req.Context = used
	}
	return req, nil
}

// chainFacts is what policy hears about a verified chain.
func chainFacts(c *registry.Chain) authz.Chain {
	if c == nil {
		return authz.Chain{}
	}
	f := authz.Chain{Depth: c.Depth, Purpose: c.Purpose.Label, Oversight: c.Oversight}
	if c.RootType == registry.Human {
		f.RootHuman = c.Root.String()
	}
	return f
}

// engine returns the compiled policy of the view's tenant.
func (a *authorizer) engine(v ledger.View) (*authz.Engine, error) {
	key := engineKey{v.Tenant().Slot, v.Epochs().Policy}
	if key.epoch == 0 {
		key.slot = 0 // the built-in bundle is one for all
	}
	a.mu.Lock()
	e := a.engines[key]
	a.mu.Unlock()
	if e != nil {
		return e, nil
	}
	b, ok := a.bundle(v)
	if !ok {
		b = authz.DefaultBundle()
	}
	e, err := authz.Compile(b)
	if err != nil {
		return nil, fmt.Errorf("compile the published policy: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.engines) >= maxEngines {
		clear(a.engines)
	}
	a.engines[key] = e
	return e, nil
}

// guardsOf returns the compiled guards of a chain.
func (a *authorizer) guardsOf(v ledger.View, c *registry.Chain) ([]*authz.Guard, error) {
	var out []*authz.Guard
	for _, digest := range c.Guards {
		a.mu.Lock()
		g := a.guards[digest]
		a.mu.Unlock()
		if g == nil {
			text, err := registry.ResolveGuard(ledger.RegistryView(v), digest, v.NextIndex())
			if err != nil {
				return nil, err
			}
			if g, err = authz.CompileGuard([]byte(text)); err != nil {
				return nil, fmt.Errorf("compile guard: %w", err)
			}
			a.mu.Lock()
			if len(a.guards) >= maxGuards {
				clear(a.guards)
			}
			a.guards[digest] = g
			a.mu.Unlock()
		}
		out = append(out, g)
	}
	return out, nil
}
