package console

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	sessionLifetime = 12 * time.Hour
	maxNext         = 1024 // bytes; it must fit in a cookie
)

func (c *Console) signInRoutes() {
	c.public("GET /r/{link}", c.openShortLink)
	c.public("GET /signin", c.signInPage)
	c.public("POST /signin/dev", c.signInDev)
	c.public("POST /signin/passkey/options", c.beginPasskeySignIn)
	c.public("POST /signin/passkey", c.finishPasskeySignIn)
	c.public("GET /oidc/{tenant}/signin", c.beginOIDC)
	c.public("GET /oidc/{tenant}/callback", c.finishOIDC)
	c.public("GET /invitation", c.invitationPage)
	c.public("POST /invitation/open", c.openInvitation)
	c.public("POST /invitation/options", c.beginInvitationPasskey)
	c.public("POST /invitation", c.acceptInvitation)
	c.public("GET /emergency", emergencyPages{c}.emergencyPage)
	c.public("POST /emergency", emergencyPages{c}.stopInEmergency)
	c.public("POST /signout", c.signOut)
}

// safeNext returns next if it is a page of the console, and otherwise the console's start page.
func safeNext(next string) string {
	u, err := url.Parse(next)
	if err != nil || len(next) > maxNext || !strings.HasPrefix(next, Prefix) || strings.Contains(u.Path, `\`) ||
		path.Clean(u.Path) != strings.TrimSuffix(u.Path, "/") {
		return Prefix
	}
	return u.RequestURI()
}

type signInView struct {
	Next      string
	DevHumans []devHuman
	SSOTenant string // the tenant whose provider to offer, or ""
	SSODown   bool   // and an admin's passkey can stop agents
	AskTenant bool
	Tenant    string // as the person typed it
}

func (c *Console) signInPage(r *request) (err error) {
	view := signInView{Next: safeNext(r.URL.Query().Get("next")), Tenant: strings.TrimSpace(r.URL.Query().Get("tenant"))}
	// The page lists no tenants. It takes one from the requested page, or else the default one.
	linked, _, _ := strings.Cut(strings.TrimPrefix(view.Next, Prefix+"t/"), "/")
	named := cmp.Or(view.Tenant, linked, c.cfg.DefaultTenant.String())
	for tenant := range c.cfg.Providers {
		if tenant.String() == named {
			view.SSOTenant = tenant.String()
			view.SSODown = emergencyPages{c}.providerIsDown(tenant)
		}
	}
	view.AskTenant = len(c.cfg.Providers) > 1 && linked == ""
	if c.cfg.Dev != nil {
		if hostOf(r.Request) != c.origin.Hostname() { // passkeys do not work on 127.0.0.1
			return r.redirect(c.origin.String() + r.URL.RequestURI())
		}
		if view.DevHumans, err = c.devHumans(r); err != nil {
			return err
		}
	}
	return c.render(r, "signin", page{Title: "Sign in", Data: view})
}

// readAnonymously reads a tenant that an unauthenticated request names. If the tenant does not
// exist it returns refusal, so that the answer does not reveal which tenants do.
func (c *Console) readAnonymously(r *request, tenant nhi.ID, refusal error, fn func(*approvalapi.State) error) error {
	err := c.cfg.Approvals.Current(r.Context(), tenant, fn)
	if status.Code(err) == codes.NotFound {
		return refusal
	}
	return err
}

// checkSignIn refuses what the ledger would refuse, so that a failed sign-in writes nothing.
func checkSignIn(s *approvalapi.State, human nhi.ID, challenge nhi.Digest) error {
	if !people.Active(s.View, human) {
		return failure(http.StatusForbidden, "Your access is suspended or revoked. Contact a tenant admin.")
	}
	if _, used := s.Get(people.TableSession, challenge[:]); used {
		return errCeremony
	}
	return nil
}

// startSession records a sign-in that the caller has authenticated, and opens next.
func (c *Console) startSession(r *request, tenant nhi.ID, body kind.SessionBody, next string) error {
	token, digest := authn.NewSessionToken(tenant)
	body.Token, body.Duration = digest, int64(sessionLifetime)
	if _, err := c.cfg.Approvals.Relay(r.Context(), tenant, &body); err != nil {
		return err
	}
	c.setCookie(r, sessionCookie, token, sessionLifetime)
	return r.redirect(safeNext(next))
}

// signOut keeps the cookie if the session cannot be ended, so that the person can try again.
func (c *Console) signOut(r *request) error {
	err := c.authenticate(r)
	if err == nil {
		_, err = c.cfg.Approvals.Relay(r.Context(), r.Tenant, &kind.SignOutBody{Token: r.digest})
	}
	if err != nil && !errors.Is(err, errSignedOut) {
		return err
	}
	c.setCookie(r, sessionCookie, "", 0)
	next := Prefix + "signin"
	if r.session != nil && r.Tenant != c.cfg.DefaultTenant && c.cfg.Providers[r.Tenant] != nil {
		next += "?tenant=" + r.Tenant.String()
	}
	return c.done(r, next, "You are signed out.")
}
