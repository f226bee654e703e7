package server

import (
	"errors"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/connection"
	"github.com/creto-systems/creto/access/connection/authservertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/webauthn"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// The browser sends each request to the next node.
func TestConsoleConnections(t *testing.T) {
	lane.Integration(t)
	auth, config := authservertest.Start(t, authservertest.Options{Rotate: true}), filepath.Join(t.TempDir(), "mcp.yaml")
	must(0, os.WriteFile(config, []byte(`servers: [{name: tickets, url: "`+auth.MCPURL+`", auth: oauth}, {name: plain, url: "`+auth.MCPURL+`"}]`), 0o600))
	c := startDev(t, DevConfig{Nodes: 3, production: true, edit: func(_ int, c *datadir.Config, o *Options) {
		c.Console.URL, c.MCP = "https://"+consoleHost, datadir.MCPConfig{Tenant: o.dev.Tenant, Config: config}
		c.Listen.API = "127.0.0.1:0"
	}})
	s := &signInTest{cluster: c, account: "t/" + c.Tenant.String() + "/account"}
	s.api = must(creto.Dial(t.Context(), creto.Options{Addrs: []string{c.Servers()[0].GRPCAddr()}, CA: c.AdminSVID.Bundle, Token: c.ReadToken}))
	t.Cleanup(func() { s.api.Close() })
	s.authority = must(creto.Connect(t.Context(), creto.AgentConfig{Client: s.api, Signer: c.AuthorityKey, ID: c.Authority, Tenant: c.Tenant}))
	eventually(t, "certified time", func() bool { return c.timeStatus(0).GetQuality() == "GOOD" })
	signIn := func(name string) (nhi.ID, *browser) {
		human, invitation := s.invite(name, time.Hour)
		b := s.browser()
		b.want(303, "invitation", b.credential("invitation", newAuthenticator(webauthn.ES256), invitation()))
		return human, b
	}
	token := func(node int, person nhi.ID, rejected string) (string, error) {
		return c.Servers()[node].api.connections.Token(t.Context(), c.Tenant, person, connection.Server{Name: "tickets", URL: auth.MCPURL}, rejected)
	}
	ada, adaBrowser := signIn("ada")
	bob, bobBrowser := signIn("bob")

	_, err := token(0, ada, "")
	link, ok := errors.AsType[*connection.NotConnectedError](err)
	if !ok {
		t.Fatalf("got %v, want a link", err)
	}
	if got := s.browser().want(303, link.URL, nil); !strings.HasPrefix(got, "/console/signin?next=") {
		t.Errorf("got a redirect to %s, want the sign-in page", got)
	}
	if page := adaBrowser.want(200, s.account, nil); !strings.Contains(page, `/connections"`) {
		t.Errorf("the account page has no link to the connections:\n%s", page)
	}
	if page := adaBrowser.want(200, link.URL, nil); !strings.Contains(page, "Not connected") || strings.Contains(page, "connections/plain") {
		t.Errorf("got\n%s\nwant only the OAuth server, not connected", page)
	}

	connect := link.URL + "/tickets/connect"
	callback := auth.Consent(t, adaBrowser.want(303, connect, url.Values{}), "ada").String()
	s.writesNothing(func() {
		adaBrowser.want(404, link.URL+"/plain/connect", url.Values{})
		bobBrowser.want(303, connect, url.Values{})
		bobBrowser.want(400, callback, nil)

		forged := must(http.NewRequest(http.MethodPost, connect, nil))
		forged.Header.Set("Sec-Fetch-Site", "cross-site")
		resp := must(adaBrowser.client.Do(forged))
		if resp.Body.Close(); resp.StatusCode != http.StatusForbidden {
			t.Errorf("got status %d for a form of another site, want 403", resp.StatusCode)
		}
	})
	adaBrowser.want(303, callback, nil)
	adaBrowser.want(400, callback, nil)
	if page := adaBrowser.want(200, link.URL, nil); !strings.Contains(page, "/tickets/disconnect") || strings.Contains(page, "access-") {
		t.Errorf("got\n%s\nwant a connection and no token", page)
	}

	for node := range c.Servers() { // each node continues with the last one's refresh token
		refreshed := must(token(node, ada, must(token(node, ada, ""))))
		if got := auth.User(refreshed); got != "ada" {
			t.Errorf("node %d: got a token of %q, want ada's", node, got)
		}
		must(0, c.Servers()[(node+1)%3].barrier(t.Context()))
	}
	if _, err := token(0, bob, ""); !errors.As(err, &link) {
		t.Errorf("got %v for bob, want a link", err)
	}

	adaBrowser.want(303, link.URL+"/tickets/disconnect", url.Values{})
	must(0, c.Servers()[0].barrier(t.Context()))
	if _, err := token(0, ada, ""); !errors.As(err, &link) || auth.Stats().Revocations != 1 {
		t.Errorf("got %v and %+v, want a link and one revocation", err, auth.Stats())
	}
}
