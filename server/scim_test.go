package server

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/oauth2-proxy/mockoidc"
	"golang.org/x/oauth2"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/accessapi"
	accesskind "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/scim"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvers"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

const (
	scimToken  = "0123456789abcdef0123456789abcdef"
	scimUser   = `"schemas":["urn:ietf:params:scim:schemas:core:2.0:User"],`
	scimGroup  = `"schemas":["urn:ietf:params:scim:schemas:core:2.0:Group"],`
	enterprise = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"
)

type scimTest struct {
	*signInTest
	provider  *mockoidc.MockOIDC
	tokenFile string
}

func newSCIMTest(t *testing.T, edits ...func(*datadir.OIDCConfig)) *scimTest {
	return newSCIMTestWith(t, func(c *datadir.Config) {
		for _, edit := range edits {
			edit(&c.Console.OIDC[0])
		}
	})
}

func newSCIMTestWith(t *testing.T, edit func(*datadir.Config)) *scimTest {
	s := &scimTest{provider: must(mockoidc.Run()), tokenFile: filepath.Join(t.TempDir(), "token")}
	t.Cleanup(func() { s.provider.Shutdown() })
	must(0, os.WriteFile(s.tokenFile, []byte(scimToken+"\n"), 0o600))
	must(0, os.WriteFile(s.tokenFile+".secret", []byte(s.provider.ClientSecret), 0o600))
	c := startDev(t, DevConfig{Nodes: 1, production: true, edit: func(_ int, c *datadir.Config, o *Options) {
		c.Console.URL = "https://" + consoleHost
		c.Console.OIDC = []datadir.OIDCConfig{{
			Tenant: o.dev.Tenant, Issuer: s.provider.Issuer(), ClientID: s.provider.ClientID,
			ClientSecretFile: s.tokenFile + ".secret", SCIMTokenFile: s.tokenFile,
		}}
		edit(c)
	}})
	s.signInTest = &signInTest{cluster: c, account: "t/" + c.Tenant.String() + "/account"}
	s.api = must(creto.Dial(t.Context(), creto.Options{Addrs: []string{c.Servers()[0].GRPCAddr()}, CA: c.AdminSVID.Bundle, Token: c.ReadToken}))
	t.Cleanup(func() { s.api.Close() })
	t.Cleanup(func() { wantCurrentRoster(t, c.Servers()[0], c.Tenant) })
	s.authority = must(creto.Connect(t.Context(), creto.AgentConfig{Client: s.api, Signer: c.AuthorityKey, ID: c.Authority, Tenant: c.Tenant}))
	return s
}

func (s *scimTest) send(token, request, body string) (int, string) {
	method, path, _ := strings.Cut(request, " ")
	r := must(http.NewRequest(method, s.Servers()[0].APIURL()+"/scim/v2"+strings.NewReplacer(" ", "%20", `"`, "%22").Replace(path), strings.NewReader(body)))
	r.Header.Set("Authorization", "Bearer "+token)
	r.Close = true
	resp := must(http.DefaultClient.Do(r))
	defer resp.Body.Close()
	return resp.StatusCode, string(must(io.ReadAll(resp.Body)))
}

// do sends a request and returns the id of the response. The response must contain each text, or must
// not if the text starts with "!".
func (s *scimTest) do(request, body string, status int, texts ...string) string {
	s.t.Helper()
	got, response := s.send(scimToken, request, body)
	if got != status {
		s.t.Fatalf("%s %.200s: got status %d, want %d\n%.500s", request, body, got, status, response)
	}
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(response, text) == absent {
			s.t.Errorf("%s %.200s: got %.500s, want %s to be present: %t", request, body, response, text, !absent)
		}
	}
	var resource struct{ ID string }
	_ = json.Unmarshal([]byte(response), &resource) // 204 has no body
	return resource.ID
}

func patchBody(operations string) string {
	return `{"schemas":["urn:ietf:params:scim:api:messages:2.0:PatchOp"],"Operations":[` + operations + `]}`
}

func (s *scimTest) addUser(name, externalID string) string {
	s.t.Helper()
	return s.do("POST /Users", fmt.Sprintf(`{%s"userName":%q,"externalId":%q}`, scimUser, name, externalID), 201)
}

func (s *scimTest) setActive(id string, active bool) {
	s.t.Helper()
	s.do("PATCH /Users/"+id, patchBody(fmt.Sprintf(`{"op":"replace","value":{"active":%t}}`, active)), 200)
}

func (s *scimTest) changeMember(op, group, user string) {
	s.t.Helper()
	s.do("PATCH /Groups/"+group, patchBody(fmt.Sprintf(`{"op":%q,"path":"members","value":[{"value":%q}]}`, op, user)), 204)
}

// wantPerson checks a person's status, groups and roles.
func (s *scimTest) wantPerson(id, status, groups string, held ...roles.Role) {
	s.t.Helper()
	human := must(nhi.ParseID(id))
	entry := s.entry(human)
	wantCurrentRoster(s.t, s.Servers()[0], s.Tenant)
	var got roles.Set
	s.state(func(v ledger.View) {
		got = ledger.RolesOf(v, must(registry.ResolveIdentity(ledger.RegistryView(v), human, v.NextIndex())))
	})
	if entry.GetStatus() != status || strings.Join(entry.GetClaimedGroups(), " ") != groups || got != roles.SetOf(held...) {
		s.t.Errorf("got status %s, groups %q and roles %s, want %s, %q and %v", entry.GetStatus(), entry.GetClaimedGroups(), got, status, groups, held)
	}
}

func (s *scimTest) state(fn func(ledger.View)) {
	must(0, accessReader(s.Servers()[0])(s.t.Context(), s.Tenant, func(state accessapi.State) error {
		fn(state.View)
		return nil
	}))
}

// scimAccount is an account at the provider.
type scimAccount struct {
	mockoidc.MockUser
	overage bool
}

func newSCIMAccount(subject, name string, groups ...string) *scimAccount {
	return &scimAccount{MockUser: mockoidc.MockUser{Subject: subject, PreferredUsername: name, Groups: groups}}
}

func (a *scimAccount) Userinfo([]string) ([]byte, error) {
	return json.Marshal(map[string]string{"sub": a.Subject})
}

func (a *scimAccount) Claims(_ []string, claims *mockoidc.IDTokenClaims) (jwt.Claims, error) {
	return struct {
		*mockoidc.IDTokenClaims
		Name      string   `json:"preferred_username"`
		Email     string   `json:"email,omitempty"`
		Groups    []string `json:"groups,omitempty"`
		HasGroups bool     `json:"hasgroups,omitempty"`
	}{claims, a.PreferredUsername, a.Email, a.Groups, a.overage}, nil
}

type scimLogin struct {
	AccessToken string `json:"access_token"`
	Error       string
	Description string `json:"error_description"`
	Creto       struct{ Person string }
}

// login signs in as `creto login` does.
func (s *scimTest) login(a *scimAccount, status int) (l scimLogin) {
	s.t.Helper()
	b, base, verifier := s.browser(), "https://"+consoleHost+"/oauth/tenants/"+s.Tenant.String(), oauth2.GenerateVerifier()
	params := url.Values{
		"client_id": {"creto-cli"}, "redirect_uri": {"http://127.0.0.1:1/"}, "response_type": {"code"}, "state": {"s"},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(verifier)}, "code_challenge_method": {"S256"},
	}
	s.provider.QueueUser(a)
	back := must(url.Parse(b.want(302, b.want(302, b.want(302, base+"/authorize?"+params.Encode(), nil), nil), nil)))
	params["grant_type"], params["code"], params["code_verifier"] = []string{"authorization_code"}, back.Query()["code"], []string{verifier}
	must(0, json.Unmarshal([]byte(b.want(status, base+"/token", params)), &l))
	if status != 200 && l.Error != "access_denied" {
		s.t.Errorf("got the error %q, want access_denied", l.Error)
	}
	return l
}

// wantToken checks that the delegation of a token is valid, or is not.
func (s *scimTest) wantToken(l scimLogin, want bool) {
	s.t.Helper()
	s.state(func(v ledger.View) {
		_, id, _ := registry.ParseToken(l.AccessToken)
		token := must(registry.ResolveToken(ledger.RegistryView(v), id, v.NextIndex()))
		if _, err := registry.ResolveChain(ledger.RegistryView(v), token.Link, v.NextIndex()); (err == nil) != want {
			s.t.Errorf("got the delegation error %v, want a valid token: %t", err, want)
		}
	})
}

type cborBody struct{ value any }

func (b cborBody) Encode() ([]byte, error) { return canon.Marshal(b.value) }

func TestSCIM(t *testing.T) {
	lane.Integration(t)
	s := newSCIMTest(t)
	engineering, research := nhi.ID{0xe}, nhi.ID{0xf}
	for _, team := range []nhi.ID{engineering, research} {
		s.byAuthority(meterkind.Account, &meterkind.AccountBody{ID: team, Type: "team"})
		s.byAuthority(meterkind.Set, accesskind.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: 100}.Quota(team))
	}
	member := []roles.Role{roles.Member}
	s.byAuthority(accesskind.Rules, cborBody{&accesskind.RulesBody{Rules: []accesskind.Rule{
		{Group: "object-7", Account: research, Actions: []string{"usage"}, Roles: []roles.Role{roles.Auditor}},
		{Group: "lab", Account: research, Actions: []string{"inference.*"}, Roles: member},
		{Group: "eng", Account: engineering, Actions: []string{"inference.*"}, Roles: member},
	}}})
	run := func(name string, fn func()) {
		t.Run(name, func(sub *testing.T) {
			s.t = sub
			defer func() { s.t = t }()
			fn()
		})
	}
	const denied = http.StatusBadRequest

	run("token", func() {
		for _, c := range []struct{ stored, sent string }{{scimToken, ""}, {scimToken, scimToken + "0"}, {"short", "short"}} {
			must(0, os.WriteFile(s.tokenFile, []byte(c.stored), 0o600))
			if status, _ := s.send(c.sent, "GET /Users", ""); status != 401 {
				s.t.Errorf("%+v: got status %d, want 401", c, status)
			}
		}
		must(0, os.WriteFile(s.tokenFile, []byte(scimToken), 0o600))
		s.do("POST /Users", strings.Repeat(" ", scim.MaxBody+1), 413)
	})

	run("requests of Entra ID and Okta", func() {
		ids := make(map[string]string)
		expand := func(text string) string {
			return os.Expand(text, func(name string) string { return cmp.Or(ids[name], "$"+name) })
		}
		for _, c := range []struct {
			request, body string
			status        int
			want          string // texts for do, separated by spaces
			save          string
		}{
			{request: `GET /Users?aadOptscim062020&filter=userName eq "nobody"`, status: 200, want: `"totalResults":0 "Resources":[]`},
			{request: "POST /Users", status: 201, save: "E", want: `"userName":"Eve@corp.test" "active":true !Sales`, body: `{
				"schemas":["urn:ietf:params:scim:schemas:core:2.0:User","` + enterprise + `"],"userName":"Eve@corp.test","externalId":"eve",
				"active":true,"emails":[{"primary":true,"type":"work","value":"eve@corp.test"}],"meta":{"resourceType":"User"},"roles":[],
				"name":{"givenName":"Eve"},"title":null,"` + enterprise + `":{"department":"Sales","manager":"someone"}}`},
			{request: "POST /Users", status: 201, save: "O", want: "!hunter2",
				body: `{` + scimUser + `"userName":"CORP\\olé","externalId":"00uOle","password":"hunter2","groups":[],"locale":"nb-NO","active":true}`},
			{request: "POST /Users", body: `{` + scimUser + `"userName":"EVE@corp.test"}`, status: 409, want: "uniqueness"},
			{request: "POST /Users", body: `{` + scimUser + `"userName":" "}`, status: 400, want: "userName"},
			{request: "POST /Users", body: `{` + scimUser + `"userName":"eve@other.test","externalId":"eve","active":"False"}`, status: 201, save: "I"},
			{request: `GET /Users?filter=USERNAME eq "eve@CORP.test"&startIndex=1&count=100`, status: 200, want: `"totalResults":1 $E`},
			{request: `GET /Users?filter=userName eq "corp%5C%5Col%C3%A9"`, status: 200, want: "$O"},
			{request: `GET /Users?filter=externalId eq "eve"`, status: 200, want: "$E $I"},
			{request: `GET /Users?filter=userName co "eve"`, status: 400, want: "invalidFilter"},
			{request: "GET /Users?startIndex=3&count=2", status: 200, want: `"totalResults":3 "startIndex":3 userName`},
			{request: "GET /Users?startIndex=4", status: 200, want: `"Resources":[]`},
			{request: "PATCH /Users/$E", status: 200, want: `"displayName":"Evie" "active":false`, body: patchBody(`
				{"op":"Replace","path":"displayName","value":"Evie"},{"op":"Add","path":"emails[type eq \"work\"].value","value":"e@corp.test"},
				{"op":"Add","path":"` + enterprise + `:manager","value":"$O"},{"op":"Replace","path":"active","value":"False"}`)},
			{request: "PATCH /Users/$E", status: 200, want: `"userName":"evie@corp.test" "active":true`, body: patchBody(`{"op":"replace","value":{
				"userName":"evie@corp.test","name.familyName":"Moe","` + enterprise + `:employeeNumber":"9","active":"True"}}`)},
			{request: `GET /Users?filter=userName eq "eve@corp.test"`, status: 200, want: `"totalResults":0`},
			{request: "PATCH /Users/$E", body: patchBody(`{"op":"Remove","path":"title"}`), status: 200, want: "Evie"},
			{request: "PATCH /Users/$E", body: patchBody(`{"op":"Replace","path":"active","value":"maybe"}`), status: 400},
			{request: "PATCH /Users/$O", body: patchBody(`{"op":"replace","value":{"active":false}}`), status: 200, want: `"active":false`},
			{request: "PUT /Users/$O", body: `{` + scimUser + `"id":"$O","userName":"ole","name":{"middleName":""}}`, status: 200, want: `"active":false !00uOle`},
			{request: "PUT /Users/$O", body: `{` + scimUser + `"userName":"evie@corp.test"}`, status: 409},
			{request: "GET /Users/missing", status: 404},

			{request: "POST /Groups", body: `{` + scimGroup + `"displayName":"Night shift","externalId":"object-1","members":[]}`, status: 201, save: "G"},
			{request: "POST /Groups", body: `{` + scimGroup + `"displayName":"Object-1"}`, status: 409},
			{request: "PATCH /Groups/$G", body: patchBody(`{"op":"Add","path":"members","value":[{"$ref":null,"value":"$E"},{"value":"$O","display":"ole"}]}`), status: 204},
			{request: "PATCH /Groups/$G", body: patchBody(`{"op":"add","path":"members","value":[{"value":"$G"}]}`), status: 204},
			{request: "GET /Groups/$G", status: 200, want: "$E $O !$I !Users/$G"},
			{request: `GET /Groups?excludedAttributes=members&filter=displayName eq "NIGHT shift"`, status: 200, want: "$G !members"},
			{request: `GET /Groups?filter=id eq "$G" and members eq "$E"`, status: 200, want: `"totalResults":1`},
			{request: "PATCH /Groups/$G", body: patchBody(`{"op":"Remove","path":"members","value":[{"$ref":null,"value":"$E"}]}`), status: 204},
			{request: `GET /Groups?filter=id eq "$G" and members[value eq "$E"]`, status: 200, want: `"totalResults":0`},
			{request: "PATCH /Groups/$G", body: patchBody(`{"op":"replace","value":{"id":"$G","displayName":"Days"}}`), status: 204},
			{request: `GET /Groups?filter=externalId eq "object-1"`, status: 200, want: "Days $O"},
			{request: "PATCH /Groups/$G", status: 204,
				body: patchBody(`{"op":"remove","path":"members[value eq \"$O\"]"},{"op":"add","path":"members","value":[{"value":"$I"}]}`)},
			{request: "GET /Groups/$G", status: 200, want: "$I !$O !$E"},
			{request: "PATCH /Groups/$G", body: patchBody(`{"op":"replace","path":"members","value":[{"value":"$E"}]}`), status: 204},
			{request: "GET /Groups/$G", status: 200, want: "$E !$I"},
			{request: "PUT /Groups/$G", body: `{` + scimGroup + `"displayName":"Days","members":[{"value":"$O"},{"value":"$I"}]}`, status: 200, want: "$O $I !$E"},
			{request: "DELETE /Users/$O", status: 204},
			{request: "GET /Users/$O", status: 404},
			{request: "GET /Groups/$G", status: 200, want: "$I !$O"},
			{request: "DELETE /Groups/$G", status: 204},
			{request: "GET /Groups/$G?excludedAttributes=members", status: 404},
		} {
			ids[c.save] = s.do(expand(c.request), expand(c.body), c.status, strings.Fields(expand(c.want))...)
		}
		s.wantPerson(ids["I"], "suspended", "")
		s.wantPerson(ids["O"], "suspended", "")
		s.wantPerson(ids["E"], "active", "")
	})

	newGroup := func(name, externalID string) string {
		return s.do("POST /Groups", fmt.Sprintf(`{%s"displayName":%q,"externalId":%q}`, scimGroup, name, externalID), 201)
	}
	eng, lab, audit := newGroup("eng", ""), newGroup("lab", ""), newGroup("Audit", "object-7")

	run("group changes need no new login", func() {
		ada, account := s.addUser("ada@corp.test", "ada"), newSCIMAccount("pairwise-1", "Ada@corp.test")
		account.overage = true
		s.changeMember("add", eng, ada)
		login := s.login(account, 200)
		if login.Creto.Person != ada {
			s.t.Fatalf("got the person %s, want %s", login.Creto.Person, ada)
		}
		s.wantPerson(ada, "active", "eng", roles.Member)

		s.changeMember("add", lab, ada) // the same scope under another account
		s.wantToken(login, true)
		s.state(func(v ledger.View) {
			if got, _ := meter.LookupAccount(v, signin.GetPerson(v, must(nhi.ParseID(ada))).Account); got.Parent != research {
				s.t.Errorf("got the parent account %s, want %s", got.Parent, research)
			}
		})
		s.changeMember("add", audit, ada)
		s.wantPerson(ada, "active", "Audit eng lab object-7", roles.Auditor)
		s.wantToken(login, false)
		s.do("DELETE /Groups/"+audit, "", 204)
		s.changeMember("remove", eng, ada)
		s.wantPerson(ada, "active", "lab", roles.Member)

		login = s.login(account, 200)
		s.wantToken(login, true)
		s.do("PATCH /Groups/"+lab, patchBody(`{"op":"Replace","path":"displayName","value":"closed"}`), 204)
		s.wantPerson(ada, "active", "closed")
		s.wantToken(login, false)
		s.login(account, denied)
	})

	run("deactivation", func() {
		account := newSCIMAccount("00uBob", "bob", "eng")
		login := s.login(account, 200)
		bob := s.addUser("robert@corp.test", "00uBob")
		if bob != login.Creto.Person {
			s.t.Fatalf("got the user %s, want the person %s", bob, login.Creto.Person)
		}
		s.setActive(bob, false)
		s.wantToken(login, false)
		s.login(account, denied)
		s.setActive(bob, true)
		s.wantToken(login, false)
		login = s.login(account, 200)
		s.wantToken(login, true)

		s.do("DELETE /Users/"+bob, "", 204)
		s.wantToken(login, false)
		if again := s.addUser("robert@corp.test", "00uBob"); again != bob {
			s.t.Errorf("got the user %s, want %s again", again, bob)
		}
		s.changeMember("remove", eng, bob) // he has it only from the claim
		s.wantPerson(bob, "active", "")

		s.byAuthority(registry.KindSuspend, &registry.StatusBody{ID: must(nhi.ParseID(bob)), Reason: "incident"})
		s.setActive(bob, false)
		s.setActive(bob, true)
		s.wantPerson(bob, "suspended", "")

		cy := s.addUser("cy", "00uCy")
		s.setActive(cy, false)
		s.login(newSCIMAccount("00uCy", "other", "eng"), denied)
		s.do("DELETE /Users/"+cy, "", 204)
		s.login(newSCIMAccount("00uCy", "other", "eng"), denied)
		if s.addUser("cy", "00uNewHire") == cy {
			s.t.Error("a reused name adopted the deleted person")
		}
	})

	run("adoption", func() {
		if person := s.login(newSCIMAccount("pairwise-2", "dee@corp.test", "eng"), 200).Creto.Person; s.addUser("Dee@corp.test", "dee") != person {
			s.t.Error("a person who had signed in was not adopted by name")
		}
		kim := s.login(newSCIMAccount("pairwise-3", "kim", "eng"), 200).Creto.Person
		s.login(newSCIMAccount("pairwise-4", "lou@corp.test", "eng"), 200)
		for _, name := range []string{"kim@corp.test", "lou"} {
			s.do("POST /Users", fmt.Sprintf(`{%s"userName":%q}`, scimUser, name), 409, "who has signed in")
		}
		must(0, approvers.SignedBy(s.api, s.authority).Set(s.t.Context(), must(nhi.ParseID(kim)), approvers.Change{Email: new("kim@corp.test")}))
		if s.addUser("kim@corp.test", "kim") != kim {
			s.t.Error("a person who had signed in was not adopted by their contact address")
		}
		invited, _ := s.invite("flo", time.Hour)
		flo := s.addUser("flo@example.org", "00uFlo")
		if flo != invited.String() {
			s.t.Fatalf("got the user %s, want the invited person %s", flo, invited)
		}
		s.changeMember("add", eng, flo)
		s.login(newSCIMAccount("00uFlo", "flo@example.org"), denied)
		s.setActive(flo, false)
		if got := s.entry(invited); got.GetSso() || len(got.GetClaimedGroups()) > 0 || got.GetStatus() != "suspended" {
			s.t.Errorf("got %v, want a suspended person without an account or groups", got)
		}

		gus := s.addUser("gus", "00uGus")
		s.changeMember("add", eng, gus)
		s.byAuthority(ledger.KindRoleSet, &ledger.RoleSetBody{ID: must(nhi.ParseID(gus)), Roles: []roles.Role{roles.TenantAdmin}})
		s.login(newSCIMAccount("00uGus", "gus"), denied)
	})

	run("console", func() {
		hal, b := s.addUser("hal", "00uHal"), s.browser()
		s.changeMember("add", eng, hal)
		s.provider.QueueUser(newSCIMAccount("00uHal", "hal", "claimed"))
		b.want(303, b.want(302, b.want(303, "oidc/"+s.Tenant.String()+"/signin", nil), nil), nil)
		s.wantPerson(hal, "active", "claimed eng", roles.Member)
		s.setActive(hal, false)
		s.wantSignedOut(b)
	})

	run("erasure", func() {
		ivy := s.addUser("ivy@corp.test", "")
		s.do("PATCH /Users/"+ivy, patchBody(`{"op":"add","path":"displayName","value":"Ivy"}`), 200)
		s.byAuthority(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: must(nhi.ParseID(ivy))})
		eventually(t, "the erasure", func() bool {
			_, response := s.send(scimToken, "GET /Users/"+ivy, "")
			return !strings.Contains(strings.ToLower(response), "ivy")
		})
		s.setActive(ivy, false)
		if got := must(approvers.Get(t.Context(), s.api, s.Tenant, must(nhi.ParseID(ivy)))); got.GetName() != "" || got.GetStatus() != "suspended" {
			s.t.Errorf("got %v, want a suspended person without a name", got)
		}
	})
}

// TestSCIMTester runs an independent test suite. CRETO_SCIM_TESTER names the directory with its
// packages, which `make test-long` fills.
func TestSCIMTester(t *testing.T) {
	lane.Long(t)
	packages := os.Getenv("CRETO_SCIM_TESTER")
	if _, err := os.Stat(filepath.Join(packages, "scim2_tester")); packages == "" || err != nil {
		lane.Missing(t, "CRETO_SCIM_TESTER names no directory with scim2-tester")
	}
	cmd := exec.CommandContext(t.Context(), "python3", "-S", "-B", "testdata/scim/check.py", newSCIMTest(t).Servers()[0].APIURL()+"/scim/v2")
	cmd.Env = append(os.Environ(), "PYTHONPATH="+packages, "SCIM_TOKEN="+scimToken)
	out, err := cmd.CombinedOutput()
	if t.Logf("%s", out); err != nil {
		t.Fatal(err)
	}
}

func TestSCIMLargeDirectory(t *testing.T) {
	lane.Long(t)
	s := newSCIMTest(t)
	timed := func(what string, fn func()) {
		start := time.Now()
		fn()
		t.Logf("%s: %v", what, time.Since(start))
	}
	members := make([]string, 10_000)
	timed("10,000 users", func() {
		var tasks errgroup.Group
		tasks.SetLimit(16)
		for i := range members {
			tasks.Go(func() error {
				var user struct{ ID string }
				status, response := s.send(scimToken, "POST /Users", fmt.Sprintf(`{%s"userName":"user-%d"}`, scimUser, i))
				if json.Unmarshal([]byte(response), &user) != nil || status != 201 {
					return fmt.Errorf("got status %d: %s", status, response)
				}
				members[i] = fmt.Sprintf(`{"value":%q}`, user.ID)
				return nil
			})
		}
		must(0, tasks.Wait())
	})
	var group string
	timed("a group of 5,000", func() {
		group = s.do("POST /Groups", `{`+scimGroup+`"displayName":"all","members":[`+strings.Join(members[:5000], ",")+`]}`, 201)
	})
	if _, response := s.send(scimToken, "GET /Groups/"+group, ""); strings.Count(response, `"value"`) != 5000 {
		t.Errorf("got %d members, want 5000", strings.Count(response, `"value"`))
	}
	timed("a lookup", func() { s.do(`GET /Users?filter=userName eq "user-9999"`, "", 200, `"totalResults":1`) })
	timed("the last page", func() { s.do("GET /Users?startIndex=9901&count=100", "", 200, `"totalResults":10000`) })
	timed("one more member", func() {
		s.do("PATCH /Groups/"+group, patchBody(`{"op":"add","path":"members","value":[`+members[5000]+`]}`), 204)
	})
}
