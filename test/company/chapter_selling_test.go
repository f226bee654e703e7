//go:build linux

package company

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

const sellingPrices = `id: scanning
currency: USD
effective: 2026-01-01
charges:
  - {id: pages, meter: pages, tiers: [{price: 0.02}]}
`

// serviceIsSold: engineering sells scanning. Initech subscribes in mid-month, for 49 USD with 1,000
// pages, and scans 1,250. It pays for 250, and the sale is not a cost of the team. The admin and Flora
// from finance have only their logins and passkeys. Flora has the billing role, and issues the invoices.
func serviceIsSold(t *testing.T, c *company) {
	admin := c.admin
	admin.loginAs(t, "tenant-admin")
	finance := c.hireInto(t, "flora", "fin")
	admin.change(t, "meter define pages --unit page --kind scan --property pages")
	publishSellingPrices(t, c, finance, "scanning", sellingPrices)

	today := time.Now().UTC()
	start := today.Format(time.DateOnly)
	if today.Day() == 1 {
		start = today.AddDate(0, 0, -14).Format(time.DateOnly)
	}
	admin.change(t, "account create --type project --name initech --parent engineering")
	admin.change(t, "customer create initech --name Initech --currency USD --external-id cus_7 --tax VAT=19 --days-to-pay 30", "|Days to pay|30|")
	admin.change(t, "plan set starter --currency USD --fee base=49 --included pages=1000")
	admin.change(t, "subscription create Initech starter --start "+start)
	admin.change(t, "identity create --type service --name scanner --out scanner.key --plain")
	admin.change(t, "token create --agent scanner --out scanner-token")

	token := strings.TrimSpace(readFile(t, admin.path("scanner-token")))
	scanner := modelClient{transport: c.transport, url: c.url + "/v1", key: token}
	scan := func(id string, pages int) (index string) {
		event := object{"specversion": "1.0", "source": "scanner", "id": id, "type": "scan", "subject": "cus_7", "data": object{"pages": pages}}
		answer := scanner.post(t, "/events", event)
		answer.want(t, http.StatusOK, `"accepted"`)
		return find(t, answer.body, `"index": *"?(\d+)`)
	}
	finance.login(t)
	before := readCosts(t, finance)
	invoice := []string{"invoice", "make", "--customer", "Initech", "--from", start, "--one-period"}

	// The rest of the calendar month has all included pages, and a repeated event uses none.
	scan("first", 1000)
	scan("first", 1000)
	find(t, finance.creto(t, invoice...), `(?m)^net +49\.00$`)
	wrong := scan("second", 250)

	after := readCosts(t, finance)
	if after.report != before.report {
		t.Errorf("the cost report has %s USD after the sale, want %s", after.report, before.report)
	}
	if after.Spent != before.Spent && after.ResetsAt == before.ResetsAt {
		t.Errorf("engineering has spent %s USD after the sale, want %s", after.Spent, before.Spent)
	}
	find(t, finance.creto(t, "usage", "cost", "--book", "scanning"), `(?m)^25\.00 USD$`)

	to := time.Now().UTC().Format(time.RFC3339Nano)
	admin.creto(t, "logout")
	finance.loginAs(t, "billing")
	finance.creto(t, append(invoice, "--to", to, "--interim", "--out", "initech.json")...)
	const number = `(INV-[\w-]+)` // it has a suffix after the restore
	first := find(t, finance.change(t, "invoice issue initech.json", "|Total|64.26 USD|"), number)
	customer := c.newShell("initech")
	finance.creto(t, "invoice", "download", "initech.json", "--out", customer.home)
	customer.write(t, "trust.txt", readFile(t, c.operator.path("cluster/trust.txt")))
	report := customer.creto(t, "invoice", "verify", first+".json", "--trust", "trust.txt")
	find(t, report, `(?s)\nnet +54\.00\ntotal +64\.26\n.*\nverdict +pass\n`)

	if strings.Contains(report, "tax rate") {
		t.Errorf("the evidence does not prove the stored tax rate:\n%s", report)
	}

	// The second scan was a mistake. The next invoice refunds it, and the customer can check that too.
	admin.loginAs(t, "tenant-admin")
	admin.change(t, "usage reverse "+wrong+" --reason mistake")
	finance.creto(t, append(invoice, "--to", time.Now().UTC().Format(time.RFC3339Nano), "--out", "refund.json")...)
	second := find(t, finance.change(t, "invoice issue refund.json", "Issue the invoice of -5.95 USD to Initech", "reversed usage of "+first+"|-5.00 USD|"), number)
	finance.creto(t, "invoice", "download", "refund.json", "--out", customer.home)
	admin.creto(t, "logout")
	find(t, customer.creto(t, "invoice", "verify", second+".json", "--trust", "trust.txt"), `(?s)\nnet +-5\.00\ntotal +-5\.95\n.*\nverdict +pass\n`)
	sellerCreditsAnOutage(t, c, finance, customer, first)
}

// sellerCreditsAnOutage: Initech gets a credit note that it can verify, and a discount for the future.
func sellerCreditsAnOutage(t *testing.T, c *company, finance *person, customer *shell, invoice string) {
	note := find(t, finance.change(t, "invoice credit "+invoice+" --amount 11.90 --goodwill --reason outage"), `(CN-[\w-]+)`)
	finance.creto(t, "invoice", "download", note, "--out", customer.home)
	find(t, customer.creto(t, "invoice", "verify", note+".json", "--trust", "trust.txt"), `(?s)\nnet +10\.00\ntaxes +1\.90 .*\nverdict +pass\n`)

	// 64.26 were billed, 11.90 credited, and the second invoice has left a credit of 5.95.
	find(t, finance.creto(t, "customer", "balance", "Initech"), `(?m)^Initech +USD +46\.41 +52\.36 +0\.00 +0\.00 +5\.95 `)
	find(t, finance.browser.Get(t, c.console("/invoices?view=balances")).Body, `(?s)Initech.*46\.41`)
	find(t, finance.browser.Get(t, c.console("/invoices")).Body, `52\.36[^\n]* due \d{4}-\d\d-\d\d`)
	find(t, finance.browser.Get(t, c.console("/credit-notes/"+note+"/pdf")).Body, `^%PDF-`)

	finance.change(t, "customer update Initech --discount loyalty=20% --discount-from 2099-01-01", "loyalty")
	find(t, finance.creto(t, "customer", "show", "Initech"), `loyalty: 20% from 2099-01-01\ntaxes +VAT: 19%\ndays to pay +30`)
}

// publishSellingPrices activates a book that does not state its kind yet. The admin proposes it, and
// finance approves it in the console with the billing role.
func publishSellingPrices(t *testing.T, c *company, finance *person, id, prices string) {
	admin := c.admin
	page := c.console("/people/" + finance.id)
	finance.signIn(t)
	finance.acceptInvitation(t, admin.browser.Confirm(t, page+"/invite", url.Values{}).Body)
	held := admin.browser.Get(t, page).Field(t, "held")
	admin.browser.Confirm(t, page+"/roles", url.Values{"role": {"member", "billing"}, "held": {held}})

	admin.write(t, id+".yaml", prices)
	admin.wantFailure(t, 1, "price publish "+id+".yaml", "`kind: sales`")
	admin.write(t, id+".yaml", "kind: sales\n"+prices)
	book := admin.change(t, "price publish "+id+".yaml -q", "|Sales|yes|")
	list := finance.browser.Get(t, c.console("/prices"))
	find(t, list.Body, `(?s)`+id+`.*draws on no budget`)
	finance.browser.Confirm(t, c.console("/prices/"+book+"/approve"), url.Values{"sales": {list.Field(t, "sales")}})
}

// costs has engineering's budget, and the total of the company's cost report.
type costs struct {
	Spent    string
	ResetsAt string `json:"resets_at"`
	report   string
}

func readCosts(t *testing.T, finance *person) costs {
	t.Helper()
	var budgets []costs
	finance.cretoJSON(t, &budgets, "budget", "get", "engineering")
	got := budgets[0]
	got.report = find(t, finance.creto(t, "usage", "cost"), `(?m)^([\d.]+) USD\b`)
	return got
}
