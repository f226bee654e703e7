//go:build linux

package company

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/internal/expect"
)

// payments is a payment provider that pays once for each idempotency key.
type payments struct {
	mu      sync.Mutex
	results map[string]int // HTTP status by key
	paid    []string       // "customer order amount"
	decline bool           // the next new key
	// outage, if set, runs at the next request, which is then answered with an error and not paid.
	outage func()
	// loseAnswer, if set, runs after the next payment, which is then answered with an error.
	loseAnswer func()
}

func (p *payments) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var refund struct {
		Customer, Order string
		Amount          int
	}
	key := r.Header.Get("Idempotency-Key")
	if err := json.NewDecoder(r.Body).Decode(&refund); err != nil || key == "" {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.outage != nil:
		p.outage()
		p.outage = nil
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	case p.results[key] != 0:
	case p.decline:
		p.decline = false
		p.results[key] = http.StatusPaymentRequired
	default:
		p.results[key] = http.StatusOK
		p.paid = append(p.paid, fmt.Sprint(refund.Customer, " ", refund.Order, " ", refund.Amount))
		if p.loseAnswer != nil {
			p.loseAnswer()
			p.loseAnswer = nil
			w.WriteHeader(http.StatusBadGateway)
			return
		}
	}
	w.WriteHeader(p.results[key])
}

func (p *payments) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
}

const refundPrices = `id: refund-fees
currency: USD
effective: 2026-01-01
charges:
  - {id: refunds, meter: refunds, tiers: [{price: 0.50}]}
`

// refundDesk serves one customer, Soylent, who may have five refunds a day.
type refundDesk struct {
	*services
	payments *payments
	pod      *shell
	want     []string // payments
}

// paysEachRefundOnce runs the guide's agent through a company's second week. Each refund is paid
// once, and the customer's quota and invoice equal the payments. The example's own tests, in
// sdk/python/tests/approvals, have more cases.
func (s *services) paysEachRefundOnce(t *testing.T) {
	d := &refundDesk{services: s, payments: &payments{results: map[string]int{}}}
	server := httptest.NewServer(d.payments)
	defer server.Close()
	d.pod = s.pod.with("CUSTOMER=soylent", "PAYMENTS_URL="+server.URL)

	admin := s.admin
	admin.change(t, "policy publish --soft soft.cedar --remove daily --remove not-hooli --remove all_refunds")
	publishSellingPrices(t, s.company, s.hireInto(t, "flora", "fin"), "refund-fees", refundPrices)
	admin.change(t, "quota set refunds/customer:soylent refunds 5 --period day")
	admin.change(t, "budget set customer:soylent 5USD/month")
	admin.change(t, "customer create customer:soylent --name Soylent --currency USD")
	earlier := admin.creto(t, "approval", "list", "--state", "pending", "-q")
	from := time.Now().UTC().Format(time.RFC3339Nano)

	done := steps{}
	const replicas, crash, denial, total = "two replicas", "a crash", "a denial", "the total"
	done.run(t, denial, d.keepsDenial)
	done.run(t, replicas, d.paysOnceWithReplicas)
	done.run(t, crash, d.restartsAfterPayment, replicas)
	done.run(t, total, d.paysApprovedAtNextMessage, replicas, crash)
	done.run(t, "a declined payment", d.reportsDecline, total)
	done.run(t, "a kill switch", d.obeysKillSwitch, total)
	done.needAll(t)

	printed, request := d.ask(t, "Refund 900 USD for order Z9.")
	if request != "" || !strings.Contains(printed, "no refunds left") {
		t.Errorf("a refund beyond the quota printed %q, want a refusal without a request", printed)
	}
	d.wantCounted(t, 0)
	if pending := admin.creto(t, "approval", "list", "--state", "pending", "-q"); pending != earlier {
		t.Errorf("got the pending requests %q, want %q", pending, earlier)
	}
	invoice := admin.creto(t, "invoice", "make", "--customer", "Soylent", "--from", from, "--book", "refund-fees")
	find(t, invoice, `(?m)^total +2\.50$`)
	// Only the model's calls draw on the customer's budget.
	find(t, s.run(t, d.pod, `print(client.budgets(customer="soylent")[0].used)`), `^0\.[0-4]\d*[1-9]\n`)
}

func (d *refundDesk) ask(t *testing.T, message string) (printed, request string) {
	t.Helper()
	return d.startAgent(t, d.pod, message).wait(t, 0)
}

// approved asks for a refund that needs finance, who approve it after the agent has ended.
func (d *refundDesk) approved(t *testing.T, message string) (request string) {
	t.Helper()
	printed, request := d.ask(t, message)
	if request == "" {
		t.Fatalf("%s: got %q, want a request", message, printed)
	}
	d.finance.decide(t, request, "approve")
	return request
}

func (d *refundDesk) wantOutcome(t *testing.T, request, want string) {
	t.Helper()
	find(t, d.admin.creto(t, "approval", "show", request, "-o", "json"), `"outcome": *"`+want+`"`)
}

// runSchedule runs the agent without a message, a customer or a model.
func (d *refundDesk) runSchedule(t *testing.T, code int) {
	t.Helper()
	pod := d.pod.with() // a copy
	pod.env = slices.DeleteFunc(pod.env, func(v string) bool {
		return strings.HasPrefix(v, "CUSTOMER=") || strings.HasPrefix(v, "MODEL=")
	})
	d.startAgent(t, pod).wait(t, code)
}

// wantCounted compares the provider's payments with d.want and with the quota, of which a number of
// units is still reserved.
func (d *refundDesk) wantCounted(t *testing.T, reserved int) {
	t.Helper()
	var paid []string
	d.payments.set(func() { paid = slices.Clone(d.payments.paid) })
	if !slices.Equal(paid, d.want) {
		t.Errorf("got the payments %q, want %q", paid, d.want)
	}
	got := d.run(t, d.pod, `quota, = client.quotas("refunds", customer="soylent"); print(quota.used, quota.reserved)`)
	if want := fmt.Sprintln(len(d.want)-reserved, reserved); got != want {
		t.Errorf("got %q used and reserved, want %q", got, want)
	}
}

func (d *refundDesk) keepsDenial(t *testing.T) {
	for _, message := range []string{"Refund 600 USD for order E5.", "Refund 500 USD for order #e5."} {
		printed, request := d.ask(t, message)
		if request == "" {
			t.Fatalf("%s: got %q, want a request", message, printed)
		}
		d.finance.decide(t, request, "deny")
	}
	d.wantCounted(t, 0)
}

func (d *refundDesk) paysOnceWithReplicas(t *testing.T) {
	const message = "Refund 400 USD for order A1."
	for _, agent := range []*refundAgent{d.startAgent(t, d.pod, message), d.startAgent(t, d.pod, message)} {
		printed, _ := agent.wait(t, 0)
		wantText(t, printed, "is paid")
	}
	printed, _ := d.ask(t, message)
	wantText(t, printed, "agent: No new refund")
	d.want = append(d.want, "soylent a1 40000")
	d.wantCounted(t, 0)
}

// restartsAfterPayment kills the agent between a payment and its settlement.
func (d *refundDesk) restartsAfterPayment(t *testing.T) {
	var agent *refundAgent
	d.payments.set(func() { // the provider waits for the hook
		agent = d.startAgent(t, d.pod, "Refund 30 USD for order D4.")
		d.payments.loseAnswer = func() { _ = agent.cmd.Process.Kill() }
	})
	agent.wait(t, -1)
	d.want = append(d.want, "soylent d4 3000")
	d.wantCounted(t, 1)

	d.runSchedule(t, 0)
	d.wantCounted(t, 0)
	printed, _ := d.ask(t, "Where is my money for order D4?")
	wantText(t, printed, "agent: is paid")
}

// paysApprovedAtNextMessage asks for a small refund that takes the customer's total over 500 USD.
func (d *refundDesk) paysApprovedAtNextMessage(t *testing.T) {
	request := d.approved(t, "Refund 80 USD for order B2.")
	printed, _ := d.ask(t, "Any news?")
	wantText(t, printed, "refunded 8000 cents to soylent")
	d.wantOutcome(t, request, "executed")
	d.want = append(d.want, "soylent b2 8000")
	d.wantCounted(t, 0)
}

func (d *refundDesk) reportsDecline(t *testing.T) {
	const message = "Refund 700 USD for order G7."
	request := d.approved(t, message)
	d.payments.set(func() { d.payments.outage = func() {} })
	d.runSchedule(t, 1)
	d.wantOutcome(t, request, "claimed")

	d.payments.set(func() { d.payments.decline = true })
	d.runSchedule(t, 0)
	d.wantOutcome(t, request, "failed")
	d.evidence.verifyApproval(t, request, "failed")
	d.wantCounted(t, 0)

	d.approved(t, message)
	d.runSchedule(t, 0)
	d.want = append(d.want, "soylent g7 70000")
	d.wantCounted(t, 0)
}

func (d *refundDesk) obeysKillSwitch(t *testing.T) {
	request := d.approved(t, "Refund 10 USD for order H8.")
	d.payments.set(func() { d.payments.outage = func() {} })
	d.runSchedule(t, 1) // it is now claimed and reserved

	d.admin.change(t, "kill-switch set refunds")
	d.runSchedule(t, 1)
	d.wantOutcome(t, request, "claimed")

	d.admin.change(t, "kill-switch clear refunds")
	d.runSchedule(t, 0)
	d.want = append(d.want, "soylent h8 1000")
	d.wantCounted(t, 0)
}

// meetsNewCustomers sends the first usage of 16 customers at a time, while a known one is served. It
// uses no SDK, which would hide a failure by retrying.
func (s *services) meetsNewCustomers(t *testing.T) {
	find(t, s.run(t, s.pod, `attempt(lambda: client.quotas("refunds", customer="new-0-0"))`), `^NotFoundError .*has no account yet`)
	wantText(t, s.pod.try(t, "quota", "get", "customer:new-0-0").stderr, "has no account yet", "customer-or-default:new-0-0")
	const limits = `print([(q.limit, q.used, q.remaining) for q in client.quotas("refunds", customer="new-0-0", or_default=True)])`
	wantText(t, s.run(t, s.pod, limits), "[(3, 0, 3)]")
	find(t, s.pod.creto(t, "quota", "get", "customer-or-default:new-0-0"), `refunds +day +block +3 `)
	wantText(t, s.pod.creto(t, "budget", "get", "customer-or-default:new-0-0"), "200.00")
	if accounts := s.admin.creto(t, "account", "list"); strings.Contains(accounts, "new-0-0") {
		t.Errorf("a read has created an account:\n%s", accounts)
	}

	token := s.token(t, s.pod)
	record := func(id, customer, meter string) {
		event := fmt.Sprintf(`{"specversion": "1.0", "source": "app", "id": %q, "type": %q, "subject": %q, "data": {%[2]q: 1}}`, id, meter, customer)
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.url+"/v1/events", strings.NewReader(event))
		if err != nil {
			t.Error(err)
			return
		}
		request.Header = http.Header{"Authorization": {"Bearer " + token}, "Content-Type": {"application/json"}}
		response, err := s.transport.RoundTrip(request)
		if err != nil {
			t.Error(err)
			return
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			t.Errorf("usage of %s: got status %s", customer, response.Status)
		}
	}
	var wg sync.WaitGroup
	for worker := range 16 {
		wg.Go(func() {
			for i := range 8 {
				customer := fmt.Sprintf("new-%d-%d", worker, i)
				record(customer, customer, "refunds")
				record("known-"+customer, "new-0-0", "lookups")
			}
		})
	}
	wg.Wait()
	wantText(t, s.run(t, s.pod, limits), "[(3, 1, 2)]")
	var accounts []struct{ Name string }
	expect.NoError(t, json.Unmarshal([]byte(s.admin.creto(t, "account", "list", "-o", "json")), &accounts))
	accounts = slices.DeleteFunc(accounts, func(a struct{ Name string }) bool { return !strings.HasPrefix(a.Name, "customer:new-") })
	if len(accounts) != 16*8 {
		t.Errorf("got %d new accounts, want %d", len(accounts), 16*8)
	}
}
