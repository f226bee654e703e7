package notify

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/provision"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

// Whoever takes over a person can change their address first. So the addresses of recentAddresses get
// the mail too: at most maxFormerAddresses, the oldest first, so that new ones cannot push one out.
const (
	recentAddresses    = 30 * 24 * time.Hour
	maxFormerAddresses = 8
)

// describeTakeover writes the mail for the batch's Person, who need not see other changes.
func (m *controlMail) describeTakeover(n *notice, e *endpoint) {
	var link *control.Link
	var takeover *control.State
	counter.States(m.View, m.To, func(l *control.Link, s *control.State) {
		if l.Index == m.From && s.Type == control.TakeoverState {
			link, takeover = l, s
		}
	})
	if link == nil {
		return
	}
	how := "Somebody enrolled a new passkey or account for you, with an invitation from " + control.Inviter(takeover, m.name)
	if link.Kind == kind.Join {
		how = "An account at the identity provider was linked to you by " + m.name(takeover.Actor)
	}
	n.title = "A new way to sign in as you"
	n.summary = fmt.Sprintf("There is a new way to sign in as %s in tenant %s.", display.Line(m.name(m.Person)), n.Tenant)
	n.details = []string{
		fmt.Sprintf("%s UTC, event %d: %s.", time.Unix(0, link.Time).UTC().Format(time.DateTime), link.Index, display.Line(how)),
		"If that was not you, somebody else can approve in your name. Tell an auditor or another admin at once.",
	}

	current, _ := activePerson(m.State, m.Person)
	if current.address != "" {
		n.people = append(n.people, current)
	}
	since := link.Time - int64(recentAddresses)
	for _, addresses := range [][]string{m.contactsSince(since), m.claimedSince(since)} {
		for _, address := range addresses[:min(len(addresses), maxFormerAddresses)] {
			if address != "" && !slices.ContainsFunc(n.people, func(p person) bool { return p.address == address }) {
				n.people = append(n.people, person{id: nhi.ID(e.mac("former", m.Person.String(), address)), address: address, former: true})
			}
		}
	}
}

// contactsSince returns where the Person has got mail since a time, the oldest first.
func (m *controlMail) contactsSince(since int64) []string {
	addresses := []string{m.address(setting{}, m.Person)}
	counter.Changes(m.View, []string{kind.SetApprover}, func(l *control.Link, f *control.Facts) {
		if f.Subject != m.Person {
			return
		}
		if l.Time < since {
			addresses = nil
		}
		addresses = append(addresses, m.address(setting{l, f}, m.Person))
	})
	return slices.Compact(addresses)
}

// claimedSince returns the addresses that the Person's provider has sent since a time, the oldest first.
// A sign-in with the new account replaces the last of them.
func (m *controlMail) claimedSince(since int64) []string {
	addresses := []string{bareAddress(m.Personal(m.Person).SignInEmail)}
	for _, index := range ledger.IndexesOfKind(m.View, access.Profile, 0, math.MaxInt) {
		leaf, ok := m.Leaf(index)
		if !ok || !leaf.Outcome.Code.Accepted() || eventBody[access.ProfileBody](leaf.Event).Human != m.Person {
			continue
		}
		var profile provision.Profile
		_ = json.Unmarshal(m.Addendum(index, cmp.Or(leaf.Addenda...)), &profile) // erased
		if leaf.Time < since {
			addresses = nil
		}
		addresses = append(addresses, bareAddress(profile.Email))
	}
	return slices.Compact(addresses)
}
