//go:build linux

package company

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"text/template"
	"time"

	"github.com/creto-systems/creto/test/fakes/guardrail"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/fakes/smtp"
	"github.com/creto-systems/creto/test/fakes/wiki"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/ports"
)

var wikiKey = secretMarker("the wiki's key")

type size struct{ people, teams int }

// A company is the cluster, the services around it and the people who use it.
type company struct {
	root    testing.TB // owns whatever outlasts a chapter
	bin     string
	dir     string
	founded time.Time

	url       string // the one address of the cluster
	tenant    string
	hosts     []*host
	backends  atomic.Pointer[[]*host] // hosts, for the load balancer
	hostsMade int
	port      int             // of the URL
	transport *http.Transport // trusts the company's certificate

	directory *directory
	mail      *smtp.Server
	providers map[string]*provider.Server // by their names in the set-up file
	wiki      *wiki.Server
	archive   string // directory
	backups   string // directory

	teams    []string
	people   map[string]*person // by name
	operator *operator
	admin    *person
	// firstRun is the output of the setup that created the tenant, with the admins' invitations.
	firstRun string
	// withoutKeys means that nobody runs `creto setup --export`, so the checks cannot run.
	withoutKeys bool

	evidence  evidence // of the first chapter
	lostCalls []string // request IDs that a restore has removed from the ledger
}

// startCompany follows the deployment guide, and lets the identity provider add everybody.
// The edits change the set-up file before its first use.
func startCompany(t testing.TB, s size, edits ...func(*company)) *company {
	c := &company{
		root: t, bin: cretoBinary(t), dir: t.TempDir(), founded: time.Now(),
		mail: smtp.Start(t), wiki: wiki.Start(t), archive: t.TempDir(), backups: t.TempDir(),
		providers: map[string]*provider.Server{"anthropic": startProvider(t, "anthropic"), "openai": startProvider(t, "openai")},
	}
	c.startNetwork(t, ports.Block(t))
	c.directory = startDirectory(t, c)
	c.hire(t, s)
	c.operator = &operator{shell: c.newShell("operator", "CRETO_PASSPHRASE_FILE=passphrase")}
	c.writeSetupFile(t)
	for _, edit := range edits {
		edit(c)
	}

	c.tenant = find(t, c.operator.creto(t, "setup", "creto.yaml"), `/console/oidc/(\w+)/callback`)
	c.operator.cheapenRecoveryFile(t)
	c.operator.storedRecovery = readFile(t, c.operator.path("creto.recovery"))
	c.startHosts(t, c.hosts...)
	c.firstRun = c.operator.creto(t, "setup", "creto.yaml", "--yes")
	if !c.withoutKeys {
		c.operator.exportKeys(t)
	}

	c.admin = c.newPerson("platform-lead", "")
	c.admin.acceptInvitation(t, c.firstRun)
	c.directory.provision(t)
	return c
}

func providerKey(name string) string { return secretMarker("the key of " + name) }

func startProvider(t testing.TB, name string) *provider.Server {
	p, err := provider.Start(provider.Options{Key: providerKey(name), KeepRequests: true})
	expect.NoError(t, err)
	t.Cleanup(p.Close)
	p.SetPlan(proposeCommands)
	return p
}

// writeSetupFile writes creto.yaml and the files that it names on the operator's workstation.
func (c *company) writeSetupFile(t testing.TB) {
	var hosts []string
	for _, h := range c.hosts {
		hosts = append(hosts, fmt.Sprintf("%q", h.addr))
	}
	file, err := template.ParseFiles("testdata/creto.yaml")
	expect.NoError(t, err)
	var text strings.Builder
	expect.NoError(t, file.Option("missingkey=error").Execute(&text, map[string]any{
		"URL": c.url, "Hosts": strings.Join(hosts, ", "), "Teams": c.teams,
		"Issuer": c.directory.oidc.Issuer(), "ClientID": c.directory.oidc.ClientID,
		"Anthropic": c.providers["anthropic"].URL, "OpenAI": c.providers["openai"].URL,
		"Guardrail": guardrail.Start(t), "Wiki": c.wiki.URL, "SMTP": c.mail.Addr, "Archive": c.archive, "Backups": c.backups,
	}))
	for name, text := range map[string]string{
		"creto.yaml":    text.String(),
		"passphrase":    recoveryPassphrase,
		"prices.json":   strings.ReplaceAll(string(provider.CodingPriceList()), `"mode":`, `"search_context_cost_per_query":0.01,"mode":`),
		"oidc.secret":   c.directory.oidc.ClientSecret,
		"scim.token":    c.directory.token,
		"anthropic.key": providerKey("anthropic"),
		"openai.key":    providerKey("openai"),
		"wiki.key":      wikiKey,
		"tls.crt":       readFile(t, c.path("tls.crt")),
		"tls.key":       readFile(t, c.path("tls.key")),
	} {
		c.operator.write(t, name, text)
	}
}

// console returns the URL of one of the tenant's console pages.
func (c *company) console(path string) string { return c.url + "/console/t/" + c.tenant + path }

// invite has the admin invite somebody who is in no team, with a role. They accept.
func (c *company) invite(t testing.TB, name, role string) *person {
	t.Helper()
	page := c.admin.browser.Confirm(t, c.console("/people/new"), url.Values{"name": {name}, "role": {role}})
	p := c.newPerson(name, "")
	p.acceptInvitation(t, page.Body)
	return p
}

func (c *company) path(name string) string { return filepath.Join(c.dir, name) }

// mkdir returns a directory that lasts as long as the company.
func (c *company) mkdir(name string) string {
	if err := os.MkdirAll(c.path(name), 0o700); err != nil {
		panic(err)
	}
	return c.path(name)
}
