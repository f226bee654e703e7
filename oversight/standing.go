package oversight

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// Limits of the standing grants that are in force at a time.
const (
	MaxStandingGrants = 32  // of one agent
	MaxAlwaysGrants   = 256 // of one owner
)

// StandingGrant is a person's approval in advance.
type StandingGrant struct {
	ID        uint64            `cbor:"1,keyasint"` // index of its event
	Human     nhi.ID            `cbor:"2,keyasint"`
	Assurance kind.Assurance    `cbor:"3,keyasint"`
	Passkey   uint64            `cbor:"4,keyasint,omitzero"`
	Terms     kind.StandingBody `cbor:"5,keyasint"` // without By
	End       int64             `cbor:"6,keyasint"` // with Terms.Always, when it was made
	Used      uint32            `cbor:"7,keyasint"`
	Revoked   uint64            `cbor:"8,keyasint,omitzero"` // index of the revocation

	// From level.ToolDefinitions, a grant for an MCP tool covers one definition.

	Definition nhi.Digest `cbor:"9,keyasint,omitzero"`
	BoundBy    uint64     `cbor:"10,keyasint,omitzero"` // the request that had it, unless Terms do
}

// GetStandingGrant returns a standing grant, even one that has ended.
func GetStandingGrant(v ledger.View, id uint64) (*StandingGrant, bool) {
	value, ok := v.Get(TableStanding, requestKey(id))
	if !ok {
		return nil, false
	}
	return rows.Decode[StandingGrant](TableStanding, requestKey(id), value), true
}

// StandingGrants returns up to limit grants that have uses left and have not ended, for one agent
// or, if agent is zero, for all.
func StandingGrants(v ledger.View, agent nhi.ID, limit int) (grants []*StandingGrant) {
	var prefix []byte
	if !agent.IsZero() {
		prefix = agent[:]
	}
	var ids []uint64
	v.Scan(TableStandingByAgent, prefix, nil, false, func(key, _ []byte) bool {
		ids = append(ids, keyIndex(key))
		return len(ids) < limit
	})
	for _, id := range ids {
		if g, ok := GetStandingGrant(v, id); ok {
			grants = append(grants, g)
		}
	}
	return grants
}

func (g *StandingGrant) writes() []ledger.Write {
	return []ledger.Write{
		{Table: TableStanding, Key: requestKey(g.ID), Value: canon.MustMarshal(g)},
		{Table: TableStandingByAgent, Key: agentKey(g.Terms.Agent, g.ID), Delete: g.Revoked != 0 || !g.Terms.Always && g.Used >= g.Terms.Uses},
	}
}

// longestStanding returns the longest standing grant that any published chain accepts from a person.
func longestStanding(v ledger.View, by *people.Actor) (longest int64) {
	policy, index := currentPolicy(v)
	for _, c := range policy.chains(index) {
		if c.MaxStanding <= longest || by.Assurance < c.Minimum() {
			continue
		}
		frozen, _ := freeze(v, []kind.Chain{c}, nil, math.MaxInt64, nil) // after every absence
		// Whom a team step asks is known only when a request opens, which checks the grant again.
		mayAsk := func(s kind.Step) bool { return s.Team || groupOf(by.Entry, &s) != "" }
		if kind.HasID(frozen[0].Asked(len(c.Steps)-1), by.ID) || v.Active() >= level.LargeGroups && slices.ContainsFunc(c.Steps, mayAsk) {
			longest = c.MaxStanding
		}
	}
	return longest
}

// decideStanding refuses a grant that no published chain would accept, so that it is not silently useless.
func decideStanding(v ledger.View, by *people.Actor, b *kind.StandingBody, at int64) ledger.Decision {
	if refused := checkDecider(v, by.ID); refused != nil {
		return *refused
	}
	if b.Always {
		return decideAlways(v, by, b, at)
	}
	longest := longestStanding(v, by)
	switch {
	case !by.IsHuman() || !by.Has(v, roles.Approver, roles.Member):
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "a standing grant requires the approver role, and a console session or stronger"})
	case !registered(v, b.Agent):
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotFound, Hint: "the agent is not registered"})
	case longest == 0:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotEligible, Hint: "no chain that asks this person has max_standing and accepts the assurance " + by.Assurance.String(),
		})
	case b.Duration > longest:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotEligible, Hint: "this person's standing grants can last at most " + time.Duration(longest).String() + " (max_standing)",
		})
	case len(usableGrants(v, b.Agent)) >= MaxStandingGrants:
		return refuse(verify.OutcomeLimit, kind.Refusal{Reason: kind.ReasonTooMany, Hint: fmt.Sprintf("an agent can have at most %d standing grants", MaxStandingGrants)})
	}
	g := StandingGrant{ID: v.NextIndex(), Human: by.ID, Assurance: by.Assurance, Passkey: by.Passkey, Terms: *b, End: at + b.Duration}
	g.Terms.By = kind.Actor{}
	return ledger.Decision{Writes: g.writes(), Timers: []ledger.Timer{{Due: g.End, Name: timerStanding, Ref: agentKey(b.Agent, g.ID)}}}
}

func decideRevokeStanding(v ledger.View, by *people.Actor, b *kind.RevokeStandingBody) ledger.Decision {
	g, ok := GetStandingGrant(v, b.Grant)
	switch {
	case !ok || g.Revoked != 0:
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotFound, Hint: "the standing grant does not exist or is already revoked"})
	case (by.ID != g.Human || !by.IsHuman()) && !by.IsAdmin(v):
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{Reason: kind.ReasonNotSigner, Hint: "only its author or a tenant admin can revoke a standing grant"})
	}
	g.Revoked = v.NextIndex()
	return ledger.Decision{Writes: g.writes()}
}

// matchingGrants returns the IDs of the usable standing grants that match an erasable action with its
// arguments. Apply cannot read arguments, so the edge puts the result in the verdict.
func matchingGrants(v ledger.View, a *kind.Action, arguments []byte) (ids []uint64) {
	for _, g := range usableGrants(v, a.Agent) {
		if g.Terms.MatchesArguments(a, arguments) {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// applyStandingGrants casts the votes of matching grants on a new request, oldest grant first,
// until the request is approved. matched is the edge's result of matchingGrants.
func (r *request) applyStandingGrants(v ledger.View, matched []uint64, at int64) {
	if !r.Owner.IsZero() {
		r.applyAlways(v, matched, at)
		return
	}
	for _, g := range usableGrants(v, r.Agent) {
		_, voted := r.voteOf(g.Human)
		voted = voted || len(r.rivals(v, g.Human)) > 0
		tooLong := slices.ContainsFunc(r.chainsOf(v, g.Human), func(c *kind.Chain) bool { return g.Terms.Duration > c.MaxStanding })
		if r.status.State != kind.StatePending || voted || tooLong || at >= g.End || people.RefusedByProvider(v, g.Human) ||
			!r.asks(v, g.Human) || g.Assurance < r.minimum(v, g.Human) || !g.Terms.Matches(&r.Action) && !(r.Action.Erasable() && slices.Contains(matched, g.ID)) {
			continue
		}
		if g.coversDefinition(v, r.definition) {
			r.useGrant(v, g, at)
		}
	}
}

func (r *request) useGrant(v ledger.View, g *StandingGrant, at int64) {
	g.Used++
	g.bind(r)
	r.writes = append(r.writes, g.writes()...)
	row := voteRow{Choice: kind.Approve, Index: g.ID, Time: at, Cast: true, Assurance: g.Assurance, Passkey: g.Passkey, Standing: true}
	r.recordMemberships(v, g.Human, &row)
	r.setVote(g.Human, row)
	r.resolve(v, at)
}
