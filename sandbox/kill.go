package sandbox

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/eventbody"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/kind"
)

func (s *Sandbox) stopKind() ledger.Kind {
	return ledger.Kind{Name: kind.Stop, Since: level.RunLists, Class: ledger.Ask, Nodes: true, Handler: s, Check: eventbody.Check(kind.DecodeStopBody)}
}

// recordStarters returns the write that keeps who started the CI job of a new sandbox, if anyone did.
// The registry forgets them when it deletes the job's short-lived token.
func recordStarters(v ledger.View, ev *ledger.Event) []ledger.Write {
	if v.Active() < level.RunLists || ev.Gateway == nil {
		return nil
	}
	starters := registry.TokenProvenance(ledger.RegistryView(v), ev.Gateway.Token).Starters
	if len(starters) == 0 {
		return nil
	}
	return []ledger.Write{{Table: tableStarters, Key: indexKey(v.NextIndex()), Value: canon.MustMarshal(starters)}}
}

// Starters returns the people who started the CI job that created a sandbox.
func Starters(v ledger.View, claim uint64) []nhi.ID {
	if starters, ok := read[[]nhi.ID](v, tableStarters, indexKey(claim)); ok {
		return *starters
	}
	return nil
}

// OwnerOf returns the person at the root of a sandbox's delegation, even if that has ended, or zero.
func OwnerOf(v ledger.View, link nhi.LinkID) nhi.ID {
	chain, err := registry.Walk(ledger.RegistryView(v), link, v.NextIndex())
	if err != nil {
		return nhi.ID{}
	}
	return chain[0].Link.Issuer
}

// MayStop reports whether the person in a body can stop its run: they are its owner, the starter of its
// CI job, or a tenant admin. A login does not have its person's roles.
func MayStop(v ledger.View, b *kind.StopBody) bool {
	run, ok := Get(v, b.Claim)
	if !ok || run.Session == nil || !run.Session.Run {
		return false
	}
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), b.Human, v.NextIndex())
	if err != nil || who.Type != registry.Human || who.Status != registry.Active {
		return false
	}
	return OwnerOf(v, run.Link) == b.Human || slices.Contains(Starters(v, b.Claim), b.Human) || !b.Login && ledger.RolesOf(v, who).Has(roles.TenantAdmin)
}

func (s *Sandbox) decideStop(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if !ev.SignerSystem || ev.Signer.Type != registry.Node || ev.Signer.Role != registry.RoleVoter {
		return refuse(verify.OutcomeUnauthorized, "only a voter can sign for a person; use sandbox.kill")
	}
	b, err := kind.DecodeStopBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	return s.kill(v, at, b.Claim, b.Human, func(*claimRow) bool { return MayStop(v, b) })
}

func (s *Sandbox) decideKill(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	b, err := kind.DecodeKillBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	return s.kill(v, at, b.Claim, nhi.ID{}, func(r *claimRow) bool { return isAdmin(v, ev) || slices.Contains(members(v, r), ev.Agent) })
}

// kill ends a session that has not started. The node ends a running one with its final sample.
func (s *Sandbox) kill(v ledger.View, at ledger.Stamp, claim uint64, stopper nhi.ID, allowed func(*claimRow) bool) ledger.Decision {
	row, refused := openSession(v, claim, allowed)
	if row == nil {
		return refused
	}
	c := s.change(v, at)
	if row.Session.End == "" {
		row.Session.End = kind.EndKilled
		row.Session.StoppedBy = stopper
	}
	if row.Session.Receipt == 0 {
		c.finish(claim, row)
	} else {
		c.set(TableClaim, indexKey(claim), row)
	}
	return c.decision()
}
