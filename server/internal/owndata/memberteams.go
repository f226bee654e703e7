package owndata

import (
	"strings"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The rules in this file cover a member who manages a team. They read its spend, its model calls and
// the leaves of its other events, as the billing role does for the tenant.

// narrowSpend limits a query of usage or cost to a team, if its filters select something in one
// that the member manages. Otherwise it limits the query to the member's own delegations.
func (m *Member) narrowSpend(s State, account, owner *[]byte, agent, link []byte) bool {
	if len(*account)+len(agent)+len(link) == 0 {
		return narrow(owner, m.ID)
	}
	set := m.load(s)
	if team := set.TeamOf(idOf(agent), linkOf(link)); len(*account) == 0 && !team.IsZero() {
		*account = team[:]
	}
	if set.InTeam(idOf(*account)) {
		return true
	}
	own := (len(agent) == 0 || m.hasIdentity(s, idOf(agent))) && (len(link) == 0 || m.hasLink(s, link))
	return own && narrow(owner, m.ID)
}

// isTeamEvent reports whether an event belongs to a team that the member manages. The set must be loaded.
func (m *Member) isTeamEvent(leaf *verify.Leaf) bool {
	return m.set.TeamRecord(leaf.Index, leaf.Account, leaf.Link)
}

// allowTeamEvent allows a GetEvent request for a team's event. It refuses one for addenda, whose
// absence would look like an erasure.
func (m *Member) allowTeamEvent(s State, r *cretov1.GetEventRequest) bool {
	if r.GetWithAddenda() || !m.load(s).IsManager() {
		return false
	}
	e, err := s.Snapshot.Event(s.Tenant().Slot, r.GetIndex())
	if err != nil || !m.isTeamEvent(e.Leaf) {
		return false
	}
	m.teamEvent = e.Leaf
	return true
}

// redactForManager removes, in place, what a team's event says. Only a model call keeps its body,
// which has no prompt or arguments.
func redactForManager(e *cretov1.EventView, leaf *verify.Leaf) {
	e.KeyId, e.Signature, e.BatchProof, e.Addenda, e.OmittedAddenda = nil, nil, nil, nil, nil
	if !strings.HasPrefix(leaf.Kind, "inference.") && leaf.Kind != kind.CallResolved {
		e.Payload, e.Detail = nil, nil
	}
}

func (m *Member) hidesCall(c *cretov1.OpenCall) bool {
	link := linkOf(c.GetLinkId())
	return !m.set.Links[link] && !m.set.TeamRecord(c.GetId(), idOf(c.GetAccount()), link)
}

// linkOf returns the link that a field names, or zero if the field is empty or malformed.
func linkOf(field []byte) nhi.LinkID {
	if len(field) != len(nhi.LinkID{}) {
		return nhi.LinkID{}
	}
	return nhi.LinkID(field)
}
