package notify

import (
	"slices"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
)

// The code in this file runs in Apply. Changing its results requires a new feature level.

// topicInvitation is the topic of a mailed invitation, whose event is the subject. Only e-mail gets it.
// Its data is the digest of the addendum with the address.
const topicInvitation = "approver.invited"

// MailInvitations makes the kind of invitations queue the mail of those that have
// approver.MailedInvitation. Pass the result through outbox.Outbox.Wrap.
func MailInvitations(kinds []ledger.Kind) []ledger.Kind {
	kinds = slices.Clone(kinds)
	invite := &kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == kind.Invite })]
	invite.Handler = invitationMailer{invite.Handler}
	return kinds
}

type invitationMailer struct{ ledger.Handler }

func (h invitationMailer) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	d := h.Handler.Decide(v, ev, at)
	to, mailed := approvers.RecipientDigest(ev.Addenda)
	if !mailed || !ev.Confirmed || !d.Outcome.Accepted() || v.Active() < level.OneVote {
		return d
	}
	b := eventBody[kind.InviteBody](ev.Payload)
	d.Writes = append(d.Writes, people.NotePersonalData(v, b.Human))
	if channels := MailChannels(v); len(channels) > 0 {
		m := outbox.Message{Topic: topicInvitation, Subject: v.NextIndex(), Data: to[:], To: []nhi.ID{b.Human}, Until: at.Time + b.Duration}
		d.Writes = append(d.Writes, outbox.Queue(v, at.Time, m, outbox.Routing{Channels: channels, Failover: true})...)
	}
	return d
}

// MailChannels returns the names of a tenant's e-mail channels.
func MailChannels(v ledger.View) (names []string) {
	for _, c := range outbox.Channels(v) {
		if c.Type == channel.Email {
			names = append(names, c.Name)
		}
	}
	return names
}
