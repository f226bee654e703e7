package counter

import (
	"sort"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// takeoverByInvitation returns the state of an enrollment by which anybody with the invitation's link
// can have become an existing person, or nil. The view must not show the event yet.
func takeoverByInvitation(v ledger.View, e ledger.Effect) *control.State {
	b := unmarshal[kind.EnrollBody](e.Event.Body)
	invitation := unmarshal[people.Enrolled](e.Detail).Invitation
	if invitation == 0 || !exists(v, b.Human, people.Get(v, b.Human)) || people.ThroughOwnAccount(v, b) {
		return nil
	}
	return &control.State{Type: control.TakeoverState, Subject: b.Human, Invitation: invitation, People: authorsOf(v, invitation)}
}

// takeoverByJoin returns the state of a join that has moved a provider's account to an existing person,
// or nil. It takes the view after the event, which is all that a preview has.
func takeoverByJoin(v ledger.View, e ledger.Effect) *control.State {
	held := unmarshal[kind.Moved](e.Detail).From
	if held.IsZero() {
		return nil
	}
	b := unmarshal[kind.JoinBody](e.Event.Body)
	person := b.Human
	if person == held {
		person = b.Other
	}
	before := people.Get(v, person)
	before.Subject = nhi.Digest{} // an account moves only to a person who has none
	if !exists(v, person, before) {
		return nil
	}
	return &control.State{Type: control.TakeoverState, Subject: person, People: []nhi.ID{held}}
}

// exists is false for a newcomer.
func exists(v ledger.View, person nhi.ID, entry *people.Approver) bool {
	return entry.HasSignedIn() || provision.IsUser(v, person)
}

// linkTakeover links a takeover, which may be nil. Unlike a setting, it is news each time.
func (u *update) linkTakeover(s *control.State) {
	if s == nil {
		return
	}
	s.Actor = u.actor
	u.append(control.States, 0, s)
	u.announce, u.takenOver = true, s.Subject
}

// authorsOf returns the signer of a configuration event, and then the operator of their setup, if any.
// It is empty for an event from before the ledger counted.
func authorsOf(v ledger.View, index uint64) (authors []nhi.ID) {
	event := lastLinkOf(v, control.Configuration, loadProgress(v).Heads[control.Configuration].Count, index)
	if event == nil {
		return nil
	}
	authors = append(authors, unmarshal[control.Facts](event.Facts).Actor)
	if last := lastLinkOf(v, control.States, loadProgressV2(v).Heads[control.States-control.Chains].Count, index); last != nil {
		if s := unmarshal[control.State](last.Facts); s.Type == control.OperatorState {
			authors = append(authors, s.Subject)
		}
	}
	return authors
}

// lastLinkOf returns an event's last link in a chain with count links, or nil.
func lastLinkOf(v ledger.View, chain control.Chain, count, index uint64) *Row {
	end := sort.Search(int(count), func(i int) bool { return Get(v, chain, uint64(i)).Link.Index > index })
	if end == 0 {
		return nil
	}
	if row := Get(v, chain, uint64(end-1)); row.Link.Index == index {
		return row
	}
	return nil
}
