package notify

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"time"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/display"
)

// AddressOf returns the address at which mail reaches an active person, or "".
func AddressOf(state *approvalapi.State, human nhi.ID) string {
	p, _ := activePerson(state, human)
	return p.address
}

// describeInvitation writes the mail with an invitation's link. Its only recipient is the address in
// the event, which the admins saw. There is none once the invitation is used, replaced or erased.
func (n *notice) describeInvitation(state *approvalapi.State, cfg *Config) error {
	human, to := n.Message.To[0], nhi.Digest(n.Message.Data)
	entry := people.Get(state.View, human)
	address := approvers.RecipientAddress(state.Addendum(n.Message.Subject, to))
	if n.people = nil; entry.InvitationIndex != n.Message.Subject || address == "" {
		return nil
	}
	if cfg.Origin == "" {
		return approvers.ErrNoConsole
	}
	n.secret = approvers.MailedSecret(cfg.Secret(), n.Tenant, human, to)
	if sha256.Sum256([]byte(n.secret)) != entry.Invitation {
		return errors.New("the log key was rotated after an invitation was requested, so its link cannot be mailed; invite the person again")
	}
	name := display.Line(cmp.Or(state.Personal(human).Name, human.String()))
	until := time.Unix(0, entry.InvitationEnd).UTC().Format("2006-01-02 15:04 MST")
	n.people = []person{{id: human, address: address}}
	n.title = "Your invitation"
	n.summary = "Two tenant admins have invited you to the console as " + name + "."
	n.details = []string{
		"Anyone with this link can act in your name, so do not forward it, not even to an admin. If you did not expect it, tell your security team.",
		"To sign in and add a passkey, open the link before " + until + ". It works once.",
	}
	n.link = approvers.Link(cfg.Origin+"/console/", n.Tenant, n.secret)
	return nil
}
