package console

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"github.com/creto-systems/creto/access/change"
	changerequest "github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	// formRequestLife is how long a form's request waits for its sender's passkey.
	formRequestLife = time.Hour

	secretCookie = "creto-secret"
	secretLife   = 15 * time.Minute
)

var errNeedsAdmins = failure(http.StatusForbidden, "This change needs two tenant admins. Ask one of them to make it.")

// secret is what a change gives to its sender, such as an API key.
type secret struct {
	Name  string `cbor:"1,keyasint"` // as a heading
	Value string `cbor:"2,keyasint"`
	Note  string `cbor:"3,keyasint,omitempty"`
}

// sendIfProtected turns a form's change into a request if it needs two admins, and leads the person to
// that request's page. It then returns errResponded.
func (c requestPages) sendIfProtected(r *request, p *proposal) error {
	protected := false
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		protected = ledger.TwoAdmins(state.View) && changereview.NeedsSecond(r.Context(), state, p.Events, c.reviewer(r, r.Human))
		return nil
	})
	if err != nil || !protected {
		return err
	}
	return c.send(r, p, "This change needs two admins, so it is now a request. Nothing has changed yet.")
}

// send turns a form's change into a request, leads the person to that request's page, and returns errResponded.
func (c requestPages) send(r *request, p *proposal, notice string) error {
	switch {
	case !r.Roles.Has(roles.TenantAdmin):
		return errNeedsAdmins
	case !r.HasPasskey():
		return errNeedsPasskey
	}
	var plan *changereview.Plan
	body := &changerequest.Body{Sender: r.Human, Expires: r.Now + int64(formRequestLife)}
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		plan = changereview.NewPlan(state, change.Requested{Events: p.Events}, state.NextIndex())
		_, err := changereview.Describe(state, p.Events, r.Now)
		return err
	})
	if err != nil {
		return err
	}
	id, err := c.cfg.Approvals.OpenChange(r.Context(), r.Tenant, body, canon.MustMarshal(plan))
	if err != nil {
		return err
	}
	if p.Secret != nil {
		key, _, err := c.proposalKey(r)
		if err != nil {
			return err
		}
		c.setCookie(r, secretCookie, key.Seal(secretBinding(r, id), p.Secret), secretLife)
	}
	return cmp.Or(c.done(r, r.Path(fmt.Sprint("/requests/", id)), notice), errResponded)
}

func secretBinding(r *request, id uint64) string { return fmt.Sprint("secret ", r.digest, id) }

// secretOf returns the secret of a request that this browser's session has just sent, or nil. It travels
// in a sealed cookie, so that the cluster never stores it.
func (c requestPages) secretOf(r *request, id uint64) *secret {
	key, _, err := c.proposalKey(r)
	s := new(secret)
	if err != nil || key.Open(secretBinding(r, id), c.cookie(r, secretCookie), s) != nil {
		return nil
	}
	return s
}

// commitSwitch sets or clears a kill switch. Clearing somebody else's can need two admins.
func (c requestPages) commitSwitch(r *request, body *kind.StopBody, addenda []nhi.Addendum) error {
	if body.Resume {
		encoded, err := kind.EncodeBody(body)
		if err != nil {
			return err
		}
		p := &proposal{Plan: change.Plan{Events: []change.Event{{Kind: kind.Stop, Body: encoded, Addenda: addenda}}}}
		if err := c.sendIfProtected(r, p); err != nil {
			return err
		}
	}
	_, err := c.commit(r, body, addenda...)
	return err
}
