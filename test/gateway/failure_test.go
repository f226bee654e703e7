package gateway

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/fakes/provider"
)

func abandonedStreamIsCharged(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	for i, api := range textAPIs {
		// The delay makes the gateway write to the closed connection several times.
		reply := g.startStream(a, request{api: api, script: "input=20 output=90 chunks=10 delay=5ms"}, fmt.Sprint(i))
		must(t, reply.Body.Close())
		p.Release(fmt.Sprint(i))
		equal(t, "cost of "+api, s.cost(reply), 20*3000+90*15000)
	}

	// A client can also leave before the headers of a plain response.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	left := make(chan error)
	go func() {
		_, err := g.try(ctx, a, request{script: "pause=plain"})
		left <- err
	}()
	waitFor(t, "the plain call", func() bool { return paused(p) == 1 })
	cancel()
	if err := <-left; err == nil {
		t.Fatal("the paused call returned")
	}
	p.Release("plain")
	equal(t, "settled calls", s.audit().settledCalls, 4)

	// A free model has nothing to settle, so the gateway cancels the request.
	must(t, g.startStream(a, request{model: provider.Free}, "never").Body.Close())
	waitFor(t, "the gateway to cancel the free call", func() bool { return lastCall(p).Disconnected })
}

func revokedTokenStillSettles(t *testing.T, s *scenario) {
	p, g := s.basic()
	token, identity := s.newAgent(dollar), s.newAgent(dollar)
	replies := []*reply{g.startStream(token, request{}, "a"), g.startStream(identity, request{}, "a")}
	s.revokeToken(token)
	s.run(t, "agent", "revoke", identity.name)
	for _, a := range []*agent{token, identity} {
		for _, api := range []string{chat, countTokens} {
			if reply := g.send(a, request{api: api}); reply.StatusCode != http.StatusUnauthorized && reply.StatusCode != http.StatusForbidden {
				t.Errorf("%s: got %s after the revocation, want 401 or 403", api, reply)
			}
		}
	}
	p.Release("a")
	for _, reply := range replies {
		reply.finishStream(t)
	}
	equal(t, "settled calls", s.audit().settledCalls, 2)
}

func restartKeepsSpend(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(s.maxCost(g, expensive) * 7 / 2)
	g.succeed(a, expensive)
	g.stop()
	g.start()
	s.cost(g.succeed(a, expensive))
	g.kill()
	g.start()

	// After SIGTERM, the gateway stops listening but finishes its running calls.
	reply := g.startStream(a, expensive, "a")
	must(t, g.cmd.Process.Signal(syscall.SIGTERM))
	waitFor(t, "the gateway to stop listening", func() bool {
		_, err := g.try(t.Context(), a, request{api: "/none"})
		return err != nil
	})
	p.Release("a")
	reply.finishStream(t)
	<-g.done
	s.cost(reply)
	g.start()
	g.fail(a, expensive, http.StatusBadRequest, "budget_exceeded")
	s.newGateway(passThrough(p, nil)).fail(a, expensive, http.StatusBadRequest, "budget_exceeded")
}

func timeoutAndCrashKeepTheHold(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(s.maxCost(g, expensive) * 5 / 2)

	// This replica stays down, so only the deadline can make its call unresolved.
	crashed := s.newGateway(passThrough(p, nil))
	crashed.startStream(a, expensive, "never")
	short := s.newGateway(passThrough(p, object{"timeout": "3s"}))
	hanging := expensive
	hanging.script += " pause=never"
	short.fail(a, hanging, http.StatusGatewayTimeout, "upstream_timeout")
	crashed.kill()
	s.run(t, "dev", "clock", "advance", "15m")

	sum := s.audit()
	equal(t, "billed unresolved calls", sum.unresolvedBilledCalls, 2)
	charged, held, _ := s.budget(a.account, "total")
	equal(t, "charged", charged, 0)
	equal(t, "held", held, sum.held)
	// For some seconds after the timeout, the limit on holds refuses the call before the budget does.
	if reply := g.send(a, expensive); reply.errorCode() != "budget_exceeded" && reply.errorCode() != "deployment_paused" {
		t.Errorf("got %s, want the holds to block the call", reply)
	}
	crashed.start()
}

func unknownUsageKeepsTheHold(t *testing.T, s *scenario) {
	_, g := s.basic()
	a := s.newAgent(dollar)
	for _, api := range textAPIs {
		for _, r := range []request{
			// Complete answers come between the failures, so the gateway sees no outage.
			{script: "usage=missing"}, {script: "fail=drop"},
			{script: "usage=missing", stream: true}, {script: "fail=drop", stream: true},
			{script: "usage=inconsistent"}, {script: "fail=error", stream: true},
			{script: "usage=inconsistent", stream: true}, {script: "status=500 billed=true"},
		} {
			r.api = api
			reply, err := g.try(t.Context(), a, r)
			if strings.HasPrefix(r.script, "usage=") && (err != nil || reply.words() < 16) {
				t.Errorf("%s with %s: got %v (%v), want the whole answer", api, r.script, reply, err)
			}
		}
	}
	equal(t, "billed unresolved calls", s.audit().unresolvedBilledCalls, 24)
	for _, c := range s.openCalls() {
		if c.GetReason() == "" {
			t.Errorf("call %d is unresolved without a reason", c.GetId())
		}
	}
}

// Unresolved calls do not end by themselves, so a request must not wait for them. It must still wait
// for running calls, whatever is unresolved under other budgets.
func unresolvedCallsAreNotAwaited(t *testing.T, s *scenario) {
	p, g := s.basic()
	r, lost := request{limit: 10_000}, request{limit: 10_000, script: "usage=missing"}
	each := s.maxCost(g, r)
	stuck, busy := s.newAgent(each*3/2), s.newAgent(each*3/2)
	s.call(g.succeed(s.newAgent(0, "--parent", stuck.name), lost))
	if reply := g.fail(stuck, r, http.StatusBadRequest, "budget_exceeded"); !strings.Contains(string(reply.body), "--unresolved") {
		t.Errorf("got %s, want it to mention the unresolved call", reply)
	}

	running := g.startStream(busy, r, "a")
	wait := burst(t, 1, busy, r, g)
	waitFor(t, "a refused reservation", func() bool {
		return s.run(t, "event", "list", "--agent", busy.name, "--outcome", "quota_exhausted", "-q") != ""
	})
	p.Release("a")
	running.finishStream(t)
	equal(t, "successful calls", wait(), 1)
}

// listUnresolved returns the IDs that the CLI lists as unresolved in the whole tenant.
func (s *scenario) listUnresolved() []string {
	s.t.Helper()
	return strings.Fields(s.run(s.t, "inference", "calls", "--unresolved", "-q"))
}

func resolveEndsTheHold(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	billed := fmt.Sprint(s.call(g.succeed(a, request{script: "usage=missing input=20 output=30"})).id)
	g.send(a, request{script: "status=500"})
	unbilled := fmt.Sprint(s.calls()[1].id)
	if listed := s.listUnresolved(); !slices.Contains(listed, billed) || !slices.Contains(listed, unbilled) {
		t.Fatalf("got unresolved calls %v, want %s and %s among them", listed, billed, unbilled)
	}
	if _, err := s.try(t.Context(), "inference", "resolve", billed, "--unbilled", "--agent", a.name); err == nil {
		t.Fatal("the agent resolved its own call")
	}
	s.run(t, "inference", "resolve", unbilled, "--unbilled", "--reason", "not on the invoice")
	s.run(t, "inference", "resolve", billed, kind.TokensInput+"=20", kind.TokensOutput+"=30", "--reason", "on the invoice")
	if _, err := s.try(t.Context(), "inference", "resolve", billed, "--unbilled"); err == nil {
		t.Error("a call was resolved twice")
	}
	charged, _, _ := s.budget(a.account, "total")
	equal(t, "charged", charged, p.Bill().Total)
	if listed := s.listUnresolved(); slices.Contains(listed, billed) || slices.Contains(listed, unbilled) {
		t.Errorf("got unresolved calls %v, want neither %s nor %s", listed, billed, unbilled)
	}
}

func gatewayKillInMidStream(t *testing.T, s *scenario) {
	p, g := s.basic()
	replica, a := s.newGateway(passThrough(p, nil)), s.newAgent(dollar)
	survivor := replica.startStream(a, request{}, "a")
	var replies []*reply
	for _, api := range textAPIs {
		replies = append(replies, g.startStream(a, request{api: api}, "a"))
	}
	g.kill()
	for _, reply := range replies {
		if err := reply.finish(); err == nil {
			t.Errorf("got %s from a killed gateway, want a broken stream", reply)
		}
	}
	s.checkBudgets()

	// The restarted gateway reports its own lost calls, long before their deadline.
	g.start()
	waitFor(t, "three unresolved calls", func() bool {
		unresolved := 0
		for _, c := range s.openCalls() {
			if c.GetUnresolved() && c.GetId() == survivor.callID() {
				t.Fatal("the other replica's running call is unresolved")
			} else if c.GetUnresolved() {
				unresolved++
			}
		}
		return unresolved == 3
	})
	p.Release("a")
	survivor.finishStream(t)
	g.succeed(a, request{})
	equal(t, "billed unresolved calls", s.audit().unresolvedBilledCalls, 3)
}

func leaderKillInMidStream(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	var replies []*reply
	for _, api := range textAPIs {
		replies = append(replies, g.startStream(a, request{api: api}, "a"))
	}
	restart := s.killNodes(t, theLeader)
	p.Release("a")
	wait := burst(t, 10, a, request{}, g)
	for _, reply := range replies {
		reply.finishStream(t)
	}
	equal(t, "successful calls during the election", wait(), 10)
	restart()
	equal(t, "reservations", len(s.calls()), 13)
}

// The leader survives, so it can store a reservation that commits only after the client has given
// up. That reservation must not stay held.
func noQuorumSendsNothing(t *testing.T, s *scenario) {
	p, patient := s.basic()
	config := passThrough(p, nil)
	config["wait"] = "1s"
	g, a := s.newGateway(config), s.newAgent(dollar)
	waitFor(t, "a first call", func() bool { return g.send(a, request{}).StatusCode == http.StatusOK })
	s.calls()
	restart := s.killNodes(t, theFollowers)
	for _, api := range []string{chat, messages, countTokens} {
		reply := g.fail(a, request{api: api}, http.StatusServiceUnavailable, "ledger_unavailable")
		if reply.Header.Get("X-Should-Retry") == "false" {
			t.Error("the client is told not to retry")
		}
	}
	restart()
	patient.succeed(a, request{})
	waitFor(t, "the gateway to recover", func() bool { return g.send(a, request{}).StatusCode == http.StatusOK })
	equal(t, "requests at the provider", p.Bill().Requests, 3)
}

func spooledSettlementSurvivesRestart(t *testing.T, s *scenario) {
	p, g := s.basic()
	reply := g.startStream(s.newAgent(dollar), request{}, "a")
	// A surviving leader could keep the settlement and commit it later.
	restart := s.killNodes(t, allNodes)
	p.Release("a")
	reply.finishStream(t)
	waitFor(t, "the settlement to be spooled", func() bool { return bytes.Contains(readFiles(t, g.path("data")), []byte(lastCall(p).RequestID)) })
	g.checkNoSecrets()
	g.kill()
	restart()
	equal(t, "open calls before the gateway restarts", len(s.openCalls()), 1)
	g.start()
	equal(t, "cost", s.cost(reply), p.Bill().Total)
}

func midnightCallChargesGrantPeriod(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(0, "--budget", provider.Dollars(s.maxCost(g, expensive)*3/2)+"USD/day")
	s.advanceToEnd(24*time.Hour, 4*time.Minute)
	reply := g.startStream(a, expensive, "a")
	_, held, _ := s.budget(a.account, "day")
	equal(t, "a hold before midnight", held > 0, true)

	s.run(t, "dev", "clock", "advance", "5m")
	p.Release("a")
	reply.finishStream(t)
	// The jump ended the call's lease, so it counts as unresolved until its settlement arrives.
	waitFor(t, "the settlement", func() bool { return len(s.openCalls()) == 0 })
	equal(t, "cost", s.cost(reply), lastCall(p).Cost)
	charged, held, _ := s.budget(a.account, "day")
	equal(t, "charged after midnight", charged, 0)
	equal(t, "held after midnight", held, 0)
	g.succeed(a, expensive)
	g.fail(a, expensive, http.StatusBadRequest, "budget_exceeded")
}
