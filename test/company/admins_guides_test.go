//go:build linux

package company

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/fakes/stripe"
)

// notForAdmins has the commands of the guides that an admin's login does not run, and why.
var notForAdmins = map[string]string{
	"dev":               "it starts a development cluster",
	"delegation create": "its issuer signs it, and only the authority can delegate an administrative action",
	"budget request":    "an engineer asks for themselves",
	"approval approve":  "people vote in the console",
	"invoice collect":   "it needs a payment method at Stripe",
	"channel manifest":  "it needs Slack",
}

// A guideReader is an admin who follows the guides. It records the commands that they have run.
type guideReader struct {
	t      *testing.T
	admin  *person
	deputy *person // the second admin
	ran    []string
}

// change runs a command that the admin confirms, on a page with some texts.
func (g *guideReader) change(command string, shown ...string) string {
	g.t.Helper()
	g.ran = append(g.ran, command)
	return g.admin.change(g.t, command, shown...)
}

// run runs a command that needs no confirmation, and returns its standard output.
func (g *guideReader) run(command string, printed ...string) string {
	g.t.Helper()
	return g.exit(0, command, printed...)
}

// exit is like run, for a command with any exit code.
func (g *guideReader) exit(code int, command string, printed ...string) string {
	g.t.Helper()
	g.ran = append(g.ran, command)
	return strings.TrimSpace(g.admin.start(g.t, strings.Fields(command)...).wantEnd(g.t, code, printed...))
}

// guideCommand matches a command of creto in a guide's script, without its arguments.
var guideCommand = regexp.MustCompile(`(?m)(?:^ *|\(|\| |as_bot )creto ([a-z]+(?: [a-z][a-z-]+)?)`)

// wantCovered checks that the admin has run each command of some guides.
func (g *guideReader) wantCovered(guides ...string) {
	g.t.Helper()
	for _, guide := range guides {
		for _, m := range guideCommand.FindAllStringSubmatch(readFile(g.t, "../../docs/guides/"+guide+".md"), -1) {
			command := m[1]
			group, _, _ := strings.Cut(command, " ")
			ran := slices.ContainsFunc(g.ran, func(line string) bool { return strings.HasPrefix(line, command) })
			exempt := notForAdmins[command] != "" || notForAdmins[group] != ""
			if !ran && !exempt {
				g.t.Errorf("%s.md has `creto %s`, which no admin has run with a login", guide, command)
			}
		}
	}
}

// adminGuides runs each command of the guides that an admin can follow with a login. Programs that
// record usage have their own credentials.
func adminGuides(t *testing.T, c *company, deputy *person, payments *stripe.Server) {
	g := &guideReader{t: t, admin: c.admin, deputy: deputy}
	admin := c.admin
	change := g.change
	run := g.run

	// Agents and usage.
	wantText(t, change("agent create bot --quota tokens=1000/day", "|Create the agent bot", ", with 1,000 tokens a day|", "|Name|bot|", "|Limit|1000|", "The sender gets an API key of bot"), "creto-api-")
	run("agent create bot --quota tokens=1000/day", "creto-api-")
	index := run("usage add tokens=900 --dim model=small --agent bot -q")
	admin.start(t, "usage", "add", "tokens=200", "--agent", "bot").wantEnd(t, 4)
	run("event list --kind usage --from 1h", "bot")
	change("usage reverse "+index+" --reason bytes", "|Index|"+index+"|")
	run("usage query --from 24h --group-by agent")
	run("quota get bot", "1000")
	c.people["ada"].login(t)
	admin.start(t, "agent", "create", "crawler", "--as", "nobody@example.com").wantEnd(t, 1, "is not an id or a known name")
	change("agent create crawler --as ada@example.com --account research", "|Create the agent crawler for ada@example.com in research|", "|Issuer|ada@example.com (")
	change("agent renew crawler")
	change("agent renew --expiring-within 400d --owner ada@example.com --without-owner")
	run("agent renew --expiring-within 30d --dry-run")
	sub := admin.send(t, strings.Fields("agent create reviewer --parent bot --quota tokens=500/24h")...)
	admin.confirm(t, sub)
	sub.next() // for its token, after its parent has delegated
	admin.confirm(t, sub)
	sub.wantEnd(t, 0)
	run("usage add tokens=50 --agent reviewer")
	run("agent list", "reviewer")
	run("agent show crawler", "ada@example.com")
	change("agent revoke crawler", "Revoke the identity", "crawler (", "This stops the agent crawler.")
	change("identity create --type service --name shop-app --out shop.key --plain", "can sign in its name")
	run("identity show shop-app")
	change("token create --agent shop-app --out usage-token", "The sender gets an API key of shop-app")
	change("token revoke usage-token", "an API key of shop-app (")
	run("env", "CRETO_API_URL")

	// Meters and budgets.
	change("account create --name acme")
	change("quota set acme exports 3 --period total", "|Period|total|")
	change("customer create acme --name acme --currency USD --external-id cus_1", "cus_1")
	change("meter define boxes --unit box --kind box --property n")
	change("meter define boxes --unit box --kind box --property n --negative", "|Version|1|2|", "|Negative|not set|yes|")
	change("plan set max --currency USD --fee base=99 --included boxes=1000", "99.00 USD")
	admin.write(t, "history.csv", "id,time,type,subject,n\nh1,2025-03-10,box,cus_1,7\nh2,2025-03-11,box,cus_1,2\n")
	run("usage import history.csv --dry-run")
	change("usage import history.csv", "|Account|acme (")
	run("meter query boxes --from 2025-03-01 --to 2025-04-01 -q", "9")
	change("budget set bot 5USD/day --threshold 80", "|Limit|5.00 USD|")
	change("budget set bot 9USD/day", "|Limit|5.00 USD|9.00 USD|")
	change("budget raise bot +2USD --for 4h --reason launch", "|Raise the limit of bot from 9 USD to 11 USD a day, until ", "|By|2.00 USD|")
	run("budget get --agent bot", "11")
	change("budget remove bot", "Remove the limit", "|Limit|9.00 USD|not set|")
	change("meter define images --scale 2 --remove group-by=provider", "|Group by|model, provider|model|")
	g.exit(1, "quota set bot images 12", "write 12image, or 0.12image")
	g.exit(1, "budget set bot 1.250USD/month", "write 1.25 or 1250")
	change("quota set bot images 12.5", "|Limit|12.5 image|")
	change("kill-switch set --all --reason drill", "Stop all agents")
	change("kill-switch clear --all --reason drill", "Clear the kill switch of all agents")

	// Prices need a second person.
	admin.write(t, "models.json", readFile(t, c.operator.path("prices.json")))
	run("price import models.json --from litellm", "charges")
	g.exit(1, "price add-model birch --input 3 --output 15", "pass --cache-read and --cache-write")
	proposed := change("price add-model birch --input 3 --output 15 --cache-read 0.30 --cache-write 3.75 -q", "Propose the price book", "|birch|")
	wantText(t, deputy.change(t, "price approve "+proposed, "Approve the price book", "|birch|"), "active")
	run("price show "+proposed, "birch")
	book := "id: boxes\nkind: sales\ncurrency: USD\neffective: 2025-01-01\ncharges:\n  - {id: boxes, meter: boxes, tiers: [{price: 2}]}\n"
	admin.write(t, "prices.yaml", book+"  - {id: gpu, meter: gpu_seconds, tiers: [{price: 0.01}]}\n")
	g.exit(1, "price publish prices.yaml", "line 7", "add `unit: s`")
	admin.write(t, "prices.yaml", book)
	deputy.write(t, "prices.yaml", book)
	change("price publish prices.yaml")
	own := admin.send(t, "price", "approve", "prices.yaml")
	admin.wantRefused(t, own.page+"/confirm", admin.browser.Sign(t, own.page+"/confirm", map[string][]string{"code": {own.code}}), "Could not mark the price book")
	own.wantEnd(t, 2, "refused")
	deputy.change(t, "price approve prices.yaml")
	g.ran = append(g.ran, "price approve")

	// A second book with costs adds to the first in every report. It prices what the first lacks.
	g.exit(9, "usage cost --from 2026-01", "usage of tokens without a price")
	admin.write(t, "own.yaml", "{id: own, kind: costs, currency: USD, effective: 2025-01-01, charges: [{id: tokens, meter: tokens, tiers: [{price: 0.01}]}]}")
	deputy.change(t, "price approve "+change("price publish own.yaml -q"))
	run("activity --sessions")

	// Billing. The subscription starts in a month that has ended.
	change("customer create --name Globex --currency USD", "Create the account", "Set the customer")
	run("customer show Globex")
	change("subscription create acme max --start 2025-03-01", "|Start|2025-03-01 00:00:00 UTC|")
	run("invoice run --period 2025-03 --book boxes --out drafts")
	change("invoice run --period 2025-03 --book boxes --customer acme --issue --tax VAT=19 --out invoices", "Issue the invoice", "|Document / VAT 19%|18.81 USD|", "117.81 USD")
	change("invoice credit INV-000001 --amount 4.20 --goodwill --reason outage", "|Amount|4.20 USD|")
	run("ledger trust --out trust.txt")
	run("invoice verify invoices/INV-000001.json --trust trust.txt")
	run("invoice download CN-000001 --out invoices")
	change("customer update Globex --days-to-pay 30", "|Days to pay|30|")
	run("customer balance", "113.61")
	run("invoice overdue", "no due date")
	change("invoice pay INV-000001")
	run("ledger export --to 0s --payloads --out log.creto-complete")
	run("usage cost --from 2026-01", "0.50 USD")
	run("usage statement " + time.Now().UTC().Format("2006-01"))
	change("account create --name retail")
	change("account move Globex --to retail", "|Parent|the root account|retail (")
	change("wallet create Globex 500 --price 450", "500.00 USD")
	change("wallet top-up "+run("wallet list --customer Globex -q")+" 200", "of Globex (", "|Amount|200.00 USD|")
	change("stripe link Globex cus_123 --payments-only")
	change("role set ada@example.com billing member", "|Roles|member|billing, member|")
	g.exit(1, "tenant set --strict", "creto setup --export")

	// Policies and channels.
	run("policy init payments")
	run("policy test")
	run("policy explain pay invoice:7 --agent bot")
	run("policy replay --dir policy --since 7d")
	run("export -f current")
	admin.write(t, "current/policy/hard.cedar", readFile(t, admin.path("current/policy/hard.cedar"))+"\n@id(\"no-wire\") forbid (principal, action == Action::\"wire\", resource);\n")
	change("policy publish --dir current/policy", "no-wire")
	change("agent create payer --scope wire")
	g.exit(2, "approval request wire invoice:7 --agent payer", "no-wire")
	receiver := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer receiver.Close()
	change("channel add webhook tickets --url "+receiver.URL, receiver.URL, "a secret, not shown")
	change("channel test tickets")
	run("channel list", "tickets")
	change("channel remove tickets")
	change("approver set ada@example.com --email ada@example.org", "ada@example.org")

	g.wantCovered("usage", "meters", "billing", "budgets", "llm-prices", "policies", "channels", "agents")

	// These guides reuse commands, files and meters from above.
	follow := func(steps func(*guideReader), guides ...string) {
		t.Run(guides[0], func(t *testing.T) {
			next := &guideReader{t: t, admin: admin, deputy: deputy, ran: slices.Clone(g.ran)}
			steps(next)
			next.wantCovered(guides...)
		})
	}
	follow((*guideReader).migrate, "migrate")
	follow(func(g *guideReader) { g.stripe(payments) }, "stripe")
	follow((*guideReader).enforcer, "enforcer")
	follow((*guideReader).messaging, "messaging", "messaging-sdks")
	follow((*guideReader).totals, "totals")
	follow((*guideReader).callTokens, "call-tokens")
}
