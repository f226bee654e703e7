package oversight

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// findings is what Apply needs to know about an action's arguments, which it cannot read. The edge
// sends it in ledger.Verdict.Findings.
type findings struct {
	Grants []uint64 `cbor:"1,keyasint,omitempty"` // standing grants whose bounds match, ascending
	Totals []byte   `cbor:"2,keyasint,omitempty"` // from evaluateTotals

	Suggestions []suggestion `cbor:"3,keyasint,omitempty"` // from level.Causes

	Hooked bool `cbor:"4,keyasint,omitzero"` // a coding client made an allowed call; from level.EarlyEviction

	Counted bool `cbor:"5,keyasint,omitzero"` // a claim relies on its request's shares; from level.VoidedTotals

	Escape []byte `cbor:"6,keyasint,omitempty"` // from Config.FindEscape

	Definition nhi.Digest `cbor:"9,keyasint,omitzero"` // of an MCP tool; from level.ToolDefinitions
}

// findingsOf returns an event's findings. Only the edge writes them, so it panics if they are malformed:
// ignoring them would skip a limit.
func findingsOf(ev *ledger.Event) (f findings) {
	if ev.Verdict.Findings == "" {
		return f
	}
	if err := canon.UnmarshalMax([]byte(ev.Verdict.Findings), &f, ledger.MaxFindingsSize); err != nil {
		panic(fmt.Errorf("findings of %s: %w", ev.Kind, err))
	}
	return f
}

func (f *findings) encode() (string, error) {
	if f.Definition == (nhi.Digest{}) &&
		len(f.Grants) == 0 && len(f.Totals) == 0 && len(f.Suggestions) == 0 && !f.Hooked && !f.Counted && len(f.Escape) == 0 {
		return "", nil
	}
	b := canon.MustMarshal(f)
	if len(b) > ledger.MaxFindingsSize {
		return "", fmt.Errorf("the action's totals and standing grants need %d bytes; the limit is %d", len(b), ledger.MaxFindingsSize)
	}
	return string(b), nil
}

// Evaluator is what the edge provides to evaluate an action.
type Evaluator struct {
	Engine    *authz.Engine  // the tenant's policy
	Guards    []*authz.Guard // of the delegation chain
	Plaintext ledger.Plaintext

	draft *authz.Bundle // see Voids
}

// Question is an action that policy is about to decide.
type Question struct {
	Event     *nhi.Event
	Chain     *registry.Chain
	Action    *kind.Action
	Arguments []byte // a JSON object: the addendum, or the action's plain parameters
	Claimed   uint64 // the request, if the event is a claim
	Request   authz.Request
	Engine    *authz.Engine
	Guards    []*authz.Guard
	View      ledger.View // only for Config.FindEscape; it can be nil

	Decide      func(*authz.Request) authz.Decision
	KeyedDigest func([]byte) (nhi.Digest, error) // see ledger.Plaintext

	plaintext  ledger.Plaintext
	supersedes uint64     // of a request
	memory     nhi.Digest // the addendum with the request's references
	checkpoint nhi.Digest // of a request

	hadSecondPerson bool // a claim's request asked somebody other than the agent's owner
}

// Evaluate asks policy about the action of a request or a claim. It returns the decision, whose
// Policies are those for the verdict, and ledger.Verdict.Findings.
func (o *Oversight) Evaluate(v ledger.View, ev *nhi.Event, chain *registry.Chain, e Evaluator) (authz.Decision, string, error) {
	if e.Plaintext == nil {
		e.Plaintext = noPlaintext{}
	}
	q := &Question{Event: ev, Chain: chain, Engine: e.Engine, Guards: e.Guards, KeyedDigest: e.Plaintext.KeyedDigest, plaintext: e.Plaintext}
	erasable, err := q.readAction(v, e.Plaintext)
	switch {
	case errors.Is(err, ledger.ErrErased):
		return authz.Decision{Outcome: authz.Deny, Policies: []string{kind.ErasedArgumentsPolicy}}, "", nil
	case errors.Is(err, errOtherAgent):
		return authz.Decision{Outcome: authz.Deny}, "", nil
	case err != nil:
		return authz.Decision{}, "", err
	}
	var satisfied []string
	if q.Request, satisfied, err = o.ArgumentsAuthz(v, ev, chain, erasable); err != nil {
		return authz.Decision{}, "", err
	}
	if q.Request.Arguments != nil && isTool(q.Action.Operation) && v.Active() >= level.CallOrigins {
		if q.Request.Arguments.References, err = q.readReferences(); err != nil {
			return authz.Decision{}, "", err
		}
	}
	policy, _ := currentPolicy(v)
	chains := policy.Chains
	if e.draft != nil {
		r, _ := load(v, q.Claimed)
		chains, satisfied = e.draft.Chains, r.satisfiedUnder(v, e.draft)
	}
	if err := q.Request.Validate(); err != nil {
		return authz.Decision{}, "", err
	}
	epochs := v.Epochs()
	q.Decide = func(req *authz.Request) authz.Decision {
		return DecideAction(e.Engine, chains, req, satisfied, e.Guards, authz.Epochs{Policy: epochs.Policy, Entities: epochs.Entities, Revocation: epochs.Revocation})
	}
	if v.Active() < level.ToolControl {
		return q.Decide(&q.Request), "", nil
	}
	if o.reportsUnobservedPush(v, q) {
		return o.recordUnobservedPush(q, chains)
	}
	d, f, err := o.evaluateTotals(v, q)
	if err != nil {
		return authz.Decision{}, "", err
	}
	d.Policies = DecidingRules(q.Action, &d)
	switch {
	case ev.Kind != kind.Request || d.Outcome != authz.NeedsOversight:
	case LeftToOwner(&d, chains) && isMCP(q.Action.Operation) && v.Active() >= level.ToolDefinitions: // see findDefinition
	case LeftToOwner(&d, chains):
		f.Grants = o.matchingAlways(v, q)
	case erasable != nil:
		f.Grants = matchingGrants(v, q.Action, erasable)
	}
	if err := q.findDefinition(v, &d, chains, &f); err != nil {
		return authz.Decision{}, "", err
	}
	if ev.Kind == kind.Request && d.Outcome != authz.Deny && v.Active() >= level.Causes {
		asksOthers := d.Outcome == authz.NeedsOversight && !LeftToOwner(&d, chains)
		f.Suggestions = q.followedSuggestions(v, d.Policies, asksOthers)
	}
	if ev.Kind == kind.Request && d.Outcome == authz.Allow && q.Request.Arguments != nil && v.Active() >= level.EarlyEviction {
		f.Hooked = o.cfg.NamesClient != nil && o.cfg.NamesClient(q.Request.Arguments.References)
	}
	if d.Outcome == authz.Allow && v.Active() >= level.Escapes && o.cfg.FindEscape != nil && !q.hadSecondPerson {
		q.View = v
		f.Escape = o.cfg.FindEscape(q, chains)
	}
	encoded, err := f.encode()
	return d, encoded, err
}

// EscapeOf returns what Config.FindEscape returned for a request or a claim, or nil.
func EscapeOf(ev *ledger.Event) []byte {
	if !Judges(ev.Kind) {
		return nil
	}
	return findingsOf(ev).Escape
}

// errOtherAgent stops a claim of another agent's request before policy reads its arguments, because
// the refusal's rules would reveal something about them.
var errOtherAgent = errors.New("the request belongs to another agent")

// readAction sets Action, Arguments and Claimed. It returns the arguments if they are an addendum.
func (q *Question) readAction(v ledger.View, p ledger.Plaintext) (erasable []byte, err error) {
	if q.Event.Kind == kind.Claim {
		b, err := kind.DecodeClaimBody(q.Event.Body)
		if err != nil {
			return nil, err
		}
		r, ok := load(v, b.Request)
		if !ok {
			return nil, fmt.Errorf("claim %d: %w", b.Request, ErrNoRequest)
		}
		q.Action, q.Claimed = &r.Action, r.id
		q.memory = r.Memory
		q.hadSecondPerson = r.Owner.IsZero()
	} else {
		b, err := kind.DecodeRequestBody(q.Event.Body)
		if err != nil {
			return nil, err
		}
		q.Action = &b.Action
		q.supersedes = b.Supersedes
		q.memory = b.Memory
		q.checkpoint = b.Checkpoint
	}
	switch {
	case !q.Action.Erasable():
		q.Arguments = q.Action.Parameters
		return nil, nil
	case q.Action.Agent != q.Event.Agent:
		return nil, errOtherAgent
	case q.Event.Kind == kind.Claim:
		q.Arguments, err = p.StoredAddendum(q.Claimed, q.Action.Arguments)
	default:
		q.Arguments, err = p.Addendum(q.Action.Arguments)
	}
	return q.Arguments, err
}

// readReferences returns the request's memory references, which say where a tool call runs.
func (q *Question) readReferences() ([]byte, error) {
	switch {
	case q.memory == nhi.Digest{}:
		return nil, nil
	case q.Event.Kind == kind.Claim:
		return q.plaintext.StoredAddendum(q.Claimed, q.memory)
	}
	return q.plaintext.Addendum(q.memory)
}

// noPlaintext fails every evaluation that needs sealed data.
type noPlaintext struct{}

var errNoPlaintext = errors.New("this evaluation has no access to addenda")

func (noPlaintext) Addendum(nhi.Digest) ([]byte, error)               { return nil, errNoPlaintext }
func (noPlaintext) StoredAddendum(uint64, nhi.Digest) ([]byte, error) { return nil, errNoPlaintext }
func (noPlaintext) KeyedDigest([]byte) (nhi.Digest, error)            { return nhi.Digest{}, errNoPlaintext }
