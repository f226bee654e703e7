package tenant

import (
	"bytes"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/spec"
	"github.com/creto-systems/creto/test/lane"
)

func TestSelfServiceWithOneAdmin(t *testing.T) {
	lane.Integration(t)
	r := newTenantRig(t)
	ada, mia, bob, eve := r.person("ada", "sales"), r.person("mia", "engineering"), r.person("bob", "engineering"), r.person("eve", "sales")
	r.describe("ada", testTeams("5000USD/month", "enforce"))
	r.apply("create the tenant")
	ada.accept()
	tenant, read := r.cfg.Recovery.Tenant, r.reader()
	team, manager := spec.TeamAccount(tenant, "eng"), orPanic(nhi.ParseID(mia.login(200).Creto.Person))
	orPanic(0, read.submit(t.Context(), kind.SetManagers, &kind.ManagersBody{Account: team, Managers: []nhi.ID{manager}}))

	conn := orPanic(creto.Dial(t.Context(), creto.Options{Addrs: []string{r.url}, Token: bob.login(200).Token}))
	defer conn.Close()
	ask := func(amount, currency string) (*cretov1.RequestBudgetResponse, error) {
		req := &cretov1.RequestBudgetRequest{Tenant: tenant[:], Amount: amount, Currency: currency, Reason: "<b>a migration</b>"}
		return cretov1.NewBudgetRequestServiceClient(conn).RequestBudget(t.Context(), req)
	}
	refused := func(amount, currency, want string) {
		t.Helper()
		if _, err := ask(amount, currency); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s %s: got %v, want %q", amount, currency, err, want)
		}
	}
	refused("0", "USD", "above 0")
	refused("9000001", "USD", "at most")
	refused("20", "EUR", "no such budget in EUR")
	typo := orPanic(ask("2000", "USD"))
	opened := orPanic(ask("20", "USD"))
	if again := orPanic(ask("20", "USD")); again.GetRequestId() != opened.GetRequestId() || fmt.Sprint(opened.GetApprovers()) != "[mia]" {
		t.Errorf("got %v and then %v, want one request that asks mia", opened, again)
	}
	person := orPanic(nhi.ParseID(bob.login(200).Creto.Person))
	listed := orPanic(cretov1.NewOversightServiceClient(conn).ListApprovals(t.Context(), &cretov1.ListApprovalsRequest{Tenant: tenant[:], Agent: person[:]})).GetApprovals()
	if len(listed) != 2 {
		t.Errorf("the login lists %v, want both requests", listed)
	}
	if _, err := cretov1.NewOversightServiceClient(conn).ListApprovals(t.Context(), &cretov1.ListApprovalsRequest{Tenant: tenant[:], Agent: manager[:]}); err == nil {
		t.Error("the login lists another person's requests")
	}

	path := fmt.Sprint("~/approvals/", opened.GetRequestId())
	eve.signIn()
	eve.visit(404, path, nil)
	eve.visit(403, "~/budgets/"+team.String()+"/request", nil)
	mia.signIn()
	page, _ := mia.visit(200, path, nil)
	for _, want := range []string{"by 20.00 USD for this month", "50.00 USD per month", "Budget of <bdi>eng", "&lt;b&gt;a migration"} {
		if !strings.Contains(page, want) {
			t.Errorf("the manager's page lacks %q:\n%s", want, page)
		}
	}
	mia.visit(200, path+"/decide", url.Values{"choice": {"approve"}, "ballot": {regexp.MustCompile(`name="ballot" value="([^"]+)"`).FindStringSubmatch(page)[1]}})
	budgets := orPanic(cretov1.NewBudgetServiceClient(conn).GetBudget(t.Context(), &cretov1.GetBudgetRequest{Tenant: tenant[:]})).GetBudgets()
	if b := budgets[0]; b.GetLimit() != "70.00" || b.GetResetsAtNs() != opened.GetUntilNs() {
		t.Errorf("got %v, want 70.00 until %d", b, opened.GetUntilNs())
	}
	if got := orPanic(creto.DescribeApproval(t.Context(), conn, tenant, opened.GetRequestId())).GetDetail().GetOutcome(); got != "executed" {
		t.Errorf("the login reads the outcome %q, want executed", got)
	}

	bob.signIn()
	page, _ = bob.visit(200, "~/timeline?person="+person.String(), nil)
	for _, want := range []string{"2000.00 USD more", "Cancelled", "20.00 USD more", "Approved by"} {
		if !strings.Contains(strings.ToLower(page), strings.ToLower(want)) {
			t.Errorf("bob's timeline lacks %q:\n%s", want, page)
		}
	}

	trust := orPanic(verify.ParseTrust([]byte(orPanic(cretov1.NewLedgerServiceClient(read.conn).GetTrust(t.Context(), &cretov1.GetTrustRequest{})).GetTrust())))
	for id, wanted := range map[uint64][]string{
		opened.GetRequestId(): {"approved a raise of 20.00 USD", "The ledger performed it", "from their login", "asked as a team manager", "a migration"},
		typo.GetRequestId():   {"2000.00 USD", "was cancelled"},
	} {
		file := orPanic(approval.Fetch(t.Context(), read.conn, tenant, id, approval.FetchOptions{}))
		_, summary, err := approval.Verify(bytes.NewReader(file), trust, verify.Options{Now: r.clock.Now()})
		text := orPanic(summary, err).Headline() + strings.Join(summary.Lines(), "\n")
		for _, want := range wanted {
			if !strings.Contains(text, want) {
				t.Errorf("the evidence lacks %q:\n%s", want, text)
			}
		}
	}

	// The team's own budget goes to the admin, also when its manager asks.
	page, _ = mia.visit(200, "~/budgets/"+team.String()+"/request", url.Values{"budget": {"cost_usd/month"}, "amount": {"1000"}})
	if !strings.Contains(page, "Tenant admin") || !strings.Contains(page, "another person must decide") {
		t.Errorf("got %s, want a request that asks the admin", page)
	}

	ada.confirm("~/models/price", url.Values{"model": {"maple"}, "input": {"2"}, "output": {"8"}, "cache_read": {"1"}, "cache_write": {"2"}})
	ada.confirm("~"+ada.see(200, "~/prices", nil, `/prices/\w+/approve`), url.Values{})
	token := bob.login(200).Token
	r.callModel(token, "maple", 200)
	r.post("/inference/v1/chat/completions", token, `{"model":"maple","max_tokens":1,"messages":[{"role":"user","content":"[[fake ignore=limit output=5000 chunks=1]]"}]}`)
	r.await("the Models page to show the overrun", func() bool {
		page, _ := ada.visit(200, "~/models?q=maple", nil)
		return strings.Contains(page, "disabled: a call exceeded")
	})

	hard := authz.DefaultHard + `@id("cap") forbid (principal, action == Action::"quota.raise", resource) when { context.by > 100000000000 };`
	orPanic(0, read.submit(t.Context(), kind.Publish, &kind.PublishBody{Hard: hard}))
	refused("101", "USD", "rule cap")
	orPanic(ask("100", "USD"))
}
