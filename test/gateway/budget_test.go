package gateway

import (
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// expensive uses its whole output limit, which is most of its reservation.
var expensive = request{limit: 10_000, script: "output=10000 chunks=2"}

// burst sends a request n times at once, spread over gateways. wait returns how many succeeded;
// the others must have been refused for lack of budget.
func burst(t *testing.T, n int, a *agent, r request, gateways ...*gateway) (wait func() int) {
	var running sync.WaitGroup
	replies, errs := make([]*reply, n), make([]error, n)
	for i := range n {
		running.Go(func() { replies[i], errs[i] = gateways[i%len(gateways)].try(t.Context(), a, r) })
	}
	return func() (succeeded int) {
		t.Helper()
		running.Wait()
		for i, reply := range replies {
			if must(t, errs[i]); reply.StatusCode == http.StatusOK {
				succeeded++
			} else if reply.errorCode() != "budget_exceeded" {
				t.Errorf("got %s, want success or budget_exceeded", reply)
			}
		}
		return succeeded
	}
}

// checkBurstStaysWithinBudget sends 40 calls at once with a budget for five.
func checkBurstStaysWithinBudget(t *testing.T, s *scenario, p *provider.Server, gateways ...*gateway) {
	r := expensive
	r.script += " pause=a"
	p.Release("a")
	a := s.newAgent(5 * s.maxCost(gateways[0], r))
	r.script = expensive.script + " pause=b"
	wait := burst(t, 40, a, r, gateways...)
	waitFor(t, "five running calls", func() bool { return paused(p) >= 5 })
	s.checkBudgets()
	p.Release("b")
	equal(t, "successful calls", wait(), 5)
	equal(t, "requests at the provider", p.Bill().Requests, 1+5)
}

func concurrentCallsStayWithinBudget(t *testing.T, s *scenario) {
	p, g := s.basic()
	checkBurstStaysWithinBudget(t, s, p, g)
}

func replicasShareOneBudget(t *testing.T, s *scenario) {
	p, g := s.basic()
	checkBurstStaysWithinBudget(t, s, p, g, s.newGateway(passThrough(p, nil)), s.newGateway(passThrough(p, nil)))
}

// Each call reserves far more than it costs. The budget covers two reservations, but all the costs.
func burstWaitsForRunningCalls(t *testing.T, s *scenario) {
	p, g := s.basic()
	each := s.maxCost(g, request{limit: 10_000})
	wait := burst(t, 12, s.newAgent(each*5/2), request{limit: 10_000, script: "pause=a"}, g, s.newGateway(passThrough(p, nil)))
	waitFor(t, "two running calls", func() bool { return paused(p) >= 2 })
	s.checkBudgets()
	equal(t, "running calls", paused(p), 2)
	p.Release("a")
	equal(t, "successful calls", wait(), 12)
}

func busyBudgetIsRetryable(t *testing.T, s *scenario) {
	p, g := s.basic()
	config := passThrough(p, nil)
	config["wait"] = "2s"
	impatient, r := s.newGateway(config), request{limit: 10_000}
	a := s.newAgent(s.maxCost(g, r) * 3 / 2)
	running := g.startStream(a, r, "a")
	var busy *reply
	waitFor(t, "an answer from the ledger", func() bool {
		busy = impatient.send(a, r)
		return busy.StatusCode != http.StatusServiceUnavailable
	})
	if busy.StatusCode != http.StatusTooManyRequests || busy.errorCode() != "budget_busy" || busy.Header.Get("X-Should-Retry") == "false" {
		t.Errorf("got %s with headers %v, want a retryable budget_busy", busy, busy.Header)
	}
	p.Release("a")
	running.finishStream(t)
	g.succeed(a, r)
}

// Official clients retry 408, 409, 429 and 5xx, and Codex also 402, 403 and 422.
func budgetRefusalIsNotRetried(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(0, "--budget", "0.001USD/day")
	for _, api := range textAPIs {
		reply := g.fail(a, request{api: api}, http.StatusBadRequest, "budget_exceeded")
		equal(t, "X-Should-Retry", reply.Header.Get("X-Should-Retry"), "false")
		for _, want := range []string{a.account.String(), "0.001 USD", "T00:00:00Z", "creto "} {
			if !strings.Contains(string(reply.body), want) {
				t.Errorf("got %s, want the account, remainder, reset time and raise command; %q is missing", reply, want)
			}
		}
	}
	s.checkNothingSent()
}

func noRouteSkipsTheBudget(_ *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(1)
	for _, api := range textAPIs {
		g.fail(a, request{api: api}, http.StatusBadRequest, "budget_exceeded")
		g.fail(a, request{api: api, stream: true}, http.StatusBadRequest, "budget_exceeded")
	}
	g.fail(a, request{api: embeddings, model: provider.Embed}, http.StatusBadRequest, "budget_exceeded")
	compact := request{api: responses + "/compact", body: `{"model":"` + provider.Large + `","input":"hello"}`}
	g.fail(a, compact, http.StatusBadRequest, "budget_exceeded")
	for _, path := range []string{"/completions", "/audio/speech", "/images/generations", "/batches", "/files", "/messages/batches", "/chat/completions/x"} {
		g.fail(a, request{api: path}, http.StatusNotFound, "not_found")
	}
	g.fail(a, request{method: http.MethodGet, api: "/responses/resp_1"}, http.StatusNotFound, "not_found")
	s.checkNothingSent()
}

func freeModelWorksOnEmptyBudget(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	s.setBudget(a.account, s.cost(g.succeed(a, request{})))
	g.fail(a, request{}, http.StatusBadRequest, "budget_exceeded")
	for _, api := range textAPIs {
		c := s.call(g.succeed(a, request{api: api, model: provider.Free, script: "input=7 output=9"}))
		equal(t, "tokens", tokens(c.settled.Quantities), provider.Tokens{Input: 7, Output: 9})
		equal(t, "cost", c.settled.Cost, 0)
	}
}

func parentAccountsLimitAgents(t *testing.T, s *scenario) {
	_, g := s.basic()
	each := s.maxCost(g, expensive)
	lead := s.newAgent(each * 5 / 2)
	worker := s.newAgent(100*dollar, "--parent", lead.name)
	refusedBy := func(a *agent, account nhi.ID) {
		t.Helper()
		s.calls()
		if reply := g.fail(a, expensive, http.StatusBadRequest, "budget_exceeded"); !strings.Contains(string(reply.body), account.String()) {
			t.Errorf("got %s, want it to name account %s", reply, account)
		}
	}
	g.succeed(lead, expensive)
	g.succeed(worker, expensive)
	refusedBy(worker, lead.account)
	refusedBy(lead, lead.account)

	// The team has paid for three calls and has room for one more.
	s.setBudget(s.team, each*9/2)
	other := s.newAgent(100 * dollar)
	g.succeed(other, expensive)
	refusedBy(other, s.team)
}

func delegationLinksLimitAgents(t *testing.T, s *scenario) {
	_, g := s.basic()
	each := s.maxCost(g, expensive)
	delegate := func(a *agent, limit int64, flags ...string) {
		t.Helper()
		link := s.run(t, append([]string{
			"delegation", "create", "--to", a.name, "--scope", "inference.*:account:" + s.team.String(), "-q",
			"--budget", fmt.Sprintf("%d.%09dUSD/total", limit/1e9, limit%1e9),
		}, flags...)...)
		var err error
		a.link, err = nhi.ParseLinkID(link)
		must(t, err)
		file := s.path(a.name + ".token")
		s.run(t, "token", "create", "--agent", a.name, "--under", link, "--account", a.account.String(), "--kind", "inference.*", "--out", file)
		token, err := os.ReadFile(file)
		must(t, err)
		a.token = strings.TrimSpace(string(token))
	}
	lead, first, second := s.newAgent(0), s.newAgent(0), s.newAgent(0)
	delegate(lead, each*5/2, "--as", "owner", "--redelegate")
	delegate(first, each*3/2, "--as", lead.name, "--parent", lead.link.String())
	delegate(second, each*5/2, "--as", lead.name, "--parent", lead.link.String())

	g.succeed(first, expensive)
	g.fail(first, expensive, http.StatusBadRequest, "budget_exceeded") // its own link
	g.succeed(second, expensive)
	g.fail(second, expensive, http.StatusBadRequest, "budget_exceeded") // the lead's link
	g.fail(lead, expensive, http.StatusBadRequest, "budget_exceeded")
}

func tokenQuotaLimitsCalls(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar, "--quota", kind.TokensOutput+"=100/total")
	s.cost(g.succeed(a, request{limit: 80, script: "output=60"}))
	reply := g.fail(a, request{limit: 41}, http.StatusBadRequest, "quota_exceeded")
	equal(t, "X-Should-Retry", reply.Header.Get("X-Should-Retry"), "false")
	g.succeed(a, request{limit: 40, script: "output=1000"})
	g.fail(a, request{limit: 1}, http.StatusBadRequest, "quota_exceeded")
	equal(t, "requests at the provider", p.Bill().Requests, 2)
}

func throttleIsChargedAtSettlement(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	s.run(t, "quota", "set", a.account.String(), kind.TokensOutput, "100", "--period", "day", "--mode", "throttle")
	// A limit above the throttle's burst does not matter, only what the call uses.
	s.cost(g.succeed(a, request{limit: 1000, script: "output=10"}))
	s.cost(g.succeed(a, request{limit: 1000, script: "output=200"}))
	reply := g.fail(a, request{}, http.StatusTooManyRequests, "rate_limited")
	if seconds, err := strconv.Atoi(reply.Header.Get("Retry-After")); err != nil || seconds <= 0 {
		t.Errorf("got Retry-After %q, want a number of seconds", reply.Header.Get("Retry-After"))
	}
	equal(t, "requests at the provider", p.Bill().Requests, 2)
}
