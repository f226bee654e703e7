package gateway

import (
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/fakes/provider"
)

func providerErrorsCostNothing(t *testing.T, s *scenario) {
	g := s.newGateway(passThrough(s.newProvider(), object{"unbilled_errors": true}))
	a := s.newAgent(dollar)
	for i := range 9 {
		equal(t, "status", g.send(a, request{api: textAPIs[i%3], stream: true, script: "status=500"}).StatusCode, http.StatusInternalServerError)
	}
	for _, c := range s.calls() {
		if c.settled == nil || !strings.Contains(c.settled.Reason, "assumed not billed") {
			t.Errorf("call %d: got settlement %+v, want the assumption in its reason", c.id, c.settled)
		}
	}
	if c := s.call(g.send(a, request{script: "status=504"})); c.open == nil {
		t.Errorf("got settlement %+v for a timeout, want a hold", c.settled)
	}
	g.succeed(a, request{})
}

func outagePausesDeployment(t *testing.T, s *scenario) {
	failing, spare := s.newProvider(), s.newProvider()
	large := object{"model": provider.Large}
	g := s.newGateway(withFallback(deployment("failing", failing, large), deployment("spare", spare, large)))
	a := s.newAgent(dollar)
	direct := request{model: "failing"}
	failing.SetScript(provider.Script{Status: http.StatusBadGateway})
	equal(t, "status", g.send(a, direct).StatusCode, http.StatusBadGateway)
	if reply := g.fail(a, direct, http.StatusServiceUnavailable, "deployment_paused"); reply.Header.Get("Retry-After") == "" {
		t.Errorf("got %s, want a Retry-After header", reply)
	}
	equal(t, "deployment", g.succeed(a, smart).Header.Get("Creto-Deployment"), "spare")
	equal(t, "reservations", len(s.calls()), 2)

	failing.SetScript(provider.Script{})
	waitFor(t, "the pause to end", func() bool { return g.send(a, direct).StatusCode == http.StatusOK })
}

// isProbe reports whether the gateway made a call for itself, so that the ledger does not have it.
func isProbe(c provider.Call) bool { return strings.Contains(string(c.Body), `"Say OK."`) }

func outageHealsOnAllReplicas(t *testing.T, s *scenario) {
	p := s.newProvider()
	config := withDefaults(passThrough(p, nil))
	first, second, a := s.newGateway(config), s.newGateway(config), s.newAgent(dollar)
	r := request{api: messages, stream: true, size: 40_000, limit: 20_000}
	p.SetScript(provider.Script{Status: http.StatusBadGateway})
	held := s.call(first.send(a, r)).held()

	// The second replica knows of the failure only from the ledger, like one that has restarted.
	for _, g := range []*gateway{first, second} {
		for _, r.model = range []string{provider.Claude, provider.Large} {
			if reply := g.fail(a, r, http.StatusServiceUnavailable, "deployment_paused"); !strings.Contains(string(reply.body), "status 502") {
				t.Errorf("got %s, want the probe's result", reply)
			}
		}
	}
	equal(t, "reservations", len(s.calls()), 1)
	equal(t, "prompts at the provider", len(slices.DeleteFunc(p.Bill().Calls, isProbe)), 1)

	// Right after the outage, only a call that keeps the holds under half is sent.
	p.SetScript(provider.Script{})
	small := request{api: messages, stream: true, model: r.model}
	waitFor(t, "the pause to end", func() bool { return first.send(a, small).StatusCode == http.StatusOK })
	if reply := first.fail(a, r, http.StatusServiceUnavailable, "deployment_paused"); !strings.Contains(string(reply.body), "half of the budget") {
		t.Errorf("got %s after a hold of %d, want a refusal that names the limit", reply, held)
	}
	if !regexp.MustCompile(`creto_inference_probe_cost_total\{.*\} (0\.0*)?[1-9]`).Match(first.metrics()) {
		t.Error("the metrics lack the probe's cost")
	}
}

func failedLargeCallLeavesRoomForRetry(t *testing.T, s *scenario) {
	p, outage := s.newProvider(), provider.Script{Status: http.StatusBadGateway}
	send := func(deployment string) *call {
		g := s.newGateway(withDefaults(passThrough(p, object{"name": deployment})))
		return s.call(g.send(s.newAgent(dollar), request{api: messages, size: 200_000, limit: 4096}))
	}

	// The token count fails too, so the call is not sent.
	p.SetScript(outage)
	c := send("down")
	if c.settled == nil || c.settled.Cost != 0 || c.settled.Reason != "not sent: the provider is failing" {
		t.Errorf("got the settlement %+v, want that of a call that was not sent", c.settled)
	}

	// Only the call fails, so the provider's count of its prompt limits the hold.
	p.SetScript(provider.Script{})
	p.SetPlan(func(string, []byte) provider.Script { return outage })
	if c = send("counting"); int64(c.reserved.MaxCost) <= dollar/2 || c.held() == 0 || c.held() >= dollar/2 {
		t.Errorf("got a hold of %d after a reservation of %d, want under half of %d", c.held(), c.reserved.MaxCost, dollar)
	}
}

func brokenStreamShrinksHold(t *testing.T, s *scenario) {
	_, g := s.basic()
	reply := g.send(s.newAgent(dollar), request{api: messages, stream: true, size: 50_000, script: "input=20 fail=error"})
	// The input can still be billed at its highest rate, and the output up to its limit.
	if c := s.call(reply); c.held() < 20*3000+100*15000 || c.held() > int64(c.reserved.MaxCost)/50 {
		t.Errorf("got a hold of %d after a reservation of %d", c.held(), c.reserved.MaxCost)
	}
}

func reachedLimitIsRecorded(t *testing.T, s *scenario) {
	g, a := s.newGateway(passThrough(s.newProvider(), object{"default_output": 40})), s.newAgent(dollar)
	for _, api := range []string{chat, responses} {
		reply := g.succeed(a, request{api: api, limit: -1, script: "output=90"})
		equal(t, "header", reply.Header.Get("Creto-Output-Limit"), "40")
		equal(t, "recorded limit", s.call(reply).settled.OutputLimit, 40)
	}
	equal(t, "limit of a short reply", s.call(g.succeed(a, request{limit: -1, script: "output=9"})).settled.OutputLimit, 0)
	equal(t, "header for the caller's own limit", g.succeed(a, request{script: "output=900"}).Header.Get("Creto-Output-Limit"), "")
}

func disconnectCancelsCall(t *testing.T, s *scenario) {
	p := s.newProvider()
	g, a := s.newGateway(passThrough(p, object{"cancel_on_disconnect": true})), s.newAgent(dollar)
	for range 4 {
		reply := g.startStream(a, request{api: messages}, "never")
		must(t, reply.Body.Close())
		waitFor(t, "the gateway to cancel the call", func() bool { return lastCall(p).Disconnected })
		equal(t, "reason", s.call(reply).open.GetReason(), "the call was canceled")
	}
}

func protocolHeadersReachProvider(t *testing.T, s *scenario) {
	p, g := s.basic()
	header := map[string]string{"Session-Id": "s1", "Thread-Id": "t2", "X-Openai-Subagent": "review", "Openai-Project": "other"}
	dims := s.call(g.succeed(s.newAgent(dollar), request{api: responses, header: header})).settled.Dims
	equal(t, "session", dims[kind.DimSession], "s1")
	equal(t, "sub-agent", dims[kind.DimSubagent], "t2")
	equal(t, "Thread-Id", lastCall(p).Header.Get("Thread-Id"), "t2")
	equal(t, "Openai-Project", lastCall(p).Header.Get("Openai-Project"), "")
}
