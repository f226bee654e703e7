package server

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/connection/authservertest"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// assignAgent has the authority make an agent act for a person who is not asked.
func (c *cluster) assignAgent(person nhi.ID) (agent nhi.ID, token string) {
	agent, key := c.register(c.dial(0, c.ReadToken, false), registry.Agent)
	account := nhi.ID{44}
	c.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: account, Type: "agent"})
	actions := []string{"approval.request", "mcp.*"}
	link := must((&registry.Link{
		V: 1, Ledger: c.LedgerID, Tenant: c.Tenant, Issuer: person, Subject: agent, SubjectKey: key.Public().ID(), Nonce: [16]byte{1},
		NotBefore: time.Now().Add(-time.Minute).UnixMilli(), Expires: time.Now().Add(time.Hour).UnixMilli(),
		Scopes: []registry.Scope{{Actions: actions, Resource: "*"}}, Origin: &registry.Origin{Method: registry.OriginAssigned, By: c.Authority},
	}).Encode())
	c.byAuthority(registry.KindAssignLink, &registry.AssignLinkBody{Body: link})
	return agent, c.newToken(registry.TokenCreateBody{Agent: agent, Link: registry.LinkIDOf(link), Account: account, Actions: actions})
}

func TestAssignedAgentUsesAConnectionOnlyOnceAccepted(t *testing.T) {
	lane.Integration(t)
	auth, config := authservertest.Start(t, authservertest.Options{}), filepath.Join(t.TempDir(), "mcp.yaml")
	must(0, os.WriteFile(config, fmt.Appendf(nil, "servers: [{name: tickets, url: %q, auth: oauth}]", auth.MCPURL), 0o600))
	c := startDev(t, DevConfig{Nodes: 1, production: true, edit: func(_ int, c *datadir.Config, o *Options) {
		c.Console.URL, c.MCP = "https://"+consoleHost, datadir.MCPConfig{Tenant: o.dev.Tenant, Config: config}
		c.Listen.API = "127.0.0.1:0"
	}})
	s := &signInTest{cluster: c, account: "t/" + c.Tenant.String() + "/account"}
	s.api = must(creto.Dial(t.Context(), creto.Options{Addrs: []string{c.Servers()[0].GRPCAddr()}, CA: c.AdminSVID.Bundle, Token: c.ReadToken}))
	t.Cleanup(func() { s.api.Close() })
	s.authority = must(creto.Connect(t.Context(), creto.AgentConfig{Client: s.api, Signer: c.AuthorityKey, ID: c.Authority, Tenant: c.Tenant}))
	signIn := func(name string) (nhi.ID, *browser) {
		human, invitation := s.invite(name, time.Hour)
		b := s.browser()
		b.want(303, "invitation", b.credential("invitation", newAuthenticator(webauthn.ES256), invitation()))
		return human, b
	}
	sam, samBrowser := signIn("sam")
	_, otherBrowser := signIn("other")
	connections := "t/" + c.Tenant.String() + "/connections"
	samBrowser.want(303, auth.Consent(t, samBrowser.want(303, connections+"/tickets/connect", url.Values{}), "sam").String(), nil)

	agent, token := c.assignAgent(sam)
	wantRefused := func(want bool) {
		t.Helper()
		req := httptest.NewRequest(http.MethodPost, "/mcp/tickets", strings.NewReader(`{"jsonrpc":"2.0","id":1,"method":"initialize",`+
			`"params":{"protocolVersion":"2025-11-25","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`))
		req.Header = http.Header{
			"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}, "Accept": {"application/json, text/event-stream"},
		}
		w := httptest.NewRecorder()
		c.Servers()[0].api.mcp.ServeHTTP(w, req)
		if got := w.Body.String(); strings.Contains(got, "accept the agent at https://"+consoleHost+"/console/"+connections) != want {
			t.Fatalf("got %d %s, want a refusal: %t", w.Code, got, want)
		}
	}
	wantRefused(true)
	form := url.Values{"agent": {agent.String()}}
	otherBrowser.want(403, s.account+"/agents", form)
	wantRefused(true)
	if page := samBrowser.want(200, connections, nil); !strings.Contains(page, `name="agent" value="`+agent.String()) {
		t.Fatalf("the page does not list the agent:\n%s", page)
	}
	samBrowser.want(303, s.account+"/agents", form)
	wantRefused(false)
	form.Set("withdraw", "1")
	samBrowser.want(303, s.account+"/agents", form)
	wantRefused(true)
}
