//go:build linux

package company

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"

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
	h.take(t, "creto setup creto.yaml --ssh --yes") // the test must play systemd meanwhile
	printed, _ := c.setupOverSSH(t, func() {})
	wantText(t, printed, "other_tenants")

	// These are the variables of the first fence.
	operator.shell = o.with("TENANT="+second.tenant, "CRETO_CONFIG=keys/admin/config.yaml")
	admin := second.newPerson("subsidiary-lead", "")
	admin.acceptInvitation(t, h.run(t, "approver invite"))
	admin.browser.Confirm(t, second.console("/teams"), url.Values{
		"name": {"design"}, "group": {"design"}, "own_login": {"true"}, "supervision": {"enforce"},
	})
	uma, vic := second.newPerson("uma", "design"), second.newPerson("vic", "design")
	second.directory.claimGroups(uma, "design")
	second.directory.claimGroups(vic, "design")
	uma.shell = uma.with("TENANT=" + second.tenant)
	h.people["engineer"] = uma
	h.run(t, "creto login")
	h.wantAllRun(t)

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
		c.modelsAt(c.hosts[0], token).claude(t, "Hello.").want(t, http.StatusUnauthorized)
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
