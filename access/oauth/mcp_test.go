package oauth

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
)

const mcpServer = "https://creto.test/mcp/tickets"

var issuer = "https://creto.test/oauth/tenants/" + tenant.String()

func TestMCPClientSignsInAndRefreshes(t *testing.T) {
	f := newFixture(t)
	var metadata struct {
		Issuer   string
		Register string `json:"registration_endpoint"`
	}
	must(0, json.Unmarshal([]byte(f.want(f.get(MetadataPrefix+Prefix+"tenants/"+tenant.String()), 200, "", `"S256"`).body), &metadata))
	if metadata.Issuer != issuer {
		t.Errorf("got the issuer %s, want %s", metadata.Issuer, issuer)
	}
	f.want(f.get(MetadataPrefix+Prefix+"tenants/"+nhi.ID{9}.String()), 404, "invalid_request", "no identity provider")

	register := func(body string) *response {
		return f.do(httptest.NewRequest(http.MethodPost, metadata.Register, strings.NewReader(body)))
	}
	uris := []string{"http://127.0.0.1/", "http://localhost:3118/callback", "http://[::1]:5/callback/a-B_1"}
	list := must(json.Marshal(append([]string{"https://vscode.dev/redirect"}, uris...)))
	var client struct {
		ID   string   `json:"client_id"`
		URIs []string `json:"redirect_uris"`
	}
	r := register(`{"token_endpoint_auth_method": "client_secret_post", "redirect_uris": ` + string(list) + `}`)
	must(0, json.Unmarshal([]byte(f.want(r, 201, "", `"token_endpoint_auth_method":"none"`).body), &client))
	if diff := cmp.Diff(uris, client.URIs); diff != "" {
		t.Errorf("redirect URIs (-want +got):\n%s", diff)
	}
	f.want(register(`{"redirect_uris": "http://localhost/"}`), 400, "invalid_client_metadata", "JSON")
	for _, uri := range []string{"https://app.example/cb", "http://localhost.example/", "http://localhost:1@example/", "http://localhost:70000/", "http://localhost/?a", "app://cb"} {
		f.want(register(`{"redirect_uris": ["`+uri+`"]}`), 400, "invalid_redirect_uri", "localhost")
		f.want(f.authorize("client_id", client.ID, "redirect_uri", uri, "resource", mcpServer), 400, "invalid_request", "localhost")
	}

	for _, uri := range uris {
		request := f.consentRequest(client.ID, "redirect_uri", uri, "state", "")
		q := f.post("consent", "request", request, "choice", "allow").location.Query()
		back := f.get("/callback/" + tenant.String() + "?state=" + q.Get("state") + "&code=" + q.Get("nonce")).location
		code := back.Query().Get("code")
		if want := uri + "?" + (url.Values{"code": {code}, "iss": {issuer}}).Encode(); back.String() != want {
			t.Errorf("got the redirect %s, want %s", back, want)
		}
		f.want(f.redeem(code, "redirect_uri", uri, "resource", "https://other.example/mcp"), 400, "invalid_target", "/mcp/NAME")
		token := f.want(f.redeem(code, "redirect_uri", uri, "resource", mcpServer), 200, "", "").RefreshToken
		f.want(f.post("token", "grant_type", "refresh_token", "refresh_token", token, "client_id", client.ID, "resource", mcpServer), 200, "", "refresh_token")
	}
	f.redeem(f.code())
	if mcp, login := f.signIns[0], f.signIns[len(f.signIns)-1]; mcp.Subject != login.Subject || mcp.Server != "tickets" || login.Server != "" {
		t.Errorf("got the sign-in %+v, want that of a login, %+v, for one server", mcp, login)
	}
}

func TestOnlyTheOwnGatewayIsAResource(t *testing.T) {
	f := newFixture(t)
	for resource, ok := range map[string]bool{
		mcpServer: true, "https://creto.test/mcp": false, "HTTPS://CRETO.test/mcp/a/": true,
		"": false, "https://creto.test": false, "https://other.example/mcp": false, "https://creto.test.example/mcp": false,
		"https://creto.test/mcpx": false, "https://creto.test/mcp/../v1": false, "http://creto.test/mcp": false, mcpServer + "#x": false,
	} {
		for _, client := range []string{mcpClientID, ClientID} {
			r := f.authorize("client_id", client, "resource", resource)
			if ok {
				f.want(r, 200, "", `name="request"`)
			} else if q := r.location.Query(); q.Get("error") != "invalid_target" || q.Get("iss") != issuer {
				t.Errorf("%s, %q: got %v, want invalid_target", client, resource, q)
			}
		}
	}
	if q := f.authorize("client_id", mcpClientID).location.Query(); q.Get("error") != "invalid_target" {
		t.Errorf("without a resource: got %v, want invalid_target", q)
	}
}
