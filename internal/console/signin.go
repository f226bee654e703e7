package console

import (
	"errors"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/authn"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	sessionLifetime = 12 * time.Hour
	maxNext         = 1024 // bytes; it must fit in a cookie
)

func (c *Console) signInRoutes() {
	c.public("GET /signin", c.signInPage)
	c.public("POST /signin/dev", c.signInDev)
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
}

func (c *Console) signInPage(r *request) (err error) {
	view := signInView{Next: safeNext(r.URL.Query().Get("next"))}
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
	return c.done(r, Prefix+"signin", "You are signed out.")
}
