package controls

import (
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// InvitationsFile exists only if a record has an OlderInvitation.
const InvitationsFile = "invitations.csv"

// OlderInvitation was redeemed before level 9 and without the rule of two admins. The ledger does not
// count its inviter as a holder of the person's credentials.
type OlderInvitation struct {
	Event      uint64 `csv:"event"`
	Time       string `csv:"time"`
	Inviter    string `csv:"inviter"`
	Person     string `csv:"person"`
	RedeemedAt string `csv:"redeemed_at"`
	InviterID  string `csv:"inviter_id"`
	PersonID   string `csv:"person_id"`
}

// invitations follows the links for which control.Selection.IsOlderInvitation holds.
type invitations struct {
	open     map[nhi.ID]invitation // by person
	redeemed []invitation
	switches []ruleSwitch // all, also from before the period
}

type invitation struct {
	link, enrollment control.Link
	inviter, person  nhi.ID
}

func (n *newer) addInvitation(l *control.Link, f *control.Facts) {
	list := &n.invitations
	selection := control.Selection{To: n.to, HoldersFrom: n.statement.HoldersFrom()}
	if !selection.IsOlderInvitation(l) {
		return
	}
	if list.open == nil {
		list.open = make(map[nhi.ID]invitation)
	}
	if l.Kind == kind.Invite {
		list.open[f.Subject] = invitation{link: *l, inviter: f.Actor, person: f.Subject}
	} else if invited, ok := list.open[f.Subject]; ok {
		invited.enrollment = *l
		list.redeemed = append(list.redeemed, invited)
		delete(list.open, f.Subject)
	}
}

// ruleAt reports whether the rule of two admins was on at an event.
func (list *invitations) ruleAt(index uint64) bool {
	for _, s := range slices.Backward(list.switches) {
		if s.link.Index < index {
			return s.on
		}
	}
	return false
}

func (n *newer) writeInvitations() {
	s := n.summary
	for _, i := range n.invitations.redeemed {
		if i.inviter == i.person || n.invitations.ruleAt(i.enrollment.Index) {
			continue
		}
		if s.OlderInvitations == nil {
			s.OlderInvitations = newTable[OlderInvitation](n.files, InvitationsFile)
		}
		s.OlderInvitations.add(OlderInvitation{
			Event: i.link.Index, Time: timeText(i.link.Time), RedeemedAt: timeText(i.enrollment.Time),
			Inviter: n.withOperator(i.link.Index, n.name(i.inviter)), InviterID: i.inviter.String(),
			Person: n.name(i.person), PersonID: i.person.String(),
		})
	}
}

// InvitationText is empty unless the record has an OlderInvitation.
func (s *Summary) InvitationText() string {
	if s.OlderInvitations == nil {
		return ""
	}
	return counted(s.OlderInvitations.Count, "invitation", "invitations") + " from before feature level 9 gave a credential that the inviter " +
		"can also hold, and the ledger counts the two as different people; see " + InvitationsFile
}
