package twoadmins

import (
	"bytes"
	"slices"

	"github.com/creto-systems/creto/access/change/request"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxAgentLinks bounds the delegations that are read for one workload. With more, it is protected.
const maxAgentLinks = 256

// isExempt judges the kinds that are adminkinds.ByBody. It is false for all others.
func isExempt(v ledger.View, ev *ledger.Event) bool {
	switch ev.Kind {
	case ledger.KindRoleSet:
		return onlyRemovesRoles(v, bodyOf[ledger.RoleSetBody](ev))
	case access.GroupRoles:
		return bodyOf[access.GroupRolesBody](ev).Within(signin.GroupRoles(v))
	case request.KindSettings:
		return bodyOf[request.SettingsBody](ev).OnlyRemovesProposers(request.Settings(v))
	case access.Rules:
		return onlyChangesBudgets(v, bodyOf[access.RulesBody](ev))
	case upstream.KindSet:
		e := bodyOf[upstream.Entry](ev)
		return upstream.Read(v, e.Type).OnlyTightens(*e)
	case kind.SetTeam:
		return onlyTightensTeam(v, ev, bodyOf[kind.TeamBody](ev))

	case registry.KindRegister: // an agent can do nothing without a delegation
		return bodyOf[registry.RegisterBody](ev).Type == registry.Agent
	case registry.KindRevoke:
		return !revokesSelf(v, ev, bodyOf[registry.StatusBody](ev))
	case registry.KindRotate:
		return bodyOf[registry.RotateBody](ev).ID == ev.Agent && !byAuthority(ev)
	case registry.KindAssignLink:
		b := bodyOf[registry.AssignLinkBody](ev)
		return !b.Continues.IsZero() || isSafeLink(v, b.Body) // the handler checks that a renewal has the same terms
	case registry.KindRegisterLink:
		return isSafeLink(v, bodyOf[registry.RegisterLinkBody](ev).Body)
	case registry.KindTokenCreate:
		return isEnforcedLink(v, bodyOf[registry.TokenCreateBody](ev).Link)
	case workload.KindBind:
		b := bodyOf[workload.BindBody](ev)
		return !b.GrantsSignUp(v) && isAlwaysEnforced(v, b.Agent)

	case kind.Stop:
		b := bodyOf[kind.StopBody](ev)
		return leavesOthersSwitches(v, b, actorOf(ev, &b.By))
	case kind.Away: // a substitute cannot approve what the absent person caused
		b := bodyOf[kind.AwayBody](ev)
		return b.Substitute.IsZero() || b.Human == actorOf(ev, &b.By)
	case kind.RevokePasskey:
		b := bodyOf[kind.RevokePasskeyBody](ev)
		return b.Human == actorOf(ev, &b.By) || !rolesOf(v, b.Human).Has(roles.TenantAdmin)
	}
	return false
}

// bodyOf leaves an invalid body to the event's handler, which refuses it.
func bodyOf[B any](ev *ledger.Event) *B {
	b := new(B)
	_ = canon.UnmarshalMax(ev.Body, b, len(ev.Body))
	return b
}

// actorOf returns the person whom a node names, or else the signer.
func actorOf(ev *ledger.Event, by *kind.Actor) nhi.ID {
	if ev.SignerSystem {
		return by.Human
	}
	return ev.Agent
}

func rolesOf(v ledger.View, id nhi.ID) roles.Set {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
	if err != nil {
		return 0
	}
	return ledger.RolesOf(v, who)
}

// onlyRemovesRoles is false for a role that confines its holder, unless the tenant confines everybody.
func onlyRemovesRoles(v ledger.View, b *ledger.RoleSetBody) bool {
	held, next := rolesOf(v, b.ID), roles.SetOf(b.Roles...)
	frees := held&^next&ledger.NarrowRoles != 0 && !ledger.StrictAccess(v)
	return next&^held == 0 && !frees
}

// revokesSelf reports whether a person revokes their own identity, or one that can hold their credential.
// A sign-in is not held for a revoked person, so their second account could then approve what they caused.
func revokesSelf(v ledger.View, ev *ledger.Event, b *registry.StatusBody) bool {
	if ev.Signer.Type != registry.Human || b.Key != (nhi.Digest{}) {
		return false
	}
	own := append([]nhi.ID{ev.Signer.ID}, people.Get(v, ev.Signer.ID).Holders...)
	return registry.SamePerson(ledger.RegistryView(v), b.ID, own...)
}

func onlyChangesBudgets(v ledger.View, b *access.RulesBody) bool {
	withoutBudgets := func(rules *access.RulesBody) []byte {
		return canon.MustMarshal(access.RulesBody{Rules: rules.Rules, InferenceURL: rules.InferenceURL})
	}
	return bytes.Equal(withoutBudgets(signin.Rules(v)), withoutBudgets(b))
}

func onlyTightensTeam(v ledger.View, ev *ledger.Event, b *kind.TeamBody) bool {
	old := oversight.TeamOf(v, b.Account)
	if old == nil {
		return false
	}
	order := []string{callerteam.Off, callerteam.Record, callerteam.Enforce}
	lowers := slices.Index(order, b.Supervision) < slices.Index(order, old.Supervision)
	addsApprovers := !isSubset(b.Groups, old.Groups) || !isSubset(b.People, old.People)
	allowsPrograms := !old.OtherPrograms && slices.Contains(ev.Addenda, nhi.AddendumDigest(kind.OtherPrograms(true)))
	allowsOwnLogin := !old.OwnLogin && b.OwnLogin
	return !lowers && !addsApprovers && !allowsPrograms && !allowsOwnLogin
}

func isSubset[T comparable](part, whole []T) bool {
	return !slices.ContainsFunc(part, func(x T) bool { return !slices.Contains(whole, x) })
}

// isSafeLink reports whether a delegation is in its parent's team, or is supervised in one that enforces.
func isSafeLink(v ledger.View, encoded []byte) bool {
	link, err := registry.DecodeLink(encoded)
	return err == nil && (!link.Parent.IsZero() || isEnforced(v, &registry.Chain{Links: []*registry.Link{link}}))
}

// isEnforced passes no account of an event, so only a supervised scope can give the chain a team.
func isEnforced(v ledger.View, chain *registry.Chain) bool {
	return oversight.CallerTeam(v, chain, nhi.ID{}, meter.Ancestors).Supervision == callerteam.Enforce
}

// isAlwaysEnforced checks every delegation that is not revoked, because a workload's tokens can follow any.
func isAlwaysEnforced(v ledger.View, agent nhi.ID) bool {
	rv := ledger.RegistryView(v)
	links := registry.NewestLinksTo(rv, agent, maxAgentLinks)
	return 0 < len(links) && len(links) < maxAgentLinks && !slices.ContainsFunc(links, func(id nhi.LinkID) bool {
		_, err := registry.ResolveChain(rv, id, v.NextIndex())
		return registry.CodeOf(err) != registry.CodeLinkRevoked && !isEnforcedLink(v, id)
	})
}

// isEnforcedLink is isEnforced for a stored delegation, also while its owner is suspended.
func isEnforcedLink(v ledger.View, id nhi.LinkID) bool {
	records, err := registry.Walk(ledger.RegistryView(v), id, v.NextIndex())
	chain := new(registry.Chain)
	for _, record := range records {
		chain.Links = append(chain.Links, record.Link)
	}
	return err == nil && isEnforced(v, chain)
}

// leavesOthersSwitches is also false for setting another person's switch again, which makes it one's own.
func leavesOthersSwitches(v ledger.View, b *kind.StopBody, actor nhi.ID) bool {
	set := oversight.StopOf(v, b.Agent)
	return set == nil || set.By == actor
}
