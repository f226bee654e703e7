package main

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

const tokenPrices = `id: standard
currency: EUR
effective: 1970-01-01T00:00:00Z
charges:
  - {id: tokens, meter: tokens, tiers: [{price: 0.05}]}
`

var customers = []string{"Plain", "Adjusted", "Reversed", "Interim", "Canceled", "Prepaid"}

// billingRun is a cluster whose customers get their invoices from the HTTP API.
type billingRun struct {
	*maker
	token    string
	verdicts []map[string]any
}

// makeInvoices writes a cluster with three months of invoices in the API's default form, which applies
// included units by calendar month and corrects the amount in a line. Each subscription costs 10 EUR
// and includes 100 tokens from the 28th. Another 100 tokens cost 5 EUR. May is left to be invoiced.
func (m *maker) makeInvoices() {
	dir := filepath.Join(m.work, "cluster")
	m.dev = must(startInThePast(m.ctx, dir))
	m.client = must(creto.Dial(m.ctx, creto.Options{Addrs: must(m.dev.Ready()).GRPC, CA: m.dev.AdminSVID.Bundle, Token: m.dev.ReadToken}))
	m.auth = must(m.agent(m.dev.AuthorityKey, m.dev.Authority, nhi.LinkID{}, nhi.ID{}))
	b := &billingRun{maker: m}
	b.subscribe()
	february := b.use(customers...)

	b.goTo(time.March, 2)
	march := b.use(customers...) // the period has no tokens left
	b.issueMonth("2024-02")
	b.goTo(time.March, 29)
	b.use("Canceled")

	b.goTo(time.April, 2)
	b.issueMonth("2024-03")
	m.cli("usage reverse " + february["Adjusted"] + " --reason test")
	m.cli("subscription cancel $Canceled --when prorated")
	b.goTo(time.April, 29)
	b.use(customers...)

	b.goTo(time.May, 2)
	b.use(customers...)
	b.issueMonth("2024-04")
	m.cli("usage reverse " + march["Reversed"] + " --reason test")
	b.goTo(time.May, 11)
	b.issue("Interim", fmt.Sprintf(`{"options": {"from_ns": "%d", "to_ns": "%d", "interim": true}}`,
		day(time.May, 1).UnixNano(), day(time.May, 10).UnixNano()))

	b.wantForms()
	m.json("verdicts.json", b.verdicts)
	check(errors.Join(m.close(), m.dev.Close()))
	m.finish(dir, m.path("node1"), m.dev.Clock.Now())
}

func day(month time.Month, n int) time.Time { return time.Date(2024, month, n, 0, 0, 0, 0, time.UTC) }

// goTo moves the clock to the noon of a day, and commits an event there.
func (b *billingRun) goTo(month time.Month, n int) {
	b.dev.Clock.Advance(day(month, n).Add(12 * time.Hour).Sub(b.dev.Clock.Now()))
	b.cli("account create --type project")
}

func (b *billingRun) subscribe() {
	ada, adaKey, _, err := b.register(registry.Human, "ada")
	check(err)
	b.saveKey("ada.key", "human", ada, adaKey)
	b.cli("role set " + ada.String() + " billing developer")
	b.save("prices.yaml", tokenPrices)
	b.cli("meter define tokens --unit token")
	b.cli("price publish prices.yaml")
	b.cli("price approve prices.yaml --as ada.key")
	b.cli("plan set pro --currency EUR --fee base=10 --included tokens=100 --book standard")
	for _, name := range customers {
		b.cli("customer create --currency EUR --name " + name)
		b.about.Vars[name] = b.cli("subscription create " + name + " pro -q")
	}
	b.cli("wallet create Prepaid 45 --name credit --fees")

	// The CLI would date the delegation and the token by the wall clock.
	biller, billerKey, _, err := b.register(registry.Service, "biller")
	check(err)
	b.token = must(registry.NewToken(b.random, b.dev.Tenant))
	must(do(b.ctx, b.auth, registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: sha256.Sum256([]byte(b.token)), Agent: biller, Account: b.dev.Tenant,
		Link:    must(b.delegate(adaKey, ada, billerKey, biller, "invoice.issue")),
		Actions: []string{"invoice.issue"}, Expires: day(time.July, 1).UnixNano(),
	}))
	b.save("invoice.token", b.token)
}

// use records 100 tokens for each customer, and returns the events' indexes.
func (b *billingRun) use(names ...string) map[string]string {
	events := make(map[string]string)
	for _, name := range names {
		events[name] = b.cli("usage add tokens=100 -q --account " + name)
	}
	return events
}

func (b *billingRun) issueMonth(period string) {
	for _, name := range customers {
		b.issue(name, fmt.Sprintf(`{"period": %q}`, period))
	}
}

// issue has the API issue an invoice, downloads it, and records the release's verdict.
func (b *billingRun) issue(customer, request string) {
	url := must(b.dev.Ready()).API + "/v1/tenants/-/customers/" + b.cli("customer show -q "+customer) + "/invoices"
	_, answer := send("POST", url, b.token, request)
	var invoice struct {
		Issued struct{ Number string }
		Total  string
	}
	check(json.Unmarshal(answer, &invoice))
	number := invoice.Issued.Number
	log.Printf("%s of %s: %s", number, customer, invoice.Total)
	b.cli("invoice download " + number + " --out evidence")
	line := "invoice verify evidence/" + number + ".json --trust trust.txt"
	cmd := b.command(line + " -o json")
	cmd.Env = []string{"HOME=" + filepath.Join(b.work, "home"), "TZ=UTC"} // offline
	b.verdicts = append(b.verdicts, map[string]any{
		"command": line, "file": "evidence/" + number + ".creto-invoice", "exit": 0, "output": json.RawMessage(must(cmd.Output())),
	})
}

// wantForms checks that the invoices have each kind of line that the fixture is for.
func (b *billingRun) wantForms() {
	var all strings.Builder
	for _, path := range must(filepath.Glob(b.path("evidence/*.json"))) {
		all.Write(must(os.ReadFile(path)))
	}
	for _, pattern := range []string{`correction: included units`, `"sha256": "[0-9A-F]{64}"`, `subscription change: `} {
		if !regexp.MustCompile(pattern).MatchString(all.String()) {
			log.Panicf("no invoice matches %s", pattern)
		}
	}
}
