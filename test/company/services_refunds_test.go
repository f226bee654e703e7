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

// refundDesk serves one customer, Soylent, who may have seven refunds a day.
type refundDesk struct {
	*services
	payments *payments
	pod      *shell
	want     []string // payments
}

// paysEachRefundOnce runs the guide's agent through a company's second week. Each refund is paid
// once, and the customer's quota and invoice equal the payments.
func (s *services) paysEachRefundOnce(t *testing.T) {
	d := &refundDesk{services: s, payments: &payments{results: map[string]int{}}}
	server := httptest.NewServer(d.payments)
	defer server.Close()
	d.pod = s.pod.with("CUSTOMER=soylent", "PAYMENTS_URL="+server.URL)

	admin := s.admin
	admin.change(t, "policy publish --soft soft.cedar --remove daily --remove not-hooli --remove refunded")
	publishSellingPrices(t, s.company, s.hireInto(t, "flora", "fin"), "refund-fees", refundPrices)
	admin.change(t, "quota set refunds/customer:soylent refunds 7 --period day")
	admin.change(t, "budget set customer:soylent 5USD/month")
	admin.change(t, "customer create customer:soylent --name Soylent --currency USD")
	earlier := admin.creto(t, "approval", "list", "--state", "pending", "-q")
	from := time.Now().UTC().Format(time.RFC3339Nano)

	done := steps{}
	const edit, failure, correction, restart = "a rule's edit", "a failed payment", "a correction", "a restart"
	done.run(t, edit, d.outlivesRuleEdit)
	done.run(t, failure, d.retriesFailedPayment, edit)
	done.run(t, correction, d.isCorrected, edit, failure)
	done.run(t, "never mind", d.isWithdrawn)
	done.run(t, "a new message after a crash", d.reportsAfterCrash, edit, failure, correction)
	done.run(t, "a kill switch", d.obeysKillSwitch)
	done.run(t, restart, d.restartsAfterPayment, edit, failure, correction)
	done.needAll(t)

	printed, request := d.ask(t, "fifth", "Refund 900 USD for order E5.")
	if request != "" || !strings.Contains(printed, "no refunds left") {
		t.Errorf("a refund beyond the quota printed %q, want a refusal without a request", printed)
	}
	d.wantCounted(t, 0)
	if pending := admin.creto(t, "approval", "list", "--state", "pending", "-q"); pending != earlier {
		t.Errorf("got the pending requests %q, want %q", pending, earlier)
	}
	invoice := admin.creto(t, "invoice", "make", "--customer", "Soylent", "--from", from, "--book", "refund-fees")
	find(t, invoice, `(?m)^total +3\.50$`)
	// Only the model's calls draw on the customer's budget.
	find(t, s.run(t, d.pod, `print(client.budgets(customer="soylent")[0].used)`), `^0\.[0-4]\d*[1-9]\n`)
}

func (d *refundDesk) ask(t *testing.T, thread, message string) (printed, request string) {
	t.Helper()
	return d.startAgent(t, d.pod, thread, message).untilWaiting(t)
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

func (d *refundDesk) outlivesRuleEdit(t *testing.T) {
	const message = "Refund 900 USD for order A1."
	agent := d.startAgent(t, d.pod, "edit", message)
	void := agent.nextRequest()
	d.admin.write(t, "lower.cedar", strings.Replace(readFile(t, d.admin.path("soft.cedar")), "50000", "40000", 1))
	d.admin.change(t, "policy publish --soft lower.cedar")
	request := agent.nextRequest()
	if request == "" || request == void {
		t.Fatalf("got request %q after the edit voided %s, want a new one:\n%s", request, void, agent.stop())
	}
	agent.stop()

	if _, again := d.ask(t, "edit", message); again != request {
		t.Fatalf("a restart waits for request %q, want %s", again, request)
	}
	wantText(t, d.finance.decide(t, request, "approve"), `refund 900.00 USD to <bdi dir="ltr">&#34;soylent`)
	other := d.startAgent(t, d.pod.with("CUSTOMER=acme"), "edit", message)
	other.nextRequest()
	wantText(t, other.stop(), "thread edit belongs to another customer")

	printed, _ := d.ask(t, "edit", message)
	wantText(t, printed, "refunded 90000 cents to soylent")
	d.want = append(d.want, "soylent A1 90000")
	d.wantCounted(t, 0)
}

func (d *refundDesk) retriesFailedPayment(t *testing.T) {
	const message = "Refund 20 USD for order B2." // each repeat is a new turn
	d.payments.set(func() { d.payments.decline = true })
	printed, _ := d.ask(t, "failure", message)
	wantText(t, printed, "declined")
	d.wantCounted(t, 0)
	find(t, d.admin.creto(t, "approval", "list", "--allowed", "--state", "failed"), `(?m)^\d+ .* refund `)

	// The second attempt is paid, but the provider's answer is lost.
	d.payments.set(func() { d.payments.loseAnswer = func() {} })
	printed, _ = d.ask(t, "failure", message)
	wantText(t, printed, "is queued")
	d.want = append(d.want, "soylent B2 2000")
	d.wantCounted(t, 1)

	printed, _ = d.ask(t, "failure", message)
	wantText(t, printed, "refunded 2000 cents to soylent", "already has a refund, which is paid")
	d.wantCounted(t, 0)
}

func (d *refundDesk) isCorrected(t *testing.T) {
	_, wrong := d.ask(t, "correction", "Refund 7000 USD for order C3.")
	const message = "No: Refund 700 USD for order C3."
	_, request := d.ask(t, "correction", message)
	wantText(t, d.run(t, d.pod, "print(client.get_approval("+wrong+").outcome)"), "cancelled")
	d.finance.decide(t, request, "approve")
	printed, _ := d.ask(t, "correction", message)
	wantText(t, printed, "refunded 70000 cents to soylent")
	d.want = append(d.want, "soylent C3 70000")
	d.wantCounted(t, 0)
}

func (d *refundDesk) isWithdrawn(t *testing.T) {
	_, request := d.ask(t, "withdrawal", "Refund 900 USD for order F6.")
	printed, _ := d.ask(t, "withdrawal", "Never mind.")
	wantText(t, printed, "agent: OK.")
	wantText(t, d.run(t, d.pod, "print(client.get_approval("+request+").outcome)"), "cancelled")
}

// crash runs the agent until the provider's hook, outage or loseAnswer, kills it.
func (d *refundDesk) crash(t *testing.T, hook *func(), thread, message string) {
	t.Helper()
	var agent *refundAgent
	d.payments.set(func() { // the provider waits for the hook
		agent = d.startAgent(t, d.pod, thread, message)
		*hook = func() { _ = agent.cmd.Process.Kill() }
	})
	if request := agent.nextRequest(); request != "" {
		d.finance.decide(t, request, "approve")
		agent.nextRequest()
	}
	if printed := agent.stop(); strings.Contains(printed, "agent:") {
		t.Fatalf("the agent was not killed:\n%s", printed)
	}
}

// reportsAfterCrash checks that the model reads a refund's current state, whoever has finished it.
func (d *refundDesk) reportsAfterCrash(t *testing.T) {
	d.crash(t, &d.payments.outage, "crash", "Refund 600 USD for order G7.")
	d.payments.set(func() { d.payments.outage = func() {} })
	printed, _ := d.ask(t, "crash", whereIsMyMoney)
	wantText(t, printed, "agent: for order G7 is queued\n")

	d.payments.set(func() { d.payments.decline = true })
	d.finishQueued(t, 0)
	d.wantCounted(t, 0)

	d.crash(t, &d.payments.loseAnswer, "crash", "Refund 30 USD for order G7.")
	printed, _ = d.ask(t, "crash", whereIsMyMoney)
	wantText(t, printed, "for order G7 is declined, ", "for order G7 is paid\n")
	d.want = append(d.want, "soylent G7 3000")
	d.wantCounted(t, 0)
}

// finishQueued runs the agent as a schedule does: without a message, a customer or a model.
func (d *refundDesk) finishQueued(t *testing.T, code int) string {
	t.Helper()
	pod := d.pod.with() // a copy
	pod.env = slices.DeleteFunc(pod.env, func(v string) bool {
		return strings.HasPrefix(v, "CUSTOMER=") || strings.HasPrefix(v, "MODEL=")
	})
	r := runCommand(t, "$ python agent.py", d.pythonIn(t.Context(), pod, "agent.py"))
	if r.code != code {
		t.Fatalf("got %s\nwant exit code %d", r, code)
	}
	return r.stdout
}

// obeysKillSwitch stops the agent with three queued refunds: one that is reserved, one that the provider
// has paid, and one of another customer whose reservation the switch refuses.
func (d *refundDesk) obeysKillSwitch(t *testing.T) {
	const queue = `
import agent
def queue(customer, order):
    agent.sql("INSERT INTO refunds (key, customer, order_id, amount) VALUES (?, ?, ?, 1000)", order, customer, order)
    try:
        agent.finish(order)
    except Exception as error:
        print(type(error).__name__)
`
	d.crash(t, &d.payments.loseAnswer, "stopped", "Refund 10 USD for order H8.")
	d.want = append(d.want, "soylent H8 1000")
	d.payments.set(func() { d.payments.outage = func() {} })
	wantText(t, d.run(t, d.pod, queue+`queue("soylent", "J9")`), "HTTPStatusError")
	// Without an account, the switch would refuse its creation before the reservation.
	d.run(t, d.pod, `client.reserve("refunds", 1, customer="umbrella").settle(0)`)

	d.admin.change(t, "kill-switch set refunds")
	wantText(t, d.run(t, d.pod, queue+`queue("umbrella", "K1")`), "DeniedError")
	if printed := d.finishQueued(t, 1); strings.Count(printed, "stays queued") != 3 {
		t.Errorf("got %q under a kill switch, want three queued refunds", printed)
	}
	d.payments.set(func() {
		if !slices.Equal(d.payments.paid, d.want) {
			t.Errorf("got the payments %q under a kill switch, want %q", d.payments.paid, d.want)
		}
	})

	d.admin.change(t, "kill-switch clear refunds")
	d.finishQueued(t, 0)
	d.payments.set(func() {
		others := len(d.payments.paid)
		d.payments.paid = slices.DeleteFunc(d.payments.paid, func(p string) bool { return p == "umbrella K1 1000" })
		if others -= len(d.payments.paid); others != 1 {
			t.Errorf("the other customer was paid %d times, want once", others)
		}
	})
	wantText(t, d.run(t, d.pod, `quota, = client.quotas("refunds", customer="umbrella"); print(quota.used, quota.reserved)`), "1 0")
	d.want = append(d.want, "soylent J9 1000")
	d.wantCounted(t, 0)
}

// restartsAfterPayment kills the agent between the payment of the last unit and its settlement.
func (d *refundDesk) restartsAfterPayment(t *testing.T) {
	const message = "Refund 800 USD for order D4."
	d.crash(t, &d.payments.loseAnswer, "restart", message)
	d.want = append(d.want, "soylent D4 80000")
	d.wantCounted(t, 1)

	printed, _ := d.ask(t, "restart", message)
	wantText(t, printed, "refunded 80000 cents to soylent", "agent: is paid")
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
