//go:build linux

package company

import (
	"context"
	"io"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/creto-systems/creto/test/fakes/stripe"
	"github.com/creto-systems/creto/test/internal/expect"
)

// This file has the guides in which an admin sets up a program that then uses its own credentials.

// call sends an HTTP request that must succeed, and returns the response's body.
func (g *guideReader) call(transport http.RoundTripper, method, url, token, body string) string {
	g.t.Helper()
	req, err := http.NewRequestWithContext(g.t.Context(), method, url, strings.NewReader(body))
	expect.NoError(g.t, err)
	req.Header.Set("Content-Type", "application/json")
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := transport.RoundTrip(req)
	expect.NoError(g.t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	expect.NoError(g.t, err)
	if resp.StatusCode >= http.StatusMultipleChoices {
		g.t.Fatalf("%s %s: got %s, want success:\n%s", method, url, resp.Status, text)
	}
	return string(text)
}

func (g *guideReader) readToken(name string) string {
	return strings.TrimSpace(readFile(g.t, g.admin.path(name)))
}

func (g *guideReader) migrate() {
	t, c := g.t, g.admin.company
	book := "id: standard\nkind: sales\ncurrency: EUR\neffective: 1970-01-01T00:00:00Z\ncharges:\n  - {id: tokens, meter: tokens_total, tiers: [{price: 2, per: 1000}]}\n"
	g.admin.write(t, "standard.yaml", book)
	g.deputy.write(t, "standard.yaml", book)
	g.change("price publish standard.yaml")
	g.deputy.change(t, "price approve standard.yaml")

	g.change("meter define tokens_total --unit token --kind prompt --property $.usage.totalTokens --group-by model")
	g.change("account create --type org --name initech")
	g.change("customer create initech --currency EUR --name Initech --external-id customer-1")
	g.change("plan set basic --currency EUR --fee base=9.00")
	g.change("subscription create Initech basic --external-id sub-1")
	g.change("quota set initech tokens_total 10000 --period month")
	g.run("customer unassigned")
	g.change("identity create --type service --name app --out app.key --plain")
	g.change("token create --agent app --out service-token")
	g.change("token create --role billing --ttl 8760h --out billing-token")

	key := g.readToken("service-token") + ":" + g.readToken("billing-token")
	g.call(c.transport, http.MethodPost, c.url+"/openmeter/api/v1/events", key, `{"specversion": "1.0", "id": "1",
		"source": "app", "type": "prompt", "subject": "customer-1", "data": {"usage": {"totalTokens": 1500}}}`)
	balance := g.call(c.transport, http.MethodGet, c.url+"/openmeter/api/v1/customers/customer-1/entitlements/tokens_total/value", key, "")
	wantText(t, balance, `"balance":8500`)
	usage := g.call(c.transport, http.MethodGet, c.url+"/lago/api/v1/customers/customer-1/current_usage?external_subscription_id=sub-1", key, "")
	wantText(t, usage, `"amount_cents":300`)
}

// stripeSettings is the Stripe guide's part of the set-up file, with the URL of a fake.
const stripeSettings = `node:
  stripe:
    - {key_file: stripe.key, webhook_secret_file: stripe.webhook, grace_period: 72h, url: %q}
`

func (g *guideReader) stripe(payments *stripe.Server) {
	t, c := g.t, g.admin.company
	for _, h := range c.hosts {
		h.write(t, "data/stripe.key", stripe.Key)
		h.write(t, "data/stripe.webhook", "whsec_test")
	}
	payments.Entitle("cus_example123", "trial")

	g.change("account create --type org --name hooli")
	g.change("customer create hooli --currency EUR --name Hooli")
	g.change("stripe set --meter llm_tokens_input=input_tokens --feature trial=llm_tokens_input/month/100000")
	g.change("stripe link Hooli cus_example123")
	g.run("stripe show", "input_tokens")
	expect.Until(t, "the leader has fetched the entitlement", func() bool {
		return strings.Contains(g.run("stripe customers"), "trial")
	})
	g.run("stripe sent")
	g.run("stripe problems")

	// The cluster's URL serves the webhook, which refuses an unsigned event.
	client := http.Client{Transport: c.transport}
	resp, err := client.Post(c.url+"/hooks/stripe/"+c.tenant, "application/json", strings.NewReader("{}"))
	expect.NoError(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusBadRequest {
		t.Errorf("an unsigned webhook got %s, want 400", resp.Status)
	}
}

// startSidecar runs `creto enforce` as an agent until the test ends, and returns a function that posts to it.
func (g *guideReader) startSidecar(agent string, flags ...string) (post func(path, body string) string) {
	t := g.t
	dir := agent + "-sidecar"
	cmd := g.admin.command(context.Background(), append([]string{"enforce", "--agent", agent, "--dir", dir}, flags...)...)
	g.ran = append(g.ran, "enforce")
	cmd.Stderr = t.Output()
	expect.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(os.Interrupt) // Wait reports a process that has already ended
		expect.NoError(t, waitOrKill(cmd))
	})
	socket := g.admin.path(dir + "/enforcer.sock")
	// The socket's file exists before the sidecar listens on it.
	expect.Eventually(t, "the sidecar listens", func() error {
		conn, err := new(net.Dialer).DialContext(t.Context(), "unix", socket)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	return func(path, body string) string {
		t.Helper()
		return g.call(transport, http.MethodPost, "http://localhost"+path, "", body)
	}
}

func (g *guideReader) enforcer() {
	g.change("agent create spender --quota tokens=1000/day")
	post := g.startSidecar("spender")
	wantText(g.t, post("/v1/spend", `{"meter":"tokens","n":900}`), `"allow"`)
	wantText(g.t, post("/v1/spend", `{"meter":"tokens","n":200}`), `"deny"`)
	g.run("enforce status --dir spender-sidecar")
}

// pipe runs a command that reads a text from its standard input, and returns its standard output.
func (g *guideReader) pipe(text, command string) string {
	g.t.Helper()
	g.ran = append(g.ran, command)
	cmd := g.admin.command(g.t.Context(), strings.Fields(command)...)
	cmd.Stdin = strings.NewReader(text)
	r := runCommand(g.t, g.admin.owner+"$ creto "+command, cmd)
	if r.code != 0 {
		g.t.Fatal(r)
	}
	return strings.TrimSpace(r.stdout)
}

func (g *guideReader) messaging() {
	const draft = "Please review draft 7"
	g.change("agent create writer")
	g.change("agent create editor")
	g.run("message init --agent writer")
	fingerprint := g.run("message init --agent editor -q")
	id := g.pipe(draft, "message send --agent writer --to editor -q")
	g.run("message receive --agent editor --no-ack", draft)
	g.run("message ack " + id + " --agent editor")
	g.run("message status "+id+" --agent writer", "acknowledged")
	g.pipe(draft, "message disclose "+id+" --agent editor --out draft.creto-message")
	g.run("verify draft.creto-message --trust trust.txt")
	g.run("message accept-keys editor " + fingerprint + " --agent writer")
	g.run("usage cost --by-chain --agent writer")
	g.run("usage prove --by-chain --book models --out chains.creto-cost")
	g.run("verify chains.creto-cost --trust trust.txt")

	post := g.startSidecar("writer", "--messages", "--trust", "trust.txt")
	id = find(g.t, post("/v1/messages/send", `{"to":"editor","text":"hello"}`), `"id": *"(\d+)"`)
	g.run("message receive --agent editor", "hello")
	g.pipe("hello", "message disclose "+id+" --agent editor --out hello.proof")
	g.run("verify hello.proof --trust trust.txt")
}

const paidTotal = `
- {name: paid, operations: [pay], amount: amount, group_by: [payee], scope: person, window: 24h}
`

const paidRule = `
@id("over-250-euros-to-one-payee") @oversight("manager")
forbid (principal, action == Action::"pay", resource) when { context.totals.paid > 25000 };
`

// totals extends the payments starter, which the policies guide has written.
func (g *guideReader) totals() {
	t, admin := g.t, g.admin
	admin.write(t, "policy/totals.yaml", paidTotal)
	admin.write(t, "policy/soft.cedar", readFile(t, admin.path("policy/soft.cedar"))+paidRule)
	admin.write(t, "policy/chains.yaml", strings.ReplaceAll(readFile(t, admin.path("policy/chains.yaml")), "dev-approver", "deputy@example.com"))
	g.change("policy publish --dir policy", "over-250-euros-to-one-payee")
	g.change("agent create buyer --scope pay")

	const payment = ` --agent buyer --params {"amount":9900,"currency":"EUR","payee":"acme"}`
	g.exit(7, "approval request pay invoice:1"+payment)
	g.exit(7, "approval request pay invoice:2"+payment)
	request := g.run("approval request pay invoice:3 -q" + payment)
	g.deputy.decide(t, request, "approve")
	g.run("approval claim " + request + " --agent buyer")

	request = g.run("approval request pay invoice:4 -q" + payment)
	g.change("approval cancel "+request, "Cancel the approval request "+request)
	wantText(t, g.run("approval show "+request), "cancelled")
}

func (g *guideReader) callTokens() {
	t, admin := g.t, g.admin
	g.change("agent create cashier --scope pay")
	g.change("approver set deputy@example.com --group finance")
	admin.write(t, "soft.cedar", `@id("over-100-euros") @oversight("finance")
forbid (principal, action == Action::"pay", resource) when { context.amount > 10000 };`)
	admin.write(t, "chains.yaml", "[{name: finance, steps: [{groups: [finance], approve: 1, timeout: 4h}]}]")
	g.change("policy publish --soft soft.cedar --chains chains.yaml --remove over-250-euros-to-one-payee --remove paid", "over-100-euros")

	c := admin.company
	g.run("env", "CRETO_TENANT", c.url)
	wantText(t, g.call(c.transport, http.MethodGet, c.url+"/oauth/tenants/"+c.tenant+"/jwks", "", ""), `"issuer"`)

	var env []string
	for line := range strings.Lines(g.run("agent env cashier --api")) {
		if assignment, ok := strings.CutPrefix(strings.TrimSpace(line), "export "); ok {
			env = append(env, strings.ReplaceAll(assignment, "'", ""))
		}
	}
	cashier := admin.with(env...)
	request := strings.TrimSpace(cashier.start(t, "approval", "request", "pay", "payments", "--params", `{"amount":60000,"currency":"EUR"}`, "-q").wantEnd(t, 0))
	g.deputy.decide(t, request, "approve")
	var claim struct {
		CallToken    string `json:"call_token"`
		FencingToken string `json:"fencing_token"`
	}
	cashier.cretoJSON(t, &claim, "approval", "claim", request, "--call-token")
	if claim.CallToken == "" {
		t.Error("the claim has no call token")
	}
	cashier.creto(t, "approval", "report", request, "--token", claim.FencingToken)
	g.ran = append(g.ran, "approval claim", "approval report")
}
