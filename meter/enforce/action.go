package enforce

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
)

// Action is one thing that the agent wants to do. Equal actions are decided once, so what differs every time (amounts, ids) belongs into
// Context only where a policy reads it.
type Action struct {
	Operation string // as policies and scopes name it: "pay", "tool.search"
	Account   nhi.ID // that pays
	Resource  string // what it touches; empty = the account
	Context   []Attribute
	Charges   []Charge // what it costs; each meter once
}

// Attribute is something that policies can read about an action.
type Attribute struct {
	Name  string
	Value authz.Value
}

// Charge is an amount of a meter.
type Charge struct {
	Meter string
	N     uint64
}

// ForbiddenError says that policy, chain or identity do not allow an action.
type ForbiddenError struct {
	Operation string
	Reason    string   // in words
	Policies  []string // that decided
}

// Error says what was forbidden, and by what.
func (e *ForbiddenError) Error() string {
	s := e.Operation + " forbidden: " + e.Reason
	if len(e.Policies) > 0 {
		s += " (" + strings.Join(e.Policies, ", ") + ")"
	}
	return s
}

// ApprovalError says that people have to approve the action first: ask for it, and claim the approval.
type ApprovalError struct {
	Operation string
	Chains    []string // who has to approve
	Policies  []string // that demand it
}

// Error names the approval chains.
func (e *ApprovalError) Error() string {
	return fmt.Sprintf("%s needs an approval by %s", e.Operation, strings.Join(e.Chains, ", "))
}

// verdict is what is remembered about an action: all but the amounts. Among a hundred thousand of them each pointer that has to be followed
// is a miss of the processor's cache, so most have none but the budget's own.
type verdict struct {
	err     error
	charges []charged // of the action
	first   [1]charged
}

// charged is where a charge is taken from.
type charged struct {
	Budget
	most uint64 // in one action
}

// ErrNoAuthority means that the enforcer was made without Authorities and so cannot decide about actions.
var ErrNoAuthority = errors.New("enforcer has no Authorities configured")

// Allow decides about an action and charges it, or refuses it and charges nothing. The error is a *ForbiddenError, an *ApprovalError, or a
// *DeniedError, which names the quota. Where the enforcer does not know what is in force it waits, as long as ctx lasts.
func (e *Enforcer) Allow(ctx context.Context, a *Action) error {
	if e.cfg.Authorities == nil {
		return ErrNoAuthority
	}
	j := e.judge.Load()
	now := e.now()
	if j == nil || now >= j.fresh.Load() {
		var err error
		if j, err = e.authority(ctx); err != nil {
			return err
		}
	}
	if j.Reason != "" { // not remembered: it can end without another epoch
		return &ForbiddenError{Operation: a.Operation, Reason: "identity or chain: " + j.Reason}
	}
	var buf [512]byte
	key := a.key(buf[:0])
	v, ok := e.verdicts.Get(key, j.Epochs, now)
	if !ok {
		var err error
		if v, err = e.decideAction(ctx, j, a); err != nil {
			return err
		}
		e.verdicts.Put(key, v, j.Epochs, now, j.ends)
	}
	if v.err != nil {
		return v.err
	}
	return v.charge(ctx, a)
}

// charge takes all charges or none.
func (v *verdict) charge(ctx context.Context, a *Action) error {
	for i := range a.Charges {
		if most := v.charges[i].most; a.Charges[i].N > most {
			return &ForbiddenError{Operation: a.Operation, Reason: fmt.Sprintf("the delegation chain allows at most %d of %s per action", most, a.Charges[i].Meter)}
		}
	}
	if len(a.Charges) == 1 {
		return v.charges[0].Spend(ctx, a.Charges[0].N)
	}
	held := make([]*lease, 0, 8) // on the stack
	for i, c := range a.Charges {
		l, err := v.charges[i].hold(ctx, c.N)
		if err != nil {
			for i, l := range held {
				(&Hold{pool: v.charges[i].pool, lease: l, slot: v.charges[i].slot, n: a.Charges[i].N}).Release()
			}
			return err
		}
		held = append(held, l)
	}
	for i, l := range held {
		l.spent[v.charges[i].slot].Add(a.Charges[i].N)
	}
	return nil
}

// key appends everything that the decision depends on but the amounts, so that no two actions give the same bytes.
func (a *Action) key(b []byte) []byte {
	text := func(b []byte, s string) []byte { return append(binary.AppendUvarint(b, uint64(len(s))), s...) }
	b = text(append(b, a.Account[:]...), a.Operation)
	b = text(b, a.Resource)
	b = binary.AppendUvarint(b, uint64(len(a.Charges)))
	for i := range a.Charges {
		b = text(b, a.Charges[i].Meter)
	}
	for i := range a.Context {
		b = a.Context[i].Value.Append(text(b, a.Context[i].Name))
	}
	return b
}

// decideAction asks chain and policy, as the ledger would. An error is one of asking, not an answer.
func (e *Enforcer) decideAction(ctx context.Context, j *judge, a *Action) (*verdict, error) {
	v := new(verdict)
	v.charges = v.first[:0]
	for _, c := range a.Charges {
		v.charges = append(v.charges, charged{*e.Budget(a.Account, c.Meter), math.MaxUint64})
	}
	above, err := e.above(ctx, j, a.Account)
	if err != nil {
		return nil, fmt.Errorf("ask for the accounts above %s: %w", a.Account, err)
	}
	if j.Chain != nil {
		r := registry.Request{
			Signer: j.Agent, Ledger: j.Ledger, Tenant: j.Tenant, Link: j.Chain.ID(), Action: a.Operation, Account: a.Account, Resource: a.Resource,
			At: j.Time, Tree: path{a.Account, above},
		}
		if err := j.Chain.Allows(r); err != nil {
			v.err = &ForbiddenError{Operation: a.Operation, Reason: "the delegation chain does not allow it: " + registry.CodeOf(err).String()}
			return v, nil
		}
		for i, c := range a.Charges {
			if most, capped := j.Chain.Cap(r, c.Meter); capped {
				v.charges[i].most = most
			}
		}
	}
	req := j.request(a, above)
	if req.Groups, err = e.groups(ctx, j, a.Account); err != nil {
		return nil, fmt.Errorf("find the agent's team: %w", err)
	}
	d := j.engine.Decide(req, nil, j.guards, j.Epochs)
	switch d.Outcome {
	case authz.Allow:
	case authz.NeedsOversight:
		v.err = &ApprovalError{Operation: a.Operation, Chains: d.Chains, Policies: d.Policies}
	default:
		reason := "no policy permits it"
		if d.Invalid != "" {
			reason = d.Invalid
		} else if len(d.Policies) > 0 {
			reason = "by policy"
		}
		v.err = &ForbiddenError{Operation: a.Operation, Reason: reason, Policies: d.Policies}
	}
	return v, nil
}

// groups returns the groups by which policies know the agent when it charges an account.
func (e *Enforcer) groups(ctx context.Context, j *judge, account nhi.ID) (_ []string, failed error) {
	if len(j.Teams) == 0 {
		return nil, nil
	}
	team := callerteam.Directory{
		Supervision: func(id nhi.ID) string { return j.Teams[id] },
		Ancestors: func(id nhi.ID) []nhi.ID {
			above, err := e.above(ctx, j, id)
			failed = errors.Join(failed, err)
			return above
		},
	}.OfChain(j.Chain, account)
	return team.Groups(), failed
}

// above returns the accounts above one, which stay the same within an epoch.
func (e *Enforcer) above(ctx context.Context, j *judge, account nhi.ID) ([]nhi.ID, error) {
	now := e.now()
	if above, ok := e.paths.Get(account[:], j.Epochs, now); ok {
		return above, nil
	}
	above, err := e.cfg.Authorities.Above(ctx, account)
	if err == nil {
		e.paths.Put(account[:], above, j.Epochs, now, j.ends)
	}
	return above, err
}

// request is the question about an action, as the ledger asks it about one that needs approval.
func (j *judge) request(a *Action, above []nhi.ID) *authz.Request {
	r := &authz.Request{
		Principal: j.Agent.String(), Action: a.Operation, ResourceType: authz.TypeAccount, Resource: a.Account.String(),
		Context: make(map[string]authz.Value, len(a.Context)),
	}
	switch j.Type {
	case registry.Agent:
		r.PrincipalType = authz.TypeAgent
	case registry.Human:
		r.PrincipalType = authz.TypeHuman
	case registry.Service:
		r.PrincipalType = authz.TypeService
	}
	if a.Resource != "" {
		r.ResourceType, r.Resource = authz.TypeResource, a.Resource
		r.Accounts = append(r.Accounts, a.Account.String())
	}
	for _, id := range above {
		r.Accounts = append(r.Accounts, id.String())
	}
	for _, at := range a.Context {
		r.Context[at.Name] = at.Value
	}
	if c := j.Chain; c != nil {
		r.Chain = authz.Chain{Depth: c.Depth, Purpose: c.Purpose.Label, Oversight: c.Oversight}
		if c.RootType == registry.Human {
			r.Chain.RootHuman = c.Root.String()
		}
	}
	return r
}

// path is the account tree, as far as one account sees it.
type path struct {
	account nhi.ID
	above   []nhi.ID
}

// IsDescendant reports whether child lies strictly below ancestor.
func (p path) IsDescendant(child, ancestor nhi.ID) bool {
	if child != p.account {
		return false
	}
	for _, id := range p.above {
		if id == ancestor {
			return true
		}
	}
	return false
}
