package oauth

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
)

// consentRequest opens the consent page, and returns its form's hidden field.
func (f *fixture) consentRequest(client string, pairs ...string) string {
	f.t.Helper()
	page := f.want(f.authorize(append(pairs, "client_id", client, "resource", mcpServer)...), 200, "", "use tickets as you")
	return regexp.MustCompile(`name="request" value="([^"]+)"`).FindStringSubmatch(page.body)[1]
}

// returnFromProvider returns the query that the client gets.
func (f *fixture) returnFromProvider(toProvider *response) url.Values {
	q := toProvider.location.Query()
	return f.get("/callback/" + tenant.String() + "?state=" + q.Get("state") + "&code=" + q.Get("nonce")).location.Query()
}

func (f *fixture) clientCode(client string) string {
	return f.returnFromProvider(f.post("consent", "request", f.consentRequest(client), "choice", "allow")).Get("code")
}

func (f *fixture) wantBound(r *response) *response {
	f.t.Helper()
	token, server := f.server.OpenClientToken(tenant, f.want(r, 200, "", "").AccessToken)
	if p := f.signIns[len(f.signIns)-1]; token != "SECRET-creto" || server != "tickets" || strings.Contains(r.body, "SECRET") || p.Server != server {
		f.t.Fatalf("got %s for %+v, want a sealed token for tickets", r.body, p)
	}
	return r
}

func TestClientNeedsConsentInTheSameBrowser(t *testing.T) {
	f := newFixture(t)
	request := f.consentRequest(mcpClientID)
	for _, choice := range []string{"deny", ""} {
		if q := f.post("consent", "request", request, "choice", choice).location.Query(); q.Get("error") != "access_denied" || q.Get("state") != "mine" {
			t.Errorf("the choice %q: got %v, want access_denied at the client", choice, q)
		}
	}
	f.want(f.post("consent", "request", request+"x", "choice", "allow"), 400, "", "Start it again")
	f.want(f.get("/callback/"+tenant.String()+"?code=c&state="+string(purposeState)+strings.TrimPrefix(request, string(purposeConsent))), 400, "", "Sign-in failed")

	forged := httptest.NewRequest(http.MethodPost, endpoint(tenant, "consent"), strings.NewReader("choice=allow&request="+request))
	forged.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	forged.Header.Set("Sec-Fetch-Site", "same-site")
	f.want(f.do(forged), 403, "access_denied", "own page")

	// A program consents itself, and opens the provider's page in the person's browser.
	toProvider := f.post("consent", "request", request, "choice", "allow")
	f.cookies = nil
	if q := f.returnFromProvider(toProvider); q.Get("error") != "access_denied" || q.Has("code") {
		t.Errorf("another browser: got %v, want access_denied", q)
	}
	if q := f.authorize("client_id", mcpClientID, "resource", "https://creto.test/mcp").location.Query(); q.Get("error") != "invalid_target" {
		t.Errorf("the whole gateway: got %v, want invalid_target", q)
	}
}

func TestClientTokenStaysWithItsServer(t *testing.T) {
	const other = "https://creto.test/mcp/wiki"
	for _, client := range []string{mcpClientID, ClientID} {
		f := newFixture(t)
		code := f.clientCode(client)
		f.want(f.redeem(code, "resource", other), 400, "invalid_target", "tickets")
		f.want(f.redeem(code, "role", "auditor"), 400, "invalid_request", "role")
		first := f.wantBound(f.redeem(f.clientCode(client))) // neither a client ID nor a resource widens it
		second := f.wantBound(f.renew(first.RefreshToken))
		f.want(f.post("token", "grant_type", "refresh_token", "refresh_token", second.RefreshToken, "resource", other), 400, "invalid_target", "tickets")
		if token, _ := f.server.OpenClientToken(otherTenant, second.AccessToken); token != "" {
			t.Error("the token opens in another tenant")
		}
		f.want(f.post("revoke", "token", second.AccessToken), 200, "", "")
		if len(f.ended) != 1 || f.ended[0] != "SECRET-creto" {
			t.Errorf("got the ended tokens %q, want the agent's", f.ended)
		}
	}
}

func TestReleasedClientIsBoundAtItsNextRefresh(t *testing.T) {
	f := newFixture(t)
	refresh := []string{"grant_type", "refresh_token", "refresh_token", f.want(f.redeem(f.code()), 200, "", "").RefreshToken, "client_id", mcpClientID}
	f.want(f.post("token", refresh...), 400, "invalid_grant", "send resource")
	f.wantBound(f.renew(f.wantBound(f.post("token", append(refresh, "resource", mcpServer)...)).RefreshToken))
}
