package console

import (
	"errors"
	"net/http"
	"net/url"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/nhi"
)

// connectionCookie holds a consent in progress.
const connectionCookie = "creto-connection"

// ConnectionsPath returns the path of the page where people connect their accounts at MCP servers.
func ConnectionsPath(tenant nhi.ID) string { return TenantPath(tenant, "/connections") }

// accounts returns the signed-in person's account at each OAuth server.
func (c *Console) accounts(r *request) (accounts []connection.Account) {
	if c.cfg.OAuthServers != nil {
		for _, server := range c.cfg.OAuthServers(r.Tenant) {
			accounts = append(accounts, connection.Account{Tenant: r.Tenant, Person: r.Human, Server: server})
		}
	}
	return accounts
}

// withAccount finds the account at the path's server, and explains the handler's errors.
func (c *Console) withAccount(h func(*request, connection.Account) error) handler {
	return func(r *request) error {
		for _, a := range c.accounts(r) {
			if a.Server.Name == r.PathValue("server") {
				return c.explainConnection(r, h(r, a))
			}
		}
		return errNotFound
	}
}

func (c *Console) explainConnection(r *request, err error) error {
	if e, ok := errors.AsType[*connection.ConsentError](err); ok {
		c.cfg.Logger.Warn("a person could not connect to an MCP server", "server", e.Server, "person", r.Human.String(), "error", e.Err)
		return failure(http.StatusBadGateway, "%s", sentence(e.Error()))
	}
	if _, refused := errors.AsType[*accessapi.Refusal](err); refused || errors.Is(err, connection.ErrInactive) {
		return failure(http.StatusForbidden, "%s", sentence(err.Error()))
	}
	if errors.Is(err, connection.ErrAttempt) {
		return errCeremony
	}
	return err
}

type connectionView struct {
	Name, Host  string
	Since       int64  // in ns; 0 if the person is not connected
	RedirectURI string // for the administrator who registers a client
}

func (c *Console) connectionsPage(r *request) error {
	var views []connectionView
	for _, a := range c.accounts(r) {
		since, err := c.cfg.Connections.Connected(r.Context(), a)
		if err != nil {
			return c.explainConnection(r, err)
		}
		view := connectionView{Name: a.Server.Name, RedirectURI: c.cfg.Connections.RedirectURI(r.Tenant, a.Server.Name)}
		if u, err := url.Parse(a.Server.URL); err == nil { // the rest of the URL can hold a secret
			view.Host = u.Host
		}
		if !since.IsZero() {
			view.Since = since.UnixNano()
		}
		views = append(views, view)
	}
	access, err := c.readMCPAccess(r, len(views) > 0)
	if err != nil {
		return err
	}
	return c.render(r, "connections", page{Title: "Connections", Section: "account", Data: struct {
		Servers []connectionView
		mcpAccess
	}{views, access}})
}

// beginConnection leaves the console. console.js posts the form and then navigates, because
// form-action would block a redirect to another site.
func (c *Console) beginConnection(r *request, a connection.Account) error {
	target, attempt, err := c.cfg.Connections.Begin(r.Context(), a, r.digest)
	if err != nil {
		return err
	}
	c.setCookie(r, connectionCookie, attempt, connection.AttemptLifetime)
	return r.redirect(target)
}

func (c *Console) finishConnection(r *request, a connection.Account) error {
	if err := c.cfg.Connections.Finish(r.Context(), a, r.digest, c.cookie(r, connectionCookie), r.URL.Query()); err != nil {
		return err
	}
	c.setCookie(r, connectionCookie, "", 0)
	return c.done(r, ConnectionsPath(r.Tenant), "Your agents can now use "+a.Server.Name+" as you.")
}

func (c *Console) disconnect(r *request, a connection.Account) error {
	revoked, err := c.cfg.Connections.Disconnect(r.Context(), a)
	if err != nil {
		return err
	}
	notice := "Your agents can no longer use " + a.Server.Name + "."
	if !revoked {
		notice += " Creto could not revoke its token there, so also remove Creto's access in that service."
	}
	return c.done(r, ConnectionsPath(r.Tenant), notice)
}
