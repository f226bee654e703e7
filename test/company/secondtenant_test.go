//go:build linux

package company

import (
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/browser"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestSecondTenant follows the runbook. The subsidiary has its own identity provider.
func TestSecondTenant(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/runbooks/second-tenant.md")
	h := readPage(t, "runbooks/second-tenant")
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) { c.withoutKeys = true })
	o, ada := c.operator, c.people["ada"]
	ada.login(t)
	operator := &person{shell: o.shell}
	h.c, h.people = c, map[string]*person{"operator": operator}

	// The subsidiary shares only the cluster.
	second := &company{bin: c.bin, dir: c.dir, url: c.url, transport: c.transport}
	second.directory = startDirectory(t, second)
	second.tenant = find(t, h.run(t, "creto tenant create"), `/console/oidc/(\w{26})/callback`)
	provider := second.directory.oidc
	entry := strings.NewReplacer("TENANT", second.tenant, "https://login.subsidiary.example", provider.Issuer(), "creto,", `"`+provider.ClientID+`",`).
		Replace(h.take(t, "other_tenants:").text)
	o.write(t, "creto.yaml", readFile(t, o.path("creto.yaml"))+entry)
	o.edit(t, "subsidiary.secret}", "subsidiary.secret, scopes: [profile, email, groups]}") // the mock needs the scope
	o.write(t, "subsidiary.secret", provider.ClientSecret)
	keys, err := provider.Keypair.JWKS()
	expect.NoError(t, err)
	o.write(t, "subsidiary.jwks", string(keys))
	o.edit(t, "node:\n", strings.NewReplacer("TENANT", second.tenant, "}]", fmt.Sprintf(", jwks_file: %q}]", o.path("subsidiary.jwks"))).
		Replace(h.take(t, "workload_issuers:").text))
	h.take(t, "creto setup creto.yaml --ssh --yes") // the test must play systemd meanwhile
	printed, _ := c.setupOverSSH(t, func() {})
	wantText(t, printed, "other_tenants")

	// These are the variables of the first fence.
	operator.shell = o.with("TENANT="+second.tenant, "CRETO_CONFIG=keys/admin/config.yaml")
	admin := second.newPerson("subsidiary-lead", "")
	deputy := second.newPerson("subsidiary-deputy", "")
	invitations := regexp.MustCompile(`https://\S+/console/invitation#\S+`).FindAllString(h.run(t, "approver invite"), -1)
	if len(invitations) != 2 {
		t.Fatalf("got the invitations %q, want two", invitations)
	}
	admin.acceptInvitation(t, invitations[0])
	deputy.acceptInvitation(t, invitations[1])
	admin.browser.Confirm(t, second.console("/teams"), url.Values{
		"name": {"design"}, "group": {"design"}, "own_login": {"true"}, "supervision": {"enforce"},
	})
	uma, vic := second.newPerson("uma", "design"), second.newPerson("vic", "design")
	second.directory.claimGroups(uma, "design")
	second.directory.claimGroups(vic, "design")
	uma.shell = uma.with("TENANT=" + second.tenant)
	h.people["engineer"] = uma
	h.run(t, "creto login")
	admin.shell = admin.with("TENANT=" + second.tenant)
	h.people["admin"] = admin
	h.run(t, "creto price publish")
	h.wantAllRun(t)

	t.Run("billing", func(t *testing.T) {
		prices := deputy.browser.Get(t, second.console("/prices"))
		deputy.browser.Confirm(t, second.console(find(t, prices.Body, `/prices/\w{64}/approve`)), url.Values{"sales": {prices.Field(t, "sales")}})
		from := time.Now().UTC().Format(time.RFC3339Nano)
		identity, err := provider.Keypair.SignJWT(jwt.MapClaims{
			"iss": "https://k8s.subsidiary.example", "aud": c.url, "sub": "system:serviceaccount:prod:renderer", "exp": time.Now().Add(time.Hour).Unix(),
		})
		expect.NoError(t, err)
		pod := c.newShell("renderer", "CRETO_API_URL="+c.url, "CRETO_TENANT="+second.tenant, "CRETO_IDENTITY_TOKEN_FILE=jwt")
		pod.write(t, "jwt", identity)
		service := modelClient{transport: c.transport, url: c.url + "/v1/tenants/-", key: strings.TrimSpace(pod.creto(t, "auth", "token"))}
		service.post(t, "/usage", object{"usage": []object{{"id": "1", "quantities": []object{{"meter": "images", "n": 6}}}}}).want(t, http.StatusOK)
		find(t, admin.creto(t, "invoice", "make", "--customer", "Acme", "--from", from), `(?m)^total +3\.00$`)
	})

	var rounds int
	bothWork := func(t *testing.T) {
		c.people["ben"].login(t)
		c.modelsAt(c.hosts[0], c.people["ben"].token).claude(t, "Hello.").wantAnswer(t)
		wantText(t, ada.creto(t, "budget", "get"), "engineering")
		if got := c.offeredTenant(t, "/console/"); got != c.tenant {
			t.Errorf("the console offers the tenant %s, want the first, %s", got, c.tenant)
		}
		if got := c.offeredTenant(t, "/console/t/"+second.tenant+"/"); got != second.tenant {
			t.Errorf("the second tenant's console offers the tenant %s, want %s", got, second.tenant)
		}

		if r := admin.tryLogin(t, "--tenant", second.tenant, "--role", "tenant-admin"); r.code != 0 {
			t.Fatal(r)
		}
		rounds++
		change := admin.send(t, "quota", "set", "design", "calls", fmt.Sprint(rounds))
		admin.confirm(t, change)
		change.wantEnd(t, 0, "Confirmed by subsidiary-lead")
		if r := uma.tryLogin(t, "--tenant", second.tenant); r.code != 0 {
			t.Fatal(r)
		}
		vic.signIn(t)
		session := uma.startClaude(t)
		defer func() { expect.NoError(t, session.exit()) }()
		push := func(id string) string {
			return session.hook(t, "PreToolUse", object{"id": id, "name": "Bash", "input": object{"command": forcePush}})
		}
		vic.decide(t, find(t, push("first"), `Approval request (\d+) is pending`), "deny")
		wantText(t, push("second"), "denied")
	}
	done := steps{}
	done.run(t, "both tenants work", bothWork)

	t.Run("limits", func(t *testing.T) {
		token := strings.TrimSpace(uma.creto(t, "auth", "token"))
		// A valid token learns no more than one with a wrong secret.
		for _, key := range []string{token, token[:len(token)-8] + "AAAAAAAA"} {
			refusal := "does not serve the tenant " + second.tenant
			c.modelsAt(c.hosts[0], key).claude(t, "Hello.").want(t, http.StatusUnauthorized, refusal)
			modelClient{transport: c.transport, url: c.url, key: key}.post(t, "/mcp/wiki", object{}).want(t, http.StatusUnauthorized, refusal)
		}
		wantText(t, c.admin.browser.Get(t, c.url+"/console/signin?tenant=unknown").Body, "No tenant with this ID")
	})

	t.Run("signing out keeps the tenant", func(t *testing.T) {
		done.need(t, "both tenants work") // which signs Vic in
		wantText(t, vic.browser.Post(t, c.url+"/console/signout", nil).Body, "/console/oidc/"+second.tenant+"/signin")
		wantText(t, vic.browser.Post(t, c.url+"/console/signout", nil).Body, "You are signed out") // without a session
	})

	t.Run("its provider does not stop setup", func(t *testing.T) {
		second.directory.down.Store(true)
		defer second.directory.down.Store(false)
		checkSetup(t, c, fault{})
	})
	o.edit(t, provider.Issuer(), provider.Issuer()+"/")
	wantText(t, o.try(t, "setup", "creto.yaml").stderr, "note: creto.yaml", "other_tenants[0].issuer", "the provider calls itself")
	o.edit(t, provider.Issuer()+"/", provider.Issuer())

	o.write(t, "new-passphrase", "another long passphrase")
	c.setupOverSSH(t, func() {}, "--rotate", "--new-passphrase-file", "new-passphrase")
	ada.expireToken(t)
	t.Run("after a rotation", bothWork)
}

// offeredTenant returns the tenant whose single sign-on a new visitor of a page is offered.
func (c *company) offeredTenant(t *testing.T, path string) string {
	t.Helper()
	return find(t, browser.New("visitor", c.transport).Get(t, c.url+path).Body, `/console/oidc/(\w{26})/signin`)
}
