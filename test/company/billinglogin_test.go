//go:build linux

package company

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/fakes/stripe"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// billedCustomers exceeds what one confirmation lists, and what one batch of a run has.
const billedCustomers = 105

// seller is a company under the rule of two admins, whose clerk has only a login and a passkey.
type seller struct {
	*adminPair
	clerk    *person
	payments *stripe.Server
	month    time.Time // that has ended
}

// TestBillingLogin has a person who is no admin close the month.
func TestBillingLogin(t *testing.T) {
	lane.E2E(t)
	now := time.Now().UTC()
	s := &seller{payments: stripe.New(t, time.Now), month: time.Date(now.Year(), now.Month()-1, 1, 0, 0, 0, 0, time.UTC)}
	c := startCompany(t, size{people: len(cast), teams: 2}, func(c *company) {
		c.operator.edit(t, withoutRule, "")
		c.operator.edit(t, "@example.com]\n", "@example.com, deputy@example.com]\n")
		c.operator.edit(t, "node:\n", fmt.Sprintf(stripeSettings, s.payments.URL))
	})
	for _, h := range c.hosts {
		h.write(t, "data/stripe.key", stripe.Key)
		h.write(t, "data/stripe.webhook", "whsec_test")
	}
	s.adminPair = &adminPair{company: c, deputy: c.newPerson("deputy", ""), auditor: c.hireInto(t, "aude", "audit")}
	s.deputy.acceptInvitation(t, find(t, c.firstRun, `(?s)Send deputy(.*)`))
	s.deputy.approvePrices(t)
	c.admin.loginAs(t, "tenant-admin")
	s.auditor.login(t)
	c.evidence.start(t, c, s.auditor)

	done := steps{}
	const hired, sold, issued = "two admins invite the clerk", "customers subscribe", "one passkey issues all invoices"
	done.run(t, hired, s.hireClerk)
	done.run(t, sold, s.subscribe)
	done.run(t, "a broken call", s.resolveCall, hired)
	done.run(t, issued, s.issue, hired, sold)
	done.run(t, "payments and corrections", s.settle, issued)
	done.run(t, "finance reads", s.financeReads, issued)
	done.run(t, "no rule changes", s.changesNoRule, hired, sold)
	done.run(t, "the record", func(t *testing.T) { s.checkRecord(t, now) }, issued)
	done.run(t, "the role ends", s.losesRole, issued)
}

func (s *seller) hireClerk(t *testing.T) {
	wantText(t, s.people["ben"].tryLogin(t, "--role", "billing").stderr, "you do not have the billing role", "People page")
	s.clerk = s.inviteClerk(t)
}

// inviteClerk returns a person with the billing role, a passkey and a login.
func (s *adminPair) inviteClerk(t *testing.T) *person {
	clerk := s.newPerson("clerk", "")
	page, _ := s.submit(t, "/people/new", url.Values{"name": {address("clerk")}, "role": {"billing"}})
	s.together(t, page, "", nothing, "billing")
	clerk.acceptInvitation(t, clerk.awaitMail(t, "/console/invitation#").Body)
	clerk.loginAs(t, "billing")
	return clerk
}

// subscribe uses the authority's key only to save time.
func (s *seller) subscribe(t *testing.T) {
	s.admin.change(t, "meter define pages --unit page --kind scan --property pages")
	s.admin.write(t, "scanning.yaml", "kind: sales\n"+sellingPrices)
	s.deputy.loginAs(t, "tenant-admin")
	s.deputy.change(t, "price approve "+s.admin.change(t, "price publish scanning.yaml -q"))
	s.admin.change(t, "plan set starter --currency USD --fee base=49")

	batch := s.connectAuthority(t).NewBatch()
	add := func(name string, body interface{ Encode() ([]byte, error) }, opts ...creto.EventOption) {
		raw, err := body.Encode()
		expect.NoError(t, err)
		expect.NoError(t, batch.Add(name, raw, opts...))
	}
	for _, addEvent := range []func(i byte, name []creto.EventOption){
		func(i byte, name []creto.EventOption) {
			add(kind.Account, kind.AccountBody{ID: nhi.ID{1, i}, Type: "org"}, name...)
		},
		func(i byte, name []creto.EventOption) {
			add(kind.CustomerSet, kind.CustomerBody{ID: nhi.ID{2, i}, Account: nhi.ID{1, i}, Currency: "USD"}, name...)
		},
		func(i byte, _ []creto.EventOption) {
			add(kind.SubscriptionSet, kind.SubscriptionBody{ID: nhi.ID{3, i}, Customer: nhi.ID{2, i}, Plan: "starter", Start: s.month.UnixNano(), Change: kind.ChangeNow})
		},
	} {
		for i := range byte(billedCustomers) {
			addEvent(i, (&names.Personal{Name: fmt.Sprint("shop", i)}).Addendum())
		}
		results, err := batch.Send(t.Context())
		expect.NoError(t, err)
		for _, r := range results {
			expect.NoError(t, r.Err())
		}
	}
}

func (s *seller) connectAuthority(t *testing.T) *creto.Agent {
	file := func(name string) string { return s.operator.path("keys/authority/" + name) }
	key, _, err := keyfile.Read(file("authority.key"), func() (string, error) { return recoveryPassphrase, nil })
	expect.NoError(t, err)
	signer, err := key.Private()
	expect.NoError(t, err)
	client, err := creto.Dial(t.Context(), creto.Options{Addrs: []string{s.hosts[0].grpcAddr(t)}, CA: file("bundle.pem"), Cert: file("cert.pem"), Key: file("key.pem")})
	expect.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	agent, err := creto.Connect(t.Context(), creto.AgentConfig{Client: client, Signer: signer, ID: key.ID, Tenant: key.Tenant})
	expect.NoError(t, err)
	return agent
}

func (s *seller) resolveCall(t *testing.T) {
	s.people["ada"].login(t)
	streamBreaks(t, s.company)
	call := strings.TrimSpace(s.clerk.creto(t, "inference", "calls", "--unresolved", "-q"))
	s.clerk.change(t, "inference resolve "+call+" llm_tokens_input=10 llm_tokens_output=500",
		"with a billing login", "Resolve the call (event "+call+", by ada-agent to ", "in place of its hold of")
	s.auditor.creto(t, "inference", "proof", call, "--wait", "1m", "--out", "resolved.creto-call")
	s.evidence.verify(t, "resolved.creto-call", "resolved")

	streamBreaks(t, s.company)
	call = strings.TrimSpace(s.clerk.creto(t, "inference", "calls", "--unresolved", "-q"))
	form := url.Values{"call": {call}, "resolution": {"reserved"}}
	form.Set("reviewed", s.clerk.browser.Post(t, s.console("/calls/review"), form).Field(t, "reviewed"))
	wantText(t, s.clerk.browser.Confirm(t, s.console("/calls/resolve"), form).Body, "Resolved 1 call")

	// The same login records a reconciliation.
	lines := billLines(s.providers["anthropic"].Bill(), s.founded)
	s.clerk.write(t, "bill.csv", "request_id,time,model,input_tokens,output_tokens,cost\n"+strings.Join(lines, ""))
	s.clerk.start(t, "inference", "reconcile", "bill.csv", "--deployment", "anthropic").wantEnd(t, 15, "recorded as entry")
	wantText(t, s.clerk.browser.Get(t, s.console("/spend")).Body, "<bdi>"+address("clerk")+"</bdi> <a")
}

func (s *seller) run(flags string) string {
	return "invoice run --book scanning --tax VAT=10 --period " + s.month.Format("2006-01") + " " + flags
}

func (s *seller) period() string {
	const layout = "2006-01-02 15:04 UTC"
	return "for " + s.month.Format(layout) + " to " + s.month.AddDate(0, 1, 0).Format(layout)
}

// numberOf returns the number of a customer's invoice that is not void.
func (s *seller) numberOf(t *testing.T, customer string) string {
	return find(t, s.clerk.creto(t, "invoice", "list", "--customer", customer), `(?m)^(INV-\d+) +(?:issued|paid)`)
}

func (s *seller) issue(t *testing.T) {
	s.clerk.creto(t, strings.Fields(s.run("--customer shop0 --out drafts"))...)
	printed := s.clerk.change(t, s.run("--issue --out invoices"), "Issue 105 invoices",
		"The invoices bill 5659.50 USD to 105 customers, "+s.period(), "Issue the invoice of 53.90 USD to shop")
	if got := strings.Count(printed, " issued "); got != billedCustomers {
		t.Fatalf("got %d issued invoices, want %d:\n%s", got, billedCustomers, printed)
	}
	s.wantVerifies(t, s.clerk.path("invoices/INV-000105.json"))
}

func (s *seller) wantVerifies(t *testing.T, file string) {
	t.Helper()
	find(t, s.auditor.creto(t, "invoice", "verify", file, "--trust", "trust.txt"), `(?s)\ntotal +53\.90\n.*\nverdict +pass\n`)
}

func (s *seller) settle(t *testing.T) {
	clerk := s.clerk
	about := func(customer string) string { return " (53.90 USD to " + customer + ", " + s.period() + ")" }
	paid, credited, void := s.numberOf(t, "shop1"), s.numberOf(t, "shop2"), s.numberOf(t, "shop3")
	event := clerk.change(t, "invoice pay "+paid+" -q", "Mark the invoice as paid: "+paid+about("shop1"))
	s.auditor.creto(t, "ledger", "proof", event, "--out", "paid.creto-proof")
	s.evidence.verify(t, "paid.creto-proof", "in the name of person")
	clerk.change(t, "invoice credit "+credited+" --amount 4.20 --goodwill --reason outage", "of 4.20 USD for "+credited+about("shop2"))
	clerk.change(t, "invoice void "+void+" --reason mistake", "Void the invoice "+void+about("shop3"))
	clerk.change(t, s.run("--issue --customer shop3 --out invoices"), "Issue the invoice of 53.90 USD to shop3")
	clerk.start(t, "invoice", "void", paid, "--reason", "mistake").wantEnd(t, 2, "invoice.void refused")

	// The customers without a payment method need no confirmation, and do not stop the others.
	for _, customer := range []string{"shop4", "shop99"} {
		s.payments.SetCard("cus_"+customer, "pm_card_visa")
		clerk.change(t, "stripe link "+customer+" cus_"+customer+" --payments-only")
	}
	r := clerk.send(t, strings.Fields(s.run("--issue --collect --out invoices"))...)
	wantText(t, clerk.confirm(t, r), about("shop4"), about("shop99"))
	r.wantEnd(t, 1, `customer "shop5": invoice.collect refused`, "102 of 105 invoices are issued but unpaid")
	if got := s.payments.Intents(); len(got) != 2 {
		t.Errorf("got the payments %+v, want two", got)
	}
	find(t, clerk.creto(t, "invoice", "list", "--customer", "shop99"), `INV-\d+ +paid`)
}

func (s *seller) financeReads(t *testing.T) {
	finance, number := s.hireInto(t, "fern", "fin"), s.numberOf(t, "shop2")
	finance.login(t)
	finance.creto(t, "invoice", "download", number, "--out", "copies")
	s.wantVerifies(t, finance.path("copies/"+number+".json"))
	wantText(t, finance.creto(t, "invoice", "show", number), "53.90")
	finance.wantFailure(t, 1, "invoice pay "+number, "finance only reads", "--role billing")
	finance.wantFailure(t, 1, s.run("--issue --out invoices"), "finance only reads")

	finance.signIn(t)
	finance.wantText(t, "/invoices/"+number, "shop2", "53.90")
	find(t, finance.browser.Get(t, s.console("/invoices/"+number+"/pdf")).Body, `^%PDF-`)
	finance.wantStatus(t, s.console("/requests"), http.StatusForbidden)
}

func (p *person) wantStatus(t *testing.T, page string, want int) {
	t.Helper()
	resp, err := p.browser.Client.Get(page)
	expect.NoError(t, err)
	expect.NoError(t, resp.Body.Close())
	if resp.StatusCode != want {
		t.Errorf("%s opened %s: got %s, want %d", p.name, page, resp.Status, want)
	}
}

func (s *seller) changesNoRule(t *testing.T) {
	s.clerk.write(t, "cheaper.yaml", "kind: sales\n"+strings.Replace(sellingPrices, "scanning", "cheaper", 1))
	for _, command := range []string{
		"quota set research calls 1", "meter define words --unit word", "plan set free --currency USD --fee base=1",
		"price publish cheaper.yaml", "customer create --name Other --currency USD", "token create --role auditor --ttl 1h --out token",
		"role set " + s.people["ada"].id + " member billing", "kill-switch set --all",
	} {
		s.clerk.start(t, strings.Fields(command)...).wantEnd(t, 2, "a billing login changes only", "nothing was changed")
	}

	// The clerk can neither read, second nor reject the request of an admin.
	r := s.admin.send(t, "role", "set", address("ben"), "member", "auditor", "approver")
	s.confirmFirst(t, r.page, r.code)
	s.clerk.wantStatus(t, r.page, http.StatusNotFound)
	s.clerk.wantRefused(t, r.page+"/confirm", prepare, "")
	s.clerk.wantRefused(t, r.page+"/reject", url.Values{}, "")
	s.clerk.wantText(t, "/requests", "No changes are waiting")
	s.deputy.browser.Post(t, r.page+"/reject", url.Values{})
	r.wantEnd(t, 2, address("deputy")+" rejected")
}

func (s *seller) checkRecord(t *testing.T, start time.Time) {
	s.auditor.creto(t, "audit", "controls", "--from", start.Format(time.RFC3339Nano), "--out", "record")
	s.evidence.verifyWithCLI(t, "record")
	wantText(t, s.auditor.runPythonVerifier(t, "--trust", "trust.txt", "record").stdout, "PASS")
	wantRows(t, s.auditor.path("record/changes.csv"), "author change weakens",
		`^clerk@example.com\|confirmed change request \d+, which clerk@example.com sent: issued an invoice; made more .*\|$`)
}

func (s *seller) losesRole(t *testing.T) {
	number := s.numberOf(t, "shop7")
	r := s.clerk.send(t, "invoice", "void", number, "--reason", "mistake")
	s.admin.wantRefused(t, r.page+"/confirm", url.Values{"passkey": {"prepare"}, "code": {r.code}}, "only the person who sent it")
	signed := s.clerk.browser.Sign(t, r.page+"/confirm", url.Values{"code": {r.code}})

	s.admin.change(t, "role set "+address("clerk")+" --none")
	s.clerk.wantRefused(t, r.page+"/confirm", signed, "")
	wantText(t, s.admin.read(t, r.page), "the sender does not have the billing role")
	if ended := r.end(t); ended.code == 0 {
		t.Errorf("want a failure:\n%s", ended)
	}
	if r := s.clerk.try(t, "invoice", "list"); r.code == 0 {
		t.Errorf("want the login to have ended:\n%s", r)
	}
	find(t, s.admin.creto(t, "invoice", "list", "--customer", "shop7"), number+` +issued`)
}
