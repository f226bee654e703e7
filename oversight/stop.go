package oversight

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Stop is a kill switch that is set.
type Stop struct {
	Agent  nhi.ID     `cbor:"1,keyasint"` // zero means the whole tenant
	By     nhi.ID     `cbor:"2,keyasint"` // zero if a restore set it
	Index  uint64     `cbor:"3,keyasint"`
	Time   int64      `cbor:"4,keyasint"`
	Reason nhi.Digest `cbor:"5,keyasint,omitzero"` // addendum
}

// Stops returns up to limit kill switches that are set, the tenant's first.
func Stops(v ledger.View, limit int) (stops []Stop) {
	v.Scan(TableStop, nil, nil, false, func(key, value []byte) bool {
		stops = append(stops, *rows.Decode[Stop](TableStop, key, value))
		return len(stops) < limit
	})
	return stops
}

// StopOf returns an agent's own kill switch, or nil. For the zero ID, it returns the tenant's.
func StopOf(v ledger.View, agent nhi.ID) *Stop {
	if value, ok := v.Get(TableStop, agent[:]); ok {
		return rows.Decode[Stop](TableStop, agent[:], value)
	}
	return nil
}

// Stopped returns the kill switch of the tenant, or of any identity of a delegation chain.
func Stopped(v ledger.View, members []nhi.ID) (*Stop, bool) {
	if v.Active() < level.Oversight {
		return nil, false
	}
	for _, id := range append([]nhi.ID{{}}, members...) {
		if value, ok := v.Get(TableStop, id[:]); ok {
			return rows.Decode[Stop](TableStop, id[:], value), true
		}
	}
	return nil, false
}

// HolderStopped reports whether a kill switch stops an agent or service under a delegation, which is
// zero if it acts for itself.
func HolderStopped(v ledger.View, holder nhi.ID, link nhi.LinkID) bool {
	rv, members := ledger.RegistryView(v), []nhi.ID{holder}
	if who, err := registry.ResolveIdentity(rv, holder, v.NextIndex()); err != nil || who.Type == registry.Human {
		return false
	}
	if chain, err := registry.ResolveChain(rv, link, v.NextIndex()); err == nil {
		members = chain.Members()
	}
	_, stopped := Stopped(v, members)
	return stopped
}

// AgentStopped reports whether a kill switch stops an agent or one of its owners at a time in ns.
// It is for what all of an agent's delegations share, such as its mailbox.
func AgentStopped(v ledger.View, agent nhi.ID, at int64) bool {
	if len(Stops(v, 1)) == 0 {
		return false
	}
	rv := ledger.RegistryView(v)
	return HolderStopped(v, agent, nhi.LinkID{}) || slices.ContainsFunc(registry.NewestLinksTo(rv, agent, maxOwnerLinks), func(id nhi.LinkID) bool {
		chain, err := registry.ResolveChain(rv, id, v.NextIndex())
		return err == nil && chain.Live(at) == nil && ConfersOwnership(v, chain.Links[len(chain.Links)-1]) && HolderStopped(v, agent, id)
	})
}

// SignerStopped reports whether a kill switch stops the signer of an event. The tenant's switch spares
// a service that signs by its own role, because a registrar must replace credentials in an incident.
func SignerStopped(v ledger.View, ev *ledger.Event) (stopped bool) {
	switch {
	case ev.Signer == nil, ev.Signer.Type != registry.Agent && ev.Signer.Type != registry.Service:
	case ev.Chain == nil:
		_, stopped = v.Get(TableStop, ev.Agent[:])
	default:
		_, stopped = Stopped(v, ev.Chain.Members())
	}
	return stopped
}

func refuseStopped(s *Stop) ledger.Decision {
	return refuse(verify.OutcomeFrozen, kind.Refusal{
		Reason: kind.ReasonStopped, Index: s.Index, Time: s.Time, Hint: "a kill switch stops this agent; the person who set it or a tenant admin can clear it",
	})
}

func registered(v ledger.View, id nhi.ID) bool {
	_, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
	return err == nil
}

// decideStop lets any approver stop an agent, because waiting for an admin can be costly. Stopping
// the tenant requires an admin, and so does clearing another person's switch. A member has an
// approver's rights over their own agents.
func decideStop(v ledger.View, by *people.Actor, b *kind.StopBody, at int64) ledger.Decision {
	set := StopOf(v, b.Agent)
	approver, member := by.Has(v, roles.Approver), v.Active() >= level.Access && by.Has(v, roles.Member)
	mayStop := !b.Agent.IsZero() && (approver || member && OwnsAgent(v, by.ID, b.Agent, at))
	allowed := mayStop && (!b.Resume || set == nil || set.By == by.ID) || by.IsAdmin(v)
	switch {
	case !allowed && member && !approver:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotSigner, Hint: "members can stop only their own agents and clear only their own switch; ask a tenant admin",
		})
	case !allowed:
		return refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotSigner, Hint: "approvers can stop an agent and clear their own switch; anything else requires the tenant-admin or security role",
		})
	case !b.Agent.IsZero() && !registered(v, b.Agent):
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotFound, Hint: "the agent is not registered"})
	case b.Resume && set == nil:
		return refuse(verify.OutcomeNotFound, kind.Refusal{Reason: kind.ReasonNotFound, Hint: "this kill switch is not set"})
	case !b.Resume && set != nil && !by.IsAdmin(v):
		// Taking the switch over would let this approver clear it.
		return refuse(verify.OutcomeExists, kind.Refusal{Reason: kind.ReasonStopped, Index: set.Index, Time: set.Time, Hint: "the agent is already stopped"})
	}
	write := ledger.Write{Table: TableStop, Key: b.Agent[:], Delete: true}
	if !b.Resume {
		write.Delete, write.Value = false, canon.MustMarshal(Stop{Agent: b.Agent, By: by.ID, Index: v.NextIndex(), Time: at, Reason: b.Reason})
	}
	writes := []ledger.Write{write}
	if review, pending := ledger.PendingReview(v); pending && b.Resume && b.Agent.IsZero() {
		if review.Changes > 0 {
			return refuse(verify.OutcomeConflict, kind.Refusal{
				Reason: kind.ReasonStopped, Hint: "a restore has undone later changes; repeat or drop them on the console's Restore page, which also lets agents resume",
			})
		}
		writes = append(writes, ledger.EndReview())
	}
	// Policy verdicts depend on the switch, so those in flight must be made again.
	return ledger.Decision{Writes: writes, Bump: ledger.BumpEntities}
}
