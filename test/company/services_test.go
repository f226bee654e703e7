//go:build linux

package company

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const clusterIssuer = "https://k8s.example.org"

// services is a company whose refund agent runs in a pod.
type services struct {
	*company
	pod     *shell
	python  string
	finance *person
}

// TestServices follows the frameworks guide with real LangGraph. The service has only the JWT of its
// pod, and nobody exports a key.
func TestServices(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/guides/frameworks.md", "sdk/python")
	lane.Program(t, "grpcurl")
	s := &services{python: lane.FrameworkPython(t, "frameworks")}
	s.company = startCompany(t, size{people: len(cast), teams: 2}, func(c *company) {
		c.withoutKeys = true
		keys, err := c.directory.oidc.Keypair.JWKS()
		expect.NoError(t, err)
		c.operator.write(t, "k8s.jwks", string(keys))
		c.operator.edit(t, "node:\n", fmt.Sprintf("node:\n  workload_issuers: [{issuer: %q, jwks_file: %q}]\n", clusterIssuer, c.operator.path("k8s.jwks")))
	})
	s.followGuide(t)

	const (
		refunds = "refunds"
		edit    = "an edit while finance decides"
		budgets = "a model budget for each customer"
	)
	done := steps{}
	done.run(t, refunds, s.refundsCustomers)
	done.run(t, "MCP and gRPC", s.usesMCPAndGRPC, refunds)
	done.run(t, edit, s.isEdited)
	done.run(t, budgets, s.callsModelsForCustomers, refunds)
	done.run(t, "only its own customers", s.keepsToItsCustomers, refunds, edit, budgets)
	done.run(t, "a sub-agent", s.startsSubAgent, refunds, edit)
	done.run(t, "an invoice", s.billsCustomer, refunds)
	done.run(t, "a service from the console", s.isCreatedInConsole, refunds)
	done.run(t, "each refund once", s.paysEachRefundOnce)
	done.run(t, "new customers", s.meetsNewCustomers)
	done.run(t, "a failed job", s.resolvesFailedJob)
	done.run(t, "a narrower entry", s.isNarrowed, refunds, edit)
}

func (s *services) followGuide(t *testing.T) {
	h := readPage(t, "guides/frameworks")
	h.c = s.company
	h.people = map[string]*person{"admin": s.admin, "operator": {shell: s.operator.shell}}
	s.people["ada"].login(t)
	entry := "    " + strings.ReplaceAll(strings.TrimSpace(h.fenceOf(t, "yaml")), "\n", "\n    ")
	s.operator.edit(t, "teams:\n", "teams:\n  - name: support\n    group: support\n    budget: 1000USD/month\n"+entry+"\n")
	h.run(t, "creto meter define")
	if printed := h.run(t, "creto setup", "3 for each customer", "can create 10000 customers' accounts"); strings.Contains(printed, "no meter") {
		t.Errorf("setup warns about the guide's meter:\n%s", printed)
	}
	h.run(t, "creto policy publish")
	h.wantAllRun(t)

	s.finance = s.hireInto(t, "fay", "finance-approvers")
	s.finance.signIn(t)
	s.finance.acceptInvitation(t, s.admin.browser.Confirm(t, s.console("/people/"+s.finance.id+"/invite"), url.Values{}).Body)
	s.evidence.start(t, s.company, s.invite(t, "auditor", "auditor"))

	s.pod = s.newPod(t, "refunds")
	example := readFile(t, "../../sdk/python/examples/support_refund.py")
	if excerpt := h.fenceOf(t, "python"); !strings.Contains(example, excerpt) {
		t.Errorf("the example does not have the guide's excerpt:\n%s", excerpt)
	}
	s.pod.write(t, "agent.py", example)
	s.providers["anthropic"].SetPlan(proposeRefund)
}

// newPod returns a shell that has only the JWT of a Kubernetes service account.
func (s *services) newPod(t *testing.T, account string) *shell {
	identity, err := s.directory.oidc.Keypair.SignJWT(jwt.MapClaims{
		"iss": clusterIssuer, "aud": []string{s.url}, "sub": "system:serviceaccount:prod:" + account, "exp": time.Now().Add(time.Hour).Unix(),
		"kubernetes.io": object{"namespace": "prod", "serviceaccount": object{"name": account}},
	})
	expect.NoError(t, err)
	sdk, err := filepath.Abs("../../sdk/python")
	expect.NoError(t, err)
	pod := s.newShell("pod-"+account, "CRETO_API_URL="+s.url, "CRETO_TENANT="+s.tenant, "CRETO_IDENTITY_TOKEN_FILE=jwt",
		"PYTHONPATH="+sdk, devtest.BytecodeEnv(), "MODEL="+provider.Claude)
	pod.write(t, "jwt", identity)
	return pod
}

func (s *services) pythonIn(ctx context.Context, pod *shell, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.python, args...)
	cmd.Dir = pod.home
	cmd.Env = pod.with(devtest.BytecodeEnv()).env // compiling LangGraph takes longer than running the agent
	return cmd
}

// run gives a program a client of the SDK, and returns what it prints. attempt prints a call's error.
func (s *services) run(t *testing.T, pod *shell, program string) string {
	t.Helper()
	const start = "import creto\nclient = creto.Client()\n" +
		"def attempt(call):\n    try:\n        call()\n        print('ok')\n    except creto.CretoError as e:\n        print(type(e).__name__, e)\n"
	r := runCommand(t, pod.owner+"$ python\n"+program, s.pythonIn(t.Context(), pod, "-c", start+program))
	if r.code != 0 {
		t.Fatal(r)
	}
	return r.stdout
}

func (s *services) token(t *testing.T, pod *shell) string {
	t.Helper()
	return strings.TrimSpace(pod.creto(t, "auth", "token"))
}

// apply edits the set-up file and runs setup, which must then find nothing more to do.
func (s *services) apply(t *testing.T, from, to string, shown ...string) {
	t.Helper()
	s.operator.edit(t, from, to)
	wantText(t, s.operator.creto(t, "setup", "creto.yaml", "--yes"), shown...)
	wantText(t, s.operator.creto(t, "setup", "creto.yaml"), "matches")
}

func (s *services) refundsCustomers(t *testing.T) {
	printed, _ := s.refund(t, "acme", "small", 20)
	wantText(t, printed, "refunded 2000 cents to acme")

	_, request := s.refund(t, "acme", "large", 600)
	wantText(t, s.finance.decide(t, request, "approve"), "wants to refund 600.00 USD")
	printed, _ = s.refund(t, "acme", "large", 600)
	wantText(t, printed, "refunded 60000 cents to acme")
	s.evidence.verifyApproval(t, request, "fay@example.com")

	s.run(t, s.pod, `client.record({"refunds": 1}, customer="acme")`)
	printed, _ = s.refund(t, "acme", "fourth", 20)
	if printed != "agent: no refunds left\n" {
		t.Errorf("a fourth refund printed %q, want a refusal", printed)
	}
	wantText(t, s.pod.creto(t, "quota", "get", "customer:acme"), "refunds")
	shown := s.admin.creto(t, "agent", "show", "refunds") + s.admin.read(t, s.console("/budgets"))
	if !strings.Contains(shown, "each account below it has 3") || strings.Contains(strings.ReplaceAll(shown, ",", ""), "9223372036") {
		t.Errorf("want the limit for each customer, and no overall one:\n%s", shown)
	}
	printed, _ = s.refund(t, "globex", "other", 20)
	wantText(t, printed, "refunded 2000 cents to globex")
}

func (s *services) usesMCPAndGRPC(t *testing.T) {
	token := s.token(t, s.pod)
	bearer := roundTripper(func(r *http.Request) (*http.Response, error) {
		r.Header.Set("Authorization", "Bearer "+token)
		return s.transport.RoundTrip(r)
	})
	_, err := callTool(t.Context(), &mcp.StreamableClientTransport{Endpoint: s.url + "/mcp/wiki", HTTPClient: &http.Client{Transport: bearer}}, "whoami")
	expect.NoError(t, err)
	if calls := s.wiki.Calls(); calls != 1 {
		t.Errorf("the MCP tool ran %d times, want 1", calls)
	}

	call := exec.CommandContext(t.Context(), "grpcurl", "-cacert", s.operator.path("cluster/bundle.pem"), "-H", "authorization: Bearer "+token,
		"-d", `{"account_text": "customer:globex", "meter": "refunds"}`, s.hosts[0].grpcAddr(t), "creto.v1.MeterService/GetQuota")
	wantText(t, runCommand(t, "$ grpcurl", call).String(), `"limit": "3"`, `"remaining": "2"`)
	wantText(t, s.run(t, s.pod, `print(client.quotas("refunds", customer="acme")[0].remaining, "left")`), "0 left")
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	return f(r.Clone(r.Context()))
}

func (s *services) isEdited(t *testing.T) {
	agent := s.admin.creto(t, "agent", "list", "-q")
	running := s.modelsAt(s.hosts[0], s.token(t, s.pod))
	_, request := s.refund(t, "initech", "slow", 700)

	s.apply(t, "scope: [refund]", "scope: [refund, subagent.start]", "change the workload refunds")
	if after := s.admin.creto(t, "agent", "list", "-q"); after != agent {
		t.Errorf("the agents are %q after the edit, want %q", after, agent)
	}
	running.gpt(t, "Hello.").wantAnswer(t)

	// The restarted worker has a token under the new delegation.
	s.finance.decide(t, request, "approve")
	printed, _ := s.refund(t, "initech", "slow", 700)
	wantText(t, printed, "refunded 70000 cents to initech")
	s.evidence.verifyApproval(t, request)
}

func (s *services) callsModelsForCustomers(t *testing.T) {
	s.operator.edit(t, "create: 10000,", "create: 10000, budget: 1EUR/month,")
	wantText(t, s.operator.try(t, "setup", "creto.yaml", "--yes").stderr, "customers.budget", "the prices are in USD")
	s.apply(t, "1EUR", "1USD", "200.00 USD, 1.00 USD for each customer")
	models := s.modelsAt(s.hosts[0], s.token(t, s.pod))
	wantText(t, s.run(t, s.pod, `print(client.budgets(customer="hooli", or_default=True)[0].remaining, "left")`), "1.00 left") // before any usage
	const used = `print(*[client.budgets(customer=c, or_default=True)[0].used for c in ("hooli", "acme", "globex")])`
	before := strings.Fields(s.run(t, s.pod, used)) // the agent's own calls
	as := func(customer string) modelClient {
		m := models
		m.header = "Creto-Customer: " + customer
		return m
	}
	for range 3 { // the later calls use spares
		as("hooli").gpt(t, "Hello.").wantAnswer(t)
		as("acme").gpt(t, "Hello.").wantAnswer(t)
	}
	expect.Eventually(t, "each customer is charged its own calls", func() error {
		printed := s.run(t, s.pod, fmt.Sprintf(`from decimal import Decimal
hooli, acme, globex = [client.budgets(customer=c, or_default=True)[0].used for c in ("hooli", "acme", "globex")]
print(0 < hooli == acme - Decimal(%q), globex == Decimal(%q), hooli, acme, globex)`, before[1], before[2]))
		if !strings.HasPrefix(printed, "True True") {
			return fmt.Errorf("got %s, after %s", printed, before)
		}
		return nil
	})

	s.admin.change(t, "budget set customer:hooli 0USD/month")
	expect.Until(t, "the customer's budget refuses", func() bool { return as("hooli").gpt(t, "Hello.").status != http.StatusOK })
	as("hooli").gpt(t, "Hello.").want(t, http.StatusBadRequest, `The budget of customer \"hooli\"`, "creto budget raise")
	as("acme").gpt(t, "Hello.").wantAnswer(t)
	models.gpt(t, "Hello.").wantAnswer(t)
	as("two words").gpt(t, "Hello.").want(t, http.StatusBadRequest, "invalid customer ID")

	// The workload's own budget is in the same quota as that of each customer.
	s.admin.change(t, "budget set refunds 300USD/month --remove each", "|Limit of each account below|1.00 USD|not set|")
	wantText(t, s.operator.creto(t, "setup", "creto.yaml", "--yes"), "300.00 USD, 1.00 USD for each customer")
	s.admin.change(t, "budget set refunds 200USD/month") // as in the file

	person := s.modelsAt(s.hosts[0], s.people["ada"].token)
	person.header = "Creto-Customer: acme"
	person.gpt(t, "Hello.").want(t, http.StatusBadRequest, "the token cannot name a customer")
}

func (s *services) keepsToItsCustomers(t *testing.T) {
	// The agent has created four accounts.
	s.apply(t, "create: 10000", "create: 5")
	team := strings.TrimSpace(s.admin.creto(t, "account", "list", "-o", "json"))
	research := find(t, team, `"id": "(\w+)",[^}]*"name": "research"`)
	printed := s.run(t, s.pod, fmt.Sprintf(`
attempt(lambda: client.reserve("refunds", 1, customer="a/b?c").settle(1))
print(client.quotas("refunds", customer="a/b?c")[0].used)
attempt(lambda: client.record({"refunds": 1}, customer="sixth"))
attempt(lambda: client.quotas(customer="sixth"))
other = creto.Client(account=%q)
attempt(lambda: other.record({"refunds": 1}))
attempt(lambda: other.reserve("refunds", 1))
attempt(lambda: other.quotas())
`, research))
	find(t, printed, `^ok\n1\nInvalidRequestError .*limit of 5 accounts.*\nNotFoundError .*\n(DeniedError .*\n){3}$`)

	// A CloudEvent's subject is a customer too, and is never charged to the agent in its place.
	post := func(subject string) reply {
		events := modelClient{transport: s.transport, url: s.url + "/v1", key: s.token(t, s.pod)}
		return events.post(t, "/events", object{"specversion": "1.0", "source": "app", "id": subject, "type": "refunds", "subject": subject, "data": object{"refunds": 1}})
	}
	post("globex").want(t, http.StatusOK)
	wantText(t, post("sixth").body, "limit of 5 accounts")
	wantText(t, s.run(t, s.pod, `print(client.quotas("refunds", customer="globex")[0].used, "used")`), "2 used")
	s.apply(t, "create: 5", "create: 10000")
}

func (s *services) startsSubAgent(t *testing.T) {
	printed := s.run(t, s.pod, `
checker = client.subagent("checker", ["inference.*"], budget="2USD/day")
print(checker.api_key())
attempt(lambda: checker.request_approval("refund", {"customer": "acme", "amount": 1}))
attempt(lambda: checker.record({"refunds": 1}, customer="acme"))
attempt(lambda: checker.subagent("deeper", ["inference.*"]).api_key())
attempt(lambda: client.subagent("payer", ["wire"]).api_key())
attempt(lambda: client.subagent("meter", ["usage", "subaccount.charge"]).record({"checks": 1}, customer="acme"))
print([str(b.limit) for b in checker.budgets() if b.level == "delegation"])
print(client.subagent("clerk", ["refund"]).request_approval("refund", {"customer": "acme", "amount": 90000}).id)
`)
	find(t, printed, `\nDeniedError .*\nInvalidRequestError .*\nAuthenticationError .*subagent.start.*\nAuthenticationError .*lacks "wire".*\nok\n\['2.00'\]\n`)
	checker := s.modelsAt(s.hosts[0], strings.Fields(printed)[0])
	checker.gpt(t, "Hello.").wantAnswer(t)
	wantText(t, s.admin.creto(t, "agent", "list"), "refunds:checker", "refunds:clerk")

	request := find(t, printed, `(\d+)\n$`)
	wantText(t, s.finance.decide(t, request, "approve"), "refunds:clerk")
	s.evidence.verifyApproval(t, request, "ada@example.com")

	// A sub-agent evades neither a rule about its parent nor its parent's total.
	parent := find(t, s.admin.creto(t, "agent", "list"), `(?m)^refunds +(\w+)`)
	s.admin.write(t, "totals.yaml", "- {name: all_refunds, operations: [refund], amount: amount, scope: agent, window: 24h}")
	s.admin.write(t, "more.cedar", readFile(t, s.admin.path("soft.cedar"))+`
@id("daily") @oversight("group.finance-approvers") @amount("amount: USD, scale 2")
forbid (principal, action == Action::"refund", resource) when { context.totals.all_refunds > 70000 };
@id("not-hooli") @oversight("group.finance-approvers")
forbid (principal == Agent::"`+parent+`", action == Action::"refund", resource) when { context.customer == "hooli" };`)
	s.admin.change(t, "policy publish --soft more.cedar --totals totals.yaml")
	printed = s.run(t, s.pod, `
for name, customer, amount in ("a", "hooli", 1), ("b", "stark", 40000), ("c", "wayne", 40000):
    with client.subagent(name, ["refund"]) as clerk:
        print(clerk.request_approval("refund", {"customer": customer, "amount": amount}, record=True).outcome)
`)
	find(t, printed, `^pending\nallowed\npending\n$`)
	wantText(t, s.finance.read(t, s.console("/approvals/"+strings.Fields(s.admin.creto(t, "approval", "list", "-q"))[0])), "800.01 USD")

	s.admin.change(t, "identity suspend refunds", "This stops the workload refunds.")
	expect.Until(t, "the sub-agent stops with its parent", func() bool { return checker.gpt(t, "Hello.").status != http.StatusOK })
	s.admin.change(t, "identity resume refunds")
}

func (s *services) billsCustomer(t *testing.T) {
	admin := s.admin
	admin.change(t, "customer create customer:acme --name Acme --currency USD")
	from := time.Now().UTC().Format(time.RFC3339Nano)
	models := s.modelsAt(s.hosts[0], s.token(t, s.pod))
	models.header = "Creto-Customer: acme"
	s.providers["openai"].SetPlan(func(string, []byte) provider.Script { return provider.Script{Output: 5000} })
	defer s.providers["openai"].SetPlan(proposeCommands)
	models.gpt(t, "Write at length.", object{"max_tokens": 5000}).wantAnswer(t)
	charged := regexp.MustCompile(`total +0\.0*[1-9]`)
	expect.Until(t, "the call is settled", func() bool {
		return charged.MatchString(admin.try(t, "invoice", "make", "--customer", "Acme", "--from", from).stdout)
	})
	to := time.Now().UTC().Format(time.RFC3339Nano)
	admin.creto(t, "invoice", "make", "--customer", "Acme", "--from", from, "--to", to, "--out", "acme.json")
	admin.change(t, "invoice issue acme.json")
	customer := s.newShell("acme")
	admin.creto(t, "invoice", "download", "acme.json", "--out", customer.home)
	customer.write(t, "trust.txt", readFile(t, s.operator.path("cluster/trust.txt")))
	find(t, customer.creto(t, "invoice", "verify", "INV-000001.json", "--trust", "trust.txt"), `(?s)`+charged.String()+`.*verdict +pass`)
	wantText(t, readFile(t, customer.path("INV-000001.json")), provider.GPT)
}

func (s *services) isCreatedInConsole(t *testing.T) {
	wantText(t, s.admin.read(t, s.console("/agents/new")), "A workload's JWT from "+clusterIssuer)
	form := url.Values{"name": {"digest"}, "team": {"support"}, "days": {"90"}, "subject": {"system:serviceaccount:prod:digest"}, "passkey": {"prepare"}}
	s.admin.wantRefused(t, s.console("/agents"), form, "Choose the workload's issuer")
	form.Del("passkey")
	form.Set("issuer", clusterIssuer)
	page := s.admin.browser.Confirm(t, s.console("/agents"), form).Body
	wantText(t, page, "it has no API key", "CRETO_TENANT="+s.tenant)
	if strings.Contains(page, "creto-api-") {
		t.Errorf("the page shows a key:\n%s", page)
	}
	pod := s.newPod(t, "digest")
	s.modelsAt(s.hosts[0], s.token(t, pod)).gpt(t, "Hello.").wantAnswer(t)
	find(t, s.run(t, pod, `attempt(lambda: client.record({"refunds": 1}, customer="acme"))`), `^InvalidRequestError `)
}

func (s *services) isNarrowed(t *testing.T) {
	const action = `"refund", {"customer": "acme", "amount": 80000}`
	request := strings.TrimSpace(s.run(t, s.pod, "print(client.request_approval("+action+").id)"))
	s.finance.decide(t, request, "approve")
	child := s.modelsAt(s.hosts[0], strings.TrimSpace(s.run(t, s.pod, `print(client.subagent("checker", ["inference.*"]).api_key())`)))

	s.apply(t, "scope: [refund, subagent.start]", "scope: [lookup]")
	claim := "attempt(lambda: client.claim_approval(" + request + `, {"customer": "acme", "amount": 80000}))`
	wantText(t, s.run(t, s.pod, claim), "current delegation does not cover the action")

	s.apply(t, ", quotas: {refunds: 3/day}", "", "remove the limit of the workload refunds for refunds/day")
	wantText(t, s.run(t, s.pod, `attempt(lambda: client.record({"refunds": 1}, customer="acme"))`), "ok")

	s.admin.write(t, "empty.cedar", "// permit (principal, action, resource);\n")
	s.admin.start(t, "policy", "publish", "--prune", "--hard", "empty.cedar").wantEnd(t, 2, "no person could publish again")

	child.gpt(t, "Hello.").wantAnswer(t)
	s.admin.change(t, "workload unbind refunds")
	expect.Until(t, "the sub-agent's token ends with the binding", func() bool { return child.gpt(t, "Hello.").status != http.StatusOK })
}
