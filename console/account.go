package console

import (
	"net/http"
	"strconv"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type accountView struct {
	*cretov1.Approver
	TestLedger     bool // a session alone can add a passkey
	PasskeysFull   bool
	AwayUnsigned   bool // the absence does not apply to chains that require a passkey
	SubstituteName string
	Tomorrow       string
	PersonURL      string // of the page on which an admin invites the person
	CanConnect     bool   // to an MCP server
	Next           string // the page to open after adding a passkey, or ""

	LastNeededPasskey bool // see isLastNeededPasskey
}

func (c *Console) accountPage(r *request) error {
	view := accountView{Tomorrow: time.Unix(0, r.Now).UTC().AddDate(0, 0, 1).Format(time.DateOnly), Next: r.Form.Get("next")}
	view.PersonURL = c.origin.String() + r.Path("/people/"+r.Human.String())
	view.CanConnect = r.Tenant == c.cfg.MCPTenant || len(c.accounts(r)) > 0
	err := c.cfg.Approvals.Current(r.Context(), r.Tenant, func(s *approvalapi.State) error {
		entry := people.Get(s.View, r.Human)
		view.Approver, _ = s.Approver(r.Human) // a session always has a human
		view.TestLedger, view.PasskeysFull = people.TestLedger(s.View), len(entry.Passkeys) >= kind.MaxPasskeys
		view.LastNeededPasskey = isLastNeededPasskey(s.View, r.Human)
		view.AwayUnsigned = entry.AwayAssurance < kind.AssurancePasskey
		if view.GetSubstitute() != "" {
			view.SubstituteName = identityName(s, entry.Substitute)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.render(r, "account", page{Title: "Account", Section: "account", Data: view})
}

func (c *Console) beginOwnPasskey(r *request) error {
	return c.beginRegistration(r, r.Tenant, r.Human, r.Name, r.passkeys)
}

// addPasskey needs an assertion of an enrolled passkey. Otherwise a stolen session could enroll one
// and approve with it.
func (c *Console) addPasskey(r *request) error {
	passkey, err := c.finishRegistration(r, r.Tenant)
	if err != nil {
		return err
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(s *approvalapi.State) error {
		if r.PostForm.Get(passkeyField) == "" && !people.TestLedger(s.View) {
			return failure(http.StatusForbidden, "Adding a passkey requires one of your existing passkeys or a new invitation.")
		}
		return nil
	})
	if err == nil {
		_, err = c.commit(r, &kind.EnrollBody{Human: r.Human, Passkey: passkey})
	}
	if err != nil {
		return err
	}
	c.setCookie(r, registrationCookie, "", 0)
	next := r.Path("/account")
	if asked := r.PostForm.Get("next"); asked != "" {
		next = safeNext(asked)
	}
	return c.done(r, next, "Your passkey was added.")
}

// revokePasskey needs only a session, because the passkey may be lost.
func (c *Console) revokePasskey(r *request) error {
	index, err := strconv.ParseUint(r.PostForm.Get("index"), 10, 64)
	if err != nil {
		return failure(http.StatusBadRequest, "Choose a passkey.")
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(s *approvalapi.State) error {
		return r.guardSecondAdmin(isLastNeededPasskey(s.View, r.Human))
	})
	if err != nil {
		return err
	}
	if _, err := c.commit(r, &kind.RevokePasskeyBody{Human: r.Human, Passkey: index}); err != nil {
		return err
	}
	return c.done(r, r.Path("/account"), "The passkey was revoked.")
}

func (c *Console) setAway(r *request) error {
	body, notice := &kind.AwayBody{Human: r.Human}, "Welcome back. New requests ask you again."
	if !r.PostForm.Has("clear") {
		until, err := time.Parse(time.DateOnly, r.PostForm.Get("until"))
		if ahead := until.Sub(time.Unix(0, r.Now)); err != nil || ahead <= 0 || ahead > kind.MaxAway {
			return failure(http.StatusBadRequest, "Choose a return date within the next 366 days.")
		}
		if id := r.PostForm.Get("substitute"); id != "" {
			if body.Substitute, err = nhi.ParseID(id); err != nil {
				if body.Substitute, err = c.resolveAgentField(r, names.Identity, "person", id); err != nil {
					return err
				}
			}
		}
		body.Until, notice = until.UnixNano(), "You are out of office."
	}
	if _, err := c.commit(r, body); err != nil {
		return err
	}
	return c.done(r, r.Path("/account"), notice)
}
