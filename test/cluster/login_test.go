package cluster

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/lane"
)

const (
	loginOrigin   = "https://creto.test"         // loginTest.RoundTrip sends it to the nodes
	loginRedirect = "http://127.0.0.1:4000/done" // never opened
)

// loginTest plays the CLI and a browser against three nodes and a real provider.
type loginTest struct {
	*harness
	acme     *Tenant
	provider *idp.Provider
	client   *http.Client
	apis     []string
	requests int
	config   oauth2.Config
	revoke   string
}

type loginResponse struct {
	AccessToken  string `json:"access_token"`
	RefreshToken string `json:"refresh_token"`
	Error        string
	Description  string `json:"error_description"`
	Creto        struct {
		Person, Agent nhi.ID
		PersonName    string `json:"person_name"`
		Addrs         []string
		URL           string
		CA, Trust     string
	}
}

type encodedRules struct{ *accesskind.RulesBody }

func (r encodedRules) Encode() ([]byte, error) { return accesskind.Encode(r.RulesBody) }

func newLoginTest(t *testing.T) *loginTest {
	l := &loginTest{provider: idp.Start(t), harness: newHarness(t, Options{})}
	l.acme = l.tenant()
	team, err := l.acme.Account(t.Context(), "cost_usd", 1e9)
	l.ok(err)
	rules := new(accesskind.RulesBody)
	for _, group := range []string{"Engineering Team", "/platform/ml"} {
		rules.Rules = append(rules.Rules, accesskind.Rule{Group: group, Account: team, Actions: []string{"usage"}, Roles: []roles.Role{roles.Member}})
	}
	l.ok(l.acme.Do(t.Context(), accesskind.Rules, encodedRules{rules}))
	l.restartWithProvider()

	jar, err := cookiejar.New(nil)
	l.ok(err)
	l.client = &http.Client{Transport: l, Jar: jar, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	var metadata map[string]string
	l.ok(json.Unmarshal([]byte(l.want(200, loginOrigin+"/oauth/metadata", nil)), &metadata))
	l.revoke = metadata["revocation_endpoint"]
	l.config = oauth2.Config{ClientID: "creto-cli", RedirectURL: loginRedirect, Endpoint: oauth2.Endpoint{
		AuthURL: metadata["authorization_endpoint"], TokenURL: metadata["token_endpoint"], DeviceAuthURL: metadata["device_authorization_endpoint"],
	}}
	return l
}

func (l *loginTest) await(what string, fn func(context.Context) error) {
	l.t.Helper()
	l.ok(Eventually(l.t.Context(), time.Minute, what, fn))
}

func (l *loginTest) restartWithProvider() {
	l.provider.AddRedirectURI(l.consoleURL("callback"))
	l.ok(l.Stop())
	for i, node := range l.Nodes {
		path := filepath.Join(node.Dir, datadir.ConfigFile)
		cfg, err := datadir.LoadConfig(path)
		l.ok(err)
		cfg.Listen.API, err = l.ports.Take()
		l.ok(err)
		l.apis, cfg.PlainAPI = append(l.apis, cfg.Listen.API), true
		cfg.Console = datadir.ConsoleConfig{URL: loginOrigin, SinglePort: true, OIDC: []datadir.OIDCConfig{{
			Tenant: l.acme.ID, Issuer: l.provider.Issuer, ClientID: idp.ClientID, ClientSecretFile: l.provider.SecretFile,
			Scopes: []string{idp.GroupsScope, "profile"},
		}}}
		text, err := cfg.YAML()
		l.ok(err)
		l.ok(os.WriteFile(path, text, 0o600))
		l.ok(l.StartNode(i))
	}
	l.ok(l.WaitReady(l.t.Context()))
}

func (l *loginTest) consoleURL(page string) string {
	return loginOrigin + "/console/oidc/" + l.acme.ID.String() + "/" + page
}

// RoundTrip acts as a load balancer: consecutive requests go to different nodes.
func (l *loginTest) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	l.requests++
	r.URL.Scheme, r.URL.Host = "http", l.apis[l.requests%len(l.apis)]
	return (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
}

// want gets a URL or posts a form. It checks the status and returns the redirect's target or the body.
func (l *loginTest) want(status int, target string, form url.Values) string {
	l.t.Helper()
	var resp *http.Response
	var err error
	if form == nil {
		resp, err = l.client.Get(target)
	} else {
		resp, err = l.client.PostForm(target, form)
	}
	l.ok(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	l.ok(err)
	if resp.StatusCode != status {
		l.t.Fatalf("%s: got status %d, want %d\n%s", resp.Request.URL.Path, resp.StatusCode, status, body)
	}
	if location := resp.Header.Get("Location"); location != "" {
		return location
	}
	return string(body)
}

// visit signs in at the provider, and returns the callback URL or else the last page.
func (l *loginTest) visit(user, providerURL string) string {
	l.t.Helper()
	callback, err := l.provider.Browse(user, providerURL, loginOrigin)
	l.ok(err)
	return callback
}

func (l *loginTest) signInToConsole(user string, status int) string {
	l.t.Helper()
	return l.want(status, l.visit(user, l.want(303, l.consoleURL("signin"), nil)), nil)
}

// authorize returns the token request that follows a browser sign-in.
func (l *loginTest) authorize(user string) url.Values {
	l.t.Helper()
	verifier := oauth2.GenerateVerifier()
	callback := l.visit(user, l.want(302, l.config.AuthCodeURL("mine", oauth2.S256ChallengeOption(verifier)), nil))
	query, ok := strings.CutPrefix(l.want(302, callback, nil), loginRedirect+"?")
	result, err := url.ParseQuery(query)
	if err != nil || !ok || result.Get("state") != "mine" || !result.Has("code") {
		l.t.Fatalf("got a redirect to %s, want a code at %s", query, loginRedirect)
	}
	return url.Values{"grant_type": {"authorization_code"}, "code": {result.Get("code")}, "code_verifier": {verifier}, "redirect_uri": {loginRedirect}}
}

func (l *loginTest) token(form url.Values, status int, code string) *loginResponse {
	l.t.Helper()
	r := new(loginResponse)
	l.ok(json.Unmarshal([]byte(l.want(status, l.config.Endpoint.TokenURL, form)), r))
	if r.Error != code {
		l.t.Fatalf("got error %q (%s), want %q", r.Error, r.Description, code)
	}
	return r
}

// refresh keeps a new credential in session, as the CLI does even after an error.
func (l *loginTest) refresh(session *loginResponse, status int, code string) *loginResponse {
	l.t.Helper()
	r := l.token(url.Values{"grant_type": {"refresh_token"}, "refresh_token": {session.RefreshToken}}, status, code)
	if r.RefreshToken != "" {
		session.RefreshToken = r.RefreshToken
	}
	return r
}

// wantCluster connects with nothing but a token response.
func (l *loginTest) wantCluster(r *loginResponse) {
	l.t.Helper()
	client, err := creto.Dial(l.t.Context(), creto.Options{Addrs: r.Creto.Addrs, CAPEM: []byte(r.Creto.CA), Token: r.AccessToken})
	l.ok(err)
	defer client.Close()
	trust, err := cretov1.NewLedgerServiceClient(client).GetTrust(l.t.Context(), new(cretov1.GetTrustRequest))
	l.ok(err)
	if r.Creto.Trust != trust.GetTrust() || len(r.Creto.Addrs) != len(l.Nodes) || r.Creto.URL != loginOrigin {
		l.t.Errorf("got %+v, want the URL, every node's address and the trust file\n%s", r.Creto, trust.GetTrust())
	}
}

// wantAccess checks whether a token can record usage.
func (l *loginTest) wantAccess(r *loginResponse, want bool) {
	l.t.Helper()
	usage := fmt.Sprintf(`{"usage": [{"id": %q, "quantities": [{"meter": "calls", "n": 1}]}]}`, rand.Text())
	req, err := http.NewRequestWithContext(l.t.Context(), http.MethodPost, loginOrigin+"/v1/tenants/-/usage?receipts=false", strings.NewReader(usage))
	l.ok(err)
	req.Header.Set("Authorization", "Bearer "+r.AccessToken)
	resp, err := l.client.Do(req)
	l.ok(err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	l.ok(err)
	if got := resp.StatusCode == http.StatusOK && strings.Contains(string(body), `"accepted"`); got != want || resp.StatusCode >= 500 {
		l.t.Errorf("got %d %s, want access to be %t", resp.StatusCode, body, want)
	}
}

// openRequest opens a new agent's request that asks one person, or a new one if person is zero.
func (l *loginTest) openRequest(person nhi.ID) uint64 {
	ctx := l.t.Context()
	if person.IsZero() {
		p, err := l.acme.Register(ctx, registry.Human)
		l.ok(err)
		person = p.ID
	}
	chain := kind.AskOwner(person)
	chain.Name = "finance"
	chains, err := kind.EncodeChains([]kind.Chain{chain})
	l.ok(err)
	l.ok(l.acme.Do(ctx, kind.Publish, &kind.PublishBody{
		Hard:   `@id("all") permit (principal, action, resource);`,
		Soft:   `@id("pay") @oversight("finance") forbid (principal, action == Action::"pay", resource);`,
		Chains: chains,
	}))
	l.ok(new(Requester).open(ctx, l.acme, 1))
	r, err := cretov1.NewOversightServiceClient(l.acme.Client).ListApprovals(ctx, &cretov1.ListApprovalsRequest{Tenant: l.acme.ID[:], PageSize: 1})
	l.ok(err)
	return r.GetApprovals()[0].GetRequestId()
}

// writesNothing fails if fn adds an event to the tenant's log.
func (l *loginTest) writesNothing(fn func()) {
	l.t.Helper()
	size := func() uint64 {
		r, err := cretov1.NewApprovalServiceClient(l.acme.Client).ListApprovers(l.t.Context(), &cretov1.ListApproversRequest{Tenant: l.acme.ID[:]})
		l.ok(err)
		return r.GetRead().GetTreeSize()
	}
	before := size()
	if fn(); size() != before {
		l.t.Errorf("the log grew from %d to %d events", before, size())
	}
}

func TestLogin(t *testing.T) {
	lane.System(t)
	l := newLoginTest(t)
	step := func(name string, fn func()) { t.Log(name); fn() }
	l.provider.SetUser("ada", "Engineering Team")
	var ada *loginResponse

	step("browser flow", func() {
		foreign := l.config
		foreign.RedirectURL = "https://other.test/done"
		l.want(400, foreign.AuthCodeURL("mine", oauth2.S256ChallengeOption(oauth2.GenerateVerifier())), nil)

		form := l.authorize("ada")
		verifier := form.Get("code_verifier")
		form.Set("code_verifier", oauth2.GenerateVerifier())
		l.token(form, 400, "invalid_grant")
		form.Set("code_verifier", verifier)
		first := l.token(form, 200, "")
		l.writesNothing(func() { l.token(form, 400, "invalid_grant") })

		ada = l.token(l.authorize("ada"), 200, "")
		if ada.Creto.PersonName != "ada" || ada.Creto.Person != first.Creto.Person || ada.Creto.Agent != first.Creto.Agent {
			t.Errorf("got %+v and %+v, want ada with one agent", first.Creto, ada.Creto)
		}
		l.wantCluster(ada)
	})

	step("refresh and outage", func() {
		if r := l.refresh(ada, 200, ""); r.AccessToken == ada.AccessToken {
			t.Error("the refresh returned the old token")
		}
		l.provider.SetOutage(true)
		l.refresh(ada, 503, "temporarily_unavailable")
		l.wantAccess(ada, true)
		l.provider.SetOutage(false)
		l.wantAccess(l.refresh(ada, 200, ""), true)
	})

	step("changed groups", func() {
		l.provider.SetUser("ada", "sales")
		l.refresh(ada, 400, "access_denied")
		l.provider.SetUser("ada", "/platform/ml")
		ada = l.refresh(ada, 200, "")
		entry, err := approvers.Get(t.Context(), l.acme.Client, l.acme.ID, ada.Creto.Person)
		l.ok(err)
		if got := entry.GetClaimedGroups(); !slices.Equal(got, []string{"/platform/ml"}) {
			t.Errorf("got groups %q, want /platform/ml", got)
		}
	})

	step("requests that ask the person", func() {
		other, own := l.openRequest(nhi.ID{}), l.openRequest(ada.Creto.Person)
		l.await("the second policy voids the first request", func(ctx context.Context) error {
			r, err := cretov1.NewOversightServiceClient(l.acme.Client).ListApprovals(ctx, &cretov1.ListApprovalsRequest{Tenant: l.acme.ID[:], State: "pending"})
			if n := len(r.GetApprovals()); err == nil && n != 1 {
				err = fmt.Errorf("%d requests are pending", n)
			}
			return err
		})
		client, err := creto.Dial(t.Context(), creto.Options{Addrs: ada.Creto.Addrs, CAPEM: []byte(ada.Creto.CA), Token: ada.AccessToken})
		l.ok(err)
		defer client.Close()
		for state, want := range map[string]int{"pending": 1, "": 0} {
			r, err := cretov1.NewOversightServiceClient(client).ListApprovals(t.Context(),
				&cretov1.ListApprovalsRequest{Tenant: l.acme.ID[:], State: state, Eligible: ada.Creto.Person[:]})
			if l.ok(err); len(r.GetApprovals()) != want {
				t.Errorf("state %q: got %d requests, want %d", state, len(r.GetApprovals()), want)
			}
		}
		for id, want := range map[uint64]bool{own: true, other: false} {
			if _, err := creto.DescribeApproval(t.Context(), client, l.acme.ID, id); (err == nil) != want {
				t.Errorf("request %d: got %v, want readable = %t", id, err, want)
			}
		}
	})

	step("no matching rule", func() {
		l.provider.SetUser("eve", "sales")
		l.writesNothing(func() {
			l.token(l.authorize("eve"), 400, "access_denied")
			l.signInToConsole("eve", 403)
		})
	})

	step("console without an invitation, then the device flow", func() {
		l.provider.SetUser("bob", "Engineering Team")
		l.signInToConsole("bob", 303)
		account := loginOrigin + "/console/t/" + l.acme.ID.String() + "/account"
		page := l.want(200, account, nil)

		var device oauth2.DeviceAuthResponse
		l.ok(json.Unmarshal([]byte(l.want(200, l.config.Endpoint.DeviceAuthURL, url.Values{"client_id": {l.config.ClientID}})), &device))
		poll := url.Values{"grant_type": {"urn:ietf:params:oauth:grant-type:device_code"}, "device_code": {device.DeviceCode}}
		l.token(poll, 400, "authorization_pending")
		l.visit("bob", device.VerificationURIComplete)
		bob := l.token(poll, 200, "")
		if bob.Creto.PersonName != "bob" || !strings.Contains(page, "bob") {
			t.Errorf("got the name %q and the page\n%s\nwant bob in both", bob.Creto.PersonName, page)
		}
		l.wantAccess(l.refresh(bob, 200, ""), true)

		l.ok(l.acme.Do(t.Context(), registry.KindSuspend, &registry.StatusBody{ID: bob.Creto.Person, Reason: "left"}))
		l.wantAccess(bob, false)
		l.refresh(bob, 400, "access_denied")
		l.want(303, account, nil)
		l.signInToConsole("bob", 403)
	})

	step("roles follow the groups at each console sign-in", func() {
		for group, want := range map[string][]string{"sales": nil, "Engineering Team": {"member"}} {
			l.provider.SetUser("ada", group)
			l.signInToConsole("ada", 303)
			r, err := cretov1.NewIdentityServiceClient(l.acme.Client).GetIdentity(t.Context(), &cretov1.GetIdentityRequest{Tenant: l.acme.ID[:], Id: ada.Creto.Person[:]})
			l.ok(err)
			if got := r.GetIdentity().GetRoles(); !slices.Equal(got, want) {
				t.Errorf("in %s: got roles %q, want %q", group, got, want)
			}
		}
		l.provider.SetUser("ada", "/platform/ml")
	})

	step("revoked agent", func() {
		l.ok(l.acme.Do(t.Context(), registry.KindRevoke, &registry.StatusBody{ID: ada.Creto.Agent, Reason: "lost laptop"}))
		stolen := ada
		l.wantAccess(stolen, false)
		ada = l.token(l.authorize("ada"), 200, "")
		l.refresh(stolen, 400, "access_denied")
	})

	step("sign-out", func() {
		other := l.token(l.authorize("ada"), 200, "")
		l.want(200, l.revoke, url.Values{"token": {other.AccessToken}})
		l.want(200, l.revoke, url.Values{"token": {other.RefreshToken}})
		l.wantAccess(other, false)
		foreign, err := registry.NewToken(rand.Reader, nhi.ID{9})
		l.ok(err)
		l.want(200, l.revoke, url.Values{"token": {foreign}})
		l.refresh(other, 400, "invalid_grant")
		l.wantAccess(l.refresh(ada, 200, ""), true)
	})

	step("disabled at the provider", func() {
		ada = l.refresh(ada, 200, "")
		account := loginOrigin + "/console/t/" + l.acme.ID.String() + "/account"
		l.signInToConsole("ada", 303)
		l.want(200, account, nil)
		wantRefresh := func(want string) {
			if got := l.want(200, strings.Replace(l.revoke, "/revoke", "/status", 1), url.Values{"token": {ada.AccessToken}}); !strings.Contains(got, want) {
				t.Errorf("got the token status %s, want %s", got, want)
			}
		}
		other := l.token(l.authorize("ada"), 200, "")
		l.provider.Disable("ada")

		// One refusal can be an expired login.
		l.refresh(other, 400, "invalid_grant")
		for i := range l.Nodes {
			l.ok(l.Kill(i))
		}
		for i := range l.Nodes {
			l.ok(l.StartNode(i))
		}
		l.ok(l.WaitReady(t.Context()))
		l.wantAccess(other, false)
		l.wantAccess(ada, true)
		wantRefresh("false")
		l.want(200, account, nil)

		l.refresh(ada, 400, "invalid_grant")
		wantRefresh("true")
		l.wantAccess(ada, false)
		l.want(303, account, nil)
		l.writesNothing(func() { l.refresh(ada, 400, "invalid_grant") })
	})

	for _, node := range l.Nodes {
		log, err := os.ReadFile(node.Log)
		l.ok(err)
		for _, secret := range []string{idp.ClientSecret, "creto-api-", "creto-code-", "creto-device-", "creto-refresh-"} {
			if strings.Contains(string(log), secret) {
				t.Errorf("%s contains %s", node.Log, secret)
			}
		}
	}
}
