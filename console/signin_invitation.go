package console

import (
	"crypto/sha256"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

// An invitation link is /console/invitation#TENANT.SECRET. Browsers send a fragment neither to a
// server nor in Referer, so the page's script posts it in this field.
const invitationField = "invitation"

const maxInvitationSecret = 128 // bytes

var errInvitation = failure(http.StatusForbidden, "This invitation is incomplete, expired or already used. Ask for a new one.")

type invitation struct {
	tenant nhi.ID
	secret string
}

// invitee returns the human whom a valid invitation is for.
func (i invitation) invitee(s *approvalapi.State) (nhi.ID, error) {
	human, ok := people.Find(s.View, people.ByInvitation, sha256.Sum256([]byte(i.secret)))
	if !ok || s.Info.GetTimeNs() >= people.Get(s.View, human).InvitationEnd || !people.Active(s.View, human) {
		return nhi.ID{}, errInvitation
	}
	return human, nil
}

type invitationView struct {
	Name, Invitation string
	SSO              bool

	invitation
	human nhi.ID
}

// readInvitation checks the invitation in the form without using it up.
func (c *Console) readInvitation(r *request) (*invitationView, error) {
	if err := r.parseForm(); err != nil {
		return nil, err
	}
	text := r.PostForm.Get(invitationField)
	id, secret, _ := strings.Cut(text, ".")
	tenant, err := nhi.ParseID(id)
	if err != nil || secret == "" || len(secret) > maxInvitationSecret {
		return nil, errInvitation
	}
	view := &invitationView{Invitation: text, SSO: c.cfg.Providers[tenant] != nil, invitation: invitation{tenant, secret}}
	return view, c.readAnonymously(r, tenant, errInvitation, func(s *approvalapi.State) (err error) {
		if view.human, err = view.invitee(s); err == nil {
			view.Name = identityName(s, view.human)
		}
		return err
	})
}

func (c *Console) invitationPage(r *request) error {
	return c.render(r, "invitation", page{Title: "Invitation"})
}

func (c *Console) openInvitation(r *request) error {
	view, err := c.readInvitation(r)
	if err != nil {
		return err
	}
	return c.render(r, "invitation#accept", page{Data: view})
}

func (c *Console) beginInvitationPasskey(r *request) error {
	view, err := c.readInvitation(r)
	if err != nil {
		return err
	}
	return c.beginRegistration(r, view.tenant, view.human, view.Name, nil)
}

// acceptInvitation enrolls the new passkey. With a provider, that happens when the person returns
// from it, and the passkey is optional.
func (c *Console) acceptInvitation(r *request) error {
	view, err := c.readInvitation(r)
	if err != nil {
		return err
	}
	var passkey webauthn.Credential
	if !view.SSO || !r.PostForm.Has("skip") {
		if passkey, err = c.finishRegistration(r, view.tenant); err != nil {
			return err
		}
	}
	if view.SSO {
		return c.visitProvider(r, &ceremony{Tenant: view.tenant, Invitation: view.secret, Passkey: passkey})
	}
	human, err := c.redeem(r, view.invitation, passkey, nhi.Digest{})
	if err != nil {
		return err
	}
	return c.startSession(r, view.tenant, kind.SessionBody{Human: human, Method: kind.SignInPasskey}, Prefix)
}

// redeem uses up an invitation. A refused approver.enroll would publish the secret in the log and
// leave it valid, so redeem first checks everything that the ledger checks.
func (c *Console) redeem(r *request, inv invitation, passkey webauthn.Credential, subject nhi.Digest) (nhi.ID, error) {
	body := &kind.EnrollBody{Invitation: []byte(inv.secret), Passkey: passkey, Subject: subject}
	err := c.readAnonymously(r, inv.tenant, errInvitation, func(s *approvalapi.State) (err error) {
		if body.Human, err = inv.invitee(s); err != nil {
			return err
		}
		if q := s.Info.GetTimeQuality(); s.Tenant().Strict && (strings.Contains(q, "STALE") || strings.Contains(q, "TAINTED")) {
			return failure(http.StatusConflict, "The cluster's time is not certified. Your invitation is still valid; try again later.")
		}
		if other, ok := people.Find(s.View, people.BySubject, subject); ok && !people.Movable(s.View, other) &&
			!registry.SamePerson(ledger.RegistryView(s.View), other, body.Human) {
			return failure(http.StatusConflict, "This account at the identity provider is linked to another person. If it is not yours, sign out there. "+
				"If both are you, ask a tenant admin to run: creto identity join %s %s. Then open the invitation again.", other, body.Human)
		}
		if other, ok := people.Find(s.View, people.ByPasskey, people.PasskeyDigest(passkey.ID)); ok && other != body.Human {
			return failure(http.StatusConflict, "This passkey belongs to another person.")
		}
		return nil
	})
	if err == nil {
		_, err = c.cfg.Approvals.Relay(r.Context(), inv.tenant, body)
	}
	return body.Human, err
}
