package server

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// signInTest is a cluster that is not a test ledger, with its console at consoleHost.
type signInTest struct {
	*cluster
	api       *creto.Client
	authority *creto.Agent
	account   string // path of the account page
}

func newSignInTest(t *testing.T, nodes int, provider *datadir.OIDCConfig, edits ...func(*datadir.Config)) *signInTest {
	c := startDev(t, DevConfig{Nodes: nodes, production: true, edit: func(_ int, c *datadir.Config, o *Options) {
		c.Console.URL = "https://" + consoleHost
		c.Channels.AllowNetworks = []string{"127.0.0.1/32"} // for the test's mail server
		if provider != nil {
			provider.Tenant = o.dev.Tenant
			c.Console.OIDC = []datadir.OIDCConfig{*provider}
		}
		for _, edit := range edits {
			edit(c)
		}
	}})
	s := &signInTest{cluster: c, account: "t/" + c.Tenant.String() + "/account"}
	s.api = must(creto.Dial(t.Context(), creto.Options{Addrs: []string{c.Servers()[0].GRPCAddr()}, CA: c.AdminSVID.Bundle, Token: c.ReadToken}))
	t.Cleanup(func() { s.api.Close() })
	s.authority = must(creto.Connect(t.Context(), creto.AgentConfig{Client: s.api, Signer: c.AuthorityKey, ID: c.Authority, Tenant: c.Tenant}))
	eventually(t, "certified time", func() bool { return c.timeStatus(0).GetQuality() == "GOOD" })
	return s
}

// invite returns the human and a function that makes the form of the invitation page.
func (s *signInTest) invite(name string, ttl time.Duration) (nhi.ID, func() url.Values) {
	inv := must(approvers.SignedBy(s.api, s.authority).Invite(s.t.Context(), name, approvers.Change{Email: new(name + "@example.org")}, ttl))
	fragment, ok := strings.CutPrefix(inv.Link, "https://"+consoleHost+"/console/invitation#")
	if !ok {
		s.t.Fatalf("got link %s", inv.Link)
	}
	return inv.Human, func() url.Values { return url.Values{"invitation": {fragment}} }
}

func (s *signInTest) entry(human nhi.ID) *cretov1.Approver {
	return must(approvers.Get(s.t.Context(), s.api, s.Tenant, human))
}

// writesNothing fails if fn adds an event to the tenant's log.
func (s *signInTest) writesNothing(fn func()) {
	s.t.Helper()
	size := func() uint64 {
		r := must(cretov1.NewApprovalServiceClient(s.api).ListApprovers(s.t.Context(), &cretov1.ListApproversRequest{Tenant: s.Tenant[:]}))
		return r.GetRead().GetTreeSize()
	}
	before := size()
	if fn(); size() != before {
		s.t.Errorf("the log grew from %d to %d events", before, size())
	}
}

func (s *signInTest) wantSignedOut(b *browser) {
	s.t.Helper()
	if got := b.want(303, s.account, nil); !strings.HasPrefix(got, "/console/signin?next=") {
		s.t.Errorf("got a redirect to %s, want the sign-in page", got)
	}
}

func TestConsolePasskeys(t *testing.T) {
	lane.Integration(t)
	s := newSignInTest(t, 3, nil)
	ada, invitation := s.invite("ada", time.Hour)
	_, expiring := s.invite("bob", time.Second)
	b, first := s.browser(), newAuthenticator(webauthn.ES256)
	first.sortedKeys = true // the other passkeys use the fixed form

	s.writesNothing(func() {
		if page := b.want(200, "signin", nil); strings.Contains(page, "Continue as") {
			t.Error("the sign-in page offers sign-in without authentication")
		}
		b.want(403, "signin/dev", url.Values{"human": {"ada"}})
		b.want(303, "signout", url.Values{})
		b.want(200, "invitation", nil)
		if page := b.want(200, "invitation/open", invitation()); !strings.Contains(page, "ada") {
			t.Errorf("the invitation does not name ada:\n%s", page)
		}
		for _, text := range []string{"", s.Tenant.String() + ".guess", nhi.ID{9}.String() + ".guess", nhi.ID{}.String() + ".guess"} {
			b.want(403, "invitation/open", url.Values{"invitation": {text}})
		}
		for _, spoil := range []func(*authenticator){
			func(a *authenticator) { a.flags = 0x01 }, // present but not verified
			func(a *authenticator) { a.origin = "https://other.test" },
		} {
			a := newAuthenticator(webauthn.ES256)
			spoil(a)
			b.want(400, "invitation", b.credential("invitation", a, invitation()))
		}
		skip := invitation()
		skip.Set("skip", "1")
		b.want(400, "invitation", skip)
		s.browser().want(400, "invitation", b.credential("invitation", first, invitation()))
	})
	accept := b.credential("invitation", first, invitation())
	b.want(303, "invitation", accept)
	b.want(200, s.account, nil)

	// A session alone adds no passkey, and neither does the new passkey's own signature.
	add := s.account + "/passkeys"
	second, third := newAuthenticator(webauthn.EdDSA), newAuthenticator(webauthn.RS256)
	s.writesNothing(func() {
		b.want(403, "invitation", accept)
		b.want(403, add, b.credential(add, second, url.Values{}))
	})
	b.want(409, add, b.signed(add, second, b.credential(add, second, url.Values{})))
	b.want(303, add, b.signed(add, first, b.credential(add, second, url.Values{})))
	b.want(303, add, b.signed(add, second, b.credential(add, third, url.Values{})))

	// A copy of the whole sign-in request, with its cookie, is useless even after signing out.
	for _, a := range []*authenticator{first, second, third} {
		own, copied := s.browser(), s.browser()
		form := own.credential("signin/passkey", a, url.Values{"next": {"/console/" + s.account}})
		copied.copyCookies(own)
		if got := own.want(303, "signin/passkey", form); got != "/console/"+s.account {
			t.Errorf("got a redirect to %s, want the account page", got)
		}
		own.want(200, s.account, nil)
		oldSession := s.browser()
		oldSession.copyCookies(own)
		own.want(303, "signout", url.Values{})
		s.wantSignedOut(oldSession)
		s.writesNothing(func() { copied.want(400, "signin/passkey", form) })
	}

	b.want(303, add+"/revoke", url.Values{"index": {strconv.FormatUint(s.entry(ada).GetPasskeys()[2].GetIndex(), 10)}})
	s.writesNothing(func() {
		otherKey, otherTenant := newAuthenticator(webauthn.ES256), *first
		otherKey.id, otherKey.userHandle, otherTenant.userHandle = first.id, first.userHandle, slices.Repeat([]byte{9}, 32)
		for _, a := range []*authenticator{third, otherKey, &otherTenant} {
			b.want(403, "signin/passkey", b.credential("signin/passkey", a, url.Values{}))
		}
	})

	grace, graceInvitation := s.invite("grace", time.Hour)
	s.writesNothing(func() {
		copied := *first
		b.want(409, "invitation", b.credential("invitation", &copied, graceInvitation()))
	})
	away := url.Values{"until": {time.Now().AddDate(0, 0, 7).Format(time.DateOnly)}, "substitute": {grace.String()}}
	b.want(303, s.account+"/away", away)
	const unsigned = "not signed with a passkey"
	if !strings.Contains(b.want(200, s.account, nil), unsigned) {
		t.Error("the page does not say that the absence is unsigned")
	}
	b.want(303, s.account+"/away", b.signed(s.account+"/away", first, away))
	if page := b.want(200, s.account, nil); strings.Contains(page, unsigned) || s.entry(ada).GetSubstitute() != grace.String() {
		t.Errorf("got substitute %q and page\n%s", s.entry(ada).GetSubstitute(), page)
	}
	b.want(400, s.account+"/away", url.Values{"until": {"9999-01-01"}})

	eventually(t, "the invitation to expire", func() bool {
		resp := must(b.client.PostForm("https://"+consoleHost+"/console/invitation/open", expiring()))
		resp.Body.Close()
		return resp.StatusCode == http.StatusForbidden
	})

	s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: ada, Reason: "left"})
	s.wantSignedOut(b)
	s.writesNothing(func() { b.want(403, "signin/passkey", b.credential("signin/passkey", first, url.Values{})) })
}

// providerUser is a user whose ID token can be altered.
type providerUser struct {
	mockoidc.MockUser
	alter   func(*mockoidc.IDTokenClaims)
	overage bool // Entra ID's marker replaces the groups
}

func (u *providerUser) Claims(scopes []string, claims *mockoidc.IDTokenClaims) (jwt.Claims, error) {
	if u.alter != nil {
		u.alter(claims)
	}
	if u.overage {
		return struct {
			*mockoidc.IDTokenClaims
			HasGroups bool `json:"hasgroups"`
		}{claims, true}, nil
	}
	return u.MockUser.Claims(scopes, claims)
}

func TestConsoleOIDC(t *testing.T) {
	lane.Integration(t)
	provider := must(mockoidc.Run()) // on loopback
	t.Cleanup(func() { provider.Shutdown() })
	secretFile := filepath.Join(t.TempDir(), "secret")
	must(0, os.WriteFile(secretFile, []byte(provider.ClientSecret+"\n"), 0o600))
	s := newSignInTest(t, 3, &datadir.OIDCConfig{
		Issuer: provider.Issuer(), ClientID: provider.ClientID, ClientSecretFile: secretFile, Scopes: []string{"email", "groups"},
	})
	user := func(subject string, groups ...string) *providerUser {
		return &providerUser{MockUser: mockoidc.MockUser{Subject: subject, Email: subject + "@example.org", EmailVerified: true, Groups: groups}}
	}
	// authorize signs in at the provider and returns the callback URL.
	authorize := func(b *browser, at string, u *providerUser) string {
		t.Helper()
		if !strings.Contains(at, "code_challenge_method=S256") {
			t.Fatalf("%s does not use PKCE", at)
		}
		provider.QueueUser(u)
		return b.want(302, at, nil)
	}
	start := "oidc/" + s.Tenant.String() + "/signin"
	signIn := func(b *browser, status int, u *providerUser) string {
		t.Helper()
		return b.want(status, authorize(b, b.want(303, start+"?next=https://other.test/console/", nil), u), nil)
	}

	ada, invitation := s.invite("ada", time.Hour)
	b, passkey := s.browser(), newAuthenticator(webauthn.ES256)
	var callback string
	s.writesNothing(func() {
		if page := b.want(200, "signin", nil); !strings.Contains(page, start) {
			t.Errorf("the sign-in page does not offer the provider:\n%s", page)
		}
		signIn(b, 403, user("ada")) // a matching e-mail address links nobody
		callback = authorize(b, b.want(303, "invitation", b.credential("invitation", passkey, invitation())), user("ada", "sales"))
	})
	b.want(303, callback, nil)
	b.want(200, s.account, nil)
	if got := s.entry(ada); !got.GetSso() || len(got.GetPasskeys()) != 1 || !slices.Equal(got.GetClaimedGroups(), []string{"sales"}) {
		t.Errorf("got %v, want a linked account, a passkey and the group sales", got)
	}

	_, bobInvitation := s.invite("bob", time.Hour)
	withoutPasskey := bobInvitation()
	withoutPasskey.Set("skip", "1")
	s.writesNothing(func() {
		other := s.browser()
		b.want(400, callback, nil)
		other.want(403, "invitation/open", invitation())
		other.want(403, "signin/passkey", other.credential("signin/passkey", passkey, url.Values{}))
		other.want(409, authorize(other, other.want(303, "invitation", withoutPasskey), user("ada")), nil)

		callback := authorize(other, other.want(303, start, nil), user("ada"))
		s.browser().want(400, callback, nil)
		other.want(400, strings.Replace(callback, "state=", "state=x", 1), nil)
		other.want(400, strings.Replace(callback, s.Tenant.String(), nhi.ID{9}.String(), 1), nil)
		for _, alter := range []func(*mockoidc.IDTokenClaims){
			func(c *mockoidc.IDTokenClaims) { c.Nonce = "other" },
			func(c *mockoidc.IDTokenClaims) { c.Audience = []string{"other"} },
			func(c *mockoidc.IDTokenClaims) { c.Audience = append(c.Audience, "other") },
			func(c *mockoidc.IDTokenClaims) { c.Issuer += "/other" },
			func(c *mockoidc.IDTokenClaims) { c.ExpiresAt = jwt.NewNumericDate(time.Now().Add(-time.Hour)) },
		} {
			altered := user("ada")
			altered.alter = alter
			signIn(other, 502, altered)
		}
		s.wantSignedOut(other)
	})
	bob := s.browser()
	bob.want(303, authorize(bob, bob.want(303, "invitation", withoutPasskey), user("bob", "finance")), nil)

	// Of more than 64 groups, the one that the policy names makes ada eligible.
	chains := must(kind.EncodeChains([]kind.Chain{{
		Name: "payments", Steps: []kind.Step{{Groups: []string{"finance"}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}},
	}}))
	s.byAuthority(kind.Publish, &kind.PublishBody{
		Hard: `@id("all") permit (principal, action, resource);`, Chains: chains,
		Soft: `@id("pay") @oversight("payments") forbid (principal, action == Action::"pay", resource);`,
	})
	agents := &approvalTest{budgetTest: &budgetTest{cluster: s.cluster, client: s.browser().client, url: s.Servers()[0].APIURL() + "/v1/tenants/-"}}
	agents.bot = agents.holder(registry.Agent, nhi.ID{1}, []string{"approval.*", "pay"})
	wantAsked := func(key string, count int) {
		t.Helper()
		_, path := agents.open(`"idempotency_key": "` + key + `"`)
		agents.want(agents.bot.token, "GET "+path+"/detail", "", 200, "detail.bases.#="+strconv.Itoa(count), "detail.bases.0.group=finance")
	}
	wantAsked("only bob", 1)
	groups := []string{"finance"}
	for i := range kind.MaxGroups {
		groups = append(groups, fmt.Sprint("all-", i))
	}
	if got := signIn(b, 303, user("ada", groups...)); got != "/console/" {
		t.Errorf("got a redirect to %s, want /console/", got)
	}
	wantAsked("both", 2)
	signIn(b, 303, user("ada"))
	wantAsked("only bob again", 1)

	inTooMany := user("ada")
	inTooMany.overage = true
	signIn(b, 303, inTooMany)
	if page := b.want(200, s.account, nil); !strings.Contains(page, "because there are too many") {
		t.Errorf("the page has no warning about the groups:\n%s", page)
	}

	s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: ada, Reason: "left"})
	s.wantSignedOut(b)
	s.writesNothing(func() { signIn(b, 403, user("ada")) })
}

func TestConsoleDevSignIn(t *testing.T) {
	lane.Integration(t)
	c := startDev(t, DevConfig{Nodes: 1})
	human, _ := c.register(c.dial(0, c.ReadToken, false), registry.Human)
	b, console, api := c.browser(), c.Servers()[0].ConsoleURL(), c.Servers()[0].APIURL()
	form := url.Values{"human": {human.String()}}
	b.want(421, "signin/dev", form) // with the Host header consoleHost
	b.want(403, console+"signin/dev", url.Values{"human": {c.Authority.String()}})
	if got := b.want(303, api+"/console/signin", nil); got != console+"signin" {
		t.Errorf("got a redirect to %s, want one to localhost", got)
	}

	// The cookie of an earlier cluster on the same port leads to the sign-in page.
	b.client.Jar.SetCookies(must(url.Parse(console)), []*http.Cookie{{Name: "creto-session", Path: "/", Value: "creto-session-" + nhi.ID{9}.String() + "-X"}})
	b.want(303, console, nil)
	b.want(303, console+"signin/dev", form)
	b.want(200, console+"t/"+c.Tenant.String()+"/account", nil)

	b.want(404, api+"/", nil)
	root := must(http.NewRequest("GET", api+"/", nil))
	root.Header.Set("Accept", "text/html")
	resp := must(b.client.Do(root))
	if resp.Body.Close(); resp.Header.Get("Location") != "/console/" {
		t.Errorf("got status %d for /, want a redirect to the console", resp.StatusCode)
	}
}
