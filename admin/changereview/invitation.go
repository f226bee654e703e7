package changereview

import (
	"slices"
	"strconv"

	"github.com/creto-systems/creto/notify"
	"github.com/creto-systems/creto/oversight/approvers"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

var sharedInvitation = gain{
	"The sender sees the invitation link of NAME, and could redeem it. Unless it is redeemed through that person's linked account " +
		"at the identity provider, that person can then never approve the sender's requests or be the sender's second admin.",
	"Human",
}

// mailedTo returns the address to which an invitation is mailed, or "".
func mailedTo(e *event) string {
	if e.Kind != oversight.Invite || len(e.Addenda) != 2 || !isMailedMark(e.Addenda[0]) {
		return ""
	}
	return approvers.RecipientAddress(e.Addenda[1].Data)
}

// mailClause completes the sentence about an invitation. It shows the whole address, and escapes
// letters that could pass for others.
func mailClause(e *event) string {
	if address := mailedTo(e); address != "" {
		return ", and mail its link only to " + strconv.QuoteToASCII(address)
	}
	return ""
}

// mailWarnings says if the invitations among some events can no longer be mailed.
func (d *describer) mailWarnings(events []*event) []string {
	mails := slices.ContainsFunc(events, func(e *event) bool { return mailedTo(e) != "" })
	if !mails || len(notify.MailChannels(d.state.View)) > 0 {
		return nil
	}
	return []string{"The tenant no longer has an e-mail channel, so nobody would get the invitation. Reject this request, and invite the person again."}
}
