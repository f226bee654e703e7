package gateway

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/fakes/provider"
)

// codingModels has the model of each API that coding agents use.
var codingModels = map[string]string{messages: provider.Claude, responses: provider.GPT}

// codingGateway starts a gateway that fits output limits to the budget, but does not ask for the
// provider's count. Its calls are therefore bounded unless a test says otherwise.
func (s *scenario) codingGateway(p *provider.Server, settings object) *gateway {
	s.t.Helper()
	d := deployment(mainName(p), p, settings)
	delete(d, "provider")
	d["context_window"], d["fit_output"], d["max_outputs"] = 1_000_000, true, object{provider.GPT: 128_000}
	return s.newGateway(object{"deployments": []object{d}})
}

// A codingSession sends the whole conversation in every turn, with the reasoning of each reply.
type codingSession struct {
	api   string
	items []any
}

// next adds a user's message of about the given number of tokens, and returns the turn's request.
func (c *codingSession) next(tokens int, script string) request {
	text := promptMarker + strings.Repeat("word", tokens) + " [[fake thinking=200 output=300 chunks=1 " + script + "]]"
	c.items = append(c.items, object{"role": "user", "content": text})
	if c.api == responses {
		return request{api: c.api, model: provider.GPT, limit: -1, fields: object{"input": slices.Clone(c.items), "store": false}}
	}
	// The cache marker moves to the last message.
	items := append(slices.Clone(c.items[:len(c.items)-1]),
		object{"role": "user", "content": []object{{"type": "text", "text": text, "cache_control": object{"type": "ephemeral"}}}})
	return request{api: c.api, model: provider.Claude, limit: 128_000, fields: object{"messages": items, "thinking": object{"type": "adaptive"}}}
}

// receive adds a reply to the conversation.
func (c *codingSession) receive(t *testing.T, r *reply) {
	t.Helper()
	var body struct{ Content, Output []any }
	must(t, json.Unmarshal(r.body, &body))
	if !strings.Contains(string(r.body), "fake-reasoning-") {
		t.Fatalf("got no reasoning in %s", r)
	}
	if c.items = append(c.items, body.Output...); c.api == messages {
		c.items = append(c.items, object{"role": "assistant", "content": body.Content})
	}
}

// grow takes the conversation to 100,000 tokens, and alternates between gateways.
func (c *codingSession) grow(t *testing.T, a *agent, gateways ...*gateway) {
	t.Helper()
	for i := range 5 {
		c.receive(t, gateways[i%len(gateways)].succeed(a, c.next(20_000, fmt.Sprint("cache_read=", 20_000*i))))
	}
	gateways[0].s.awaitCounts()
}

// awaitCounts waits until the ledger has the token counts of all calls. A gateway waits only a second
// for them, which an overloaded machine can exceed, and then reserves for a prompt of unknown size.
func (s *scenario) awaitCounts() { s.calls() }

func codingAgentSpendsItsBudget(t *testing.T, s *scenario) {
	p := s.startProvider(provider.Options{Key: providerKey})
	checkBudgetShares(t, s, p, s.codingGateway(p, nil), s.codingGateway(p, nil))
}

// checkBudgetShares checks how much of 5 and 50 USD a session spends before its first refusal.
func checkBudgetShares(t *testing.T, s *scenario, p *provider.Server, gateways ...*gateway) {
	for api, model := range codingModels {
		for budget, percent := range map[int64]int64{5 * dollar: 80, 50 * dollar: 97} {
			a, c, before := s.newAgent(budget), &codingSession{api: api}, p.Bill().Total
			c.grow(t, a, gateways...)
			for turn := 0; ; turn++ {
				// Long replies get near the limit quickly, and short ones then find the point of refusal.
				script := "output=20"
				if p.Bill().Total-before < budget-5*dollar/4 {
					script = "output=128000"
				}
				r := gateways[turn%len(gateways)].send(a, c.next(0, script+" thinking=10 cache_read=95000"))
				if r.StatusCode != http.StatusOK {
					equal(t, "error code", r.errorCode(), "budget_exceeded")
					break
				}
				c.receive(t, r)
			}
			spent := p.Bill().Total - before
			t.Logf("%s spent %s of %s USD", model, provider.Dollars(spent), provider.Dollars(budget))
			if spent > budget || spent < budget/100*percent {
				t.Errorf("%s was refused after %d of %d, want %d to 100 percent", model, spent, budget, percent)
			}
		}
	}
	s.returnSpares()
	if slices.ContainsFunc(s.calls(), func(c *call) bool { return c.reserved.Estimated }) {
		t.Error("got an estimated call, want only bounded ones")
	}
}

func subagentsRunTogether(t *testing.T, s *scenario) {
	p := s.startProvider(provider.Options{Key: providerKey})
	g := s.codingGateway(p, nil)
	for api := range codingModels {
		a, parent := s.newAgent(5*dollar), &codingSession{api: api}
		parent.grow(t, a, g)
		pause, replies := "together"+a.name, make(chan error, 4)
		for i := range cap(replies) {
			r := (&codingSession{api, slices.Clone(parent.items)}).next(500, "cache_read=100000 pause="+pause)
			r.header = map[string]string{"X-Claude-Code-Session-Id": "main", "X-Claude-Code-Agent-Id": fmt.Sprint("sub", i)}
			go func() {
				reply, err := g.try(t.Context(), a, r)
				if err == nil && reply.StatusCode != http.StatusOK {
					err = fmt.Errorf("got %s", reply)
				}
				replies <- err
			}()
		}
		waitFor(t, "four calls at the provider", func() bool { return paused(p) == cap(replies) || len(replies) > 0 })
		if len(replies) > 0 {
			t.Fatalf("%s: a call ended before its release: %v", api, <-replies)
		}
		s.checkBudgets()
		p.Release(pause)
		for range cap(replies) {
			must(t, <-replies)
		}
	}
	subagents := map[string]int{}
	for _, c := range s.calls() {
		if c.settled.Dims[kind.DimSession] == "main" {
			subagents[c.settled.Dims[kind.DimSubagent]]++
		}
	}
	equal(t, "calls by sub-agent", fmt.Sprint(subagents), "map[sub0:2 sub1:2 sub2:2 sub3:2]")
}

func countsSurviveRestart(t *testing.T, s *scenario) {
	g := s.codingGateway(s.startProvider(provider.Options{Key: providerKey}), nil)
	for api := range codingModels {
		a, c := s.newAgent(5*dollar), &codingSession{api: api}
		c.grow(t, a, g)
		g.stop()
		g.start()
		if got := s.call(g.succeed(a, c.next(0, ""))).reserved.Bounds[kind.TokensInput]; got > 104_000 {
			t.Errorf("%s: reserved %d input tokens for a prompt of about 101,000", api, got)
		}
		// Another agent cannot use the counts, so the reasoning has an unknown size.
		g.fail(s.newAgent(3*dollar), c.next(0, ""), http.StatusBadRequest, "budget_exceeded")
	}
}

// The client repeats the reasoning of a long reply, which is small in bytes and large in tokens.
func rewrittenHistoryStaysWithinBudget(t *testing.T, s *scenario) {
	p := s.startProvider(provider.Options{Key: providerKey})
	g := s.codingGateway(p, nil)
	for api := range codingModels {
		a, c := s.newAgent(5*dollar), &codingSession{api: api}
		c.receive(t, g.succeed(a, c.next(10, "thinking=30000 output=30001")))
		reply, calls := slices.Clone(c.items[1:]), 0
		s.awaitCounts()
		for ; g.send(a, c.next(10, "")).StatusCode == http.StatusOK; calls++ {
			s.awaitCounts()
			c.items = slices.Insert(c.items, calls%2*len(c.items), reply...)
		}
		if calls < 4 {
			t.Errorf("%s: got %d calls before the refusal, want at least 4", api, calls)
		}
	}
	for _, c := range s.calls() {
		if c.settled.Cost > c.reserved.MaxCost {
			t.Errorf("call %d cost %d, but reserved %d", c.id, c.settled.Cost, c.reserved.MaxCost)
		}
	}
}

func outputLimitFitsTheBudget(t *testing.T, s *scenario) {
	g := s.codingGateway(s.startProvider(provider.Options{Key: providerKey}), nil)
	for api := range codingModels {
		long := (&codingSession{api: api}).next(10, "output=100000")
		r := g.succeed(s.newAgent(5*dollar), long)
		limit, _ := strconv.ParseUint(r.Header.Get("Creto-Output-Limit"), 10, 64)
		c := s.call(r)
		if limit < 50_000 || int64(c.reserved.MaxCost) > 5*dollar/4+dollar/100 {
			t.Errorf("%s: got a limit of %d and a hold of %d, want a quarter of the budget", api, limit, c.reserved.MaxCost)
		}
		equal(t, "recorded limit", c.settled.OutputLimit, limit)

		c = s.call(g.succeed(s.newAgent(50*dollar), long))
		equal(t, "limit on a large budget", c.reserved.Bounds[kind.TokensOutput], 128_000)
		equal(t, "recorded limit of a complete reply", c.settled.OutputLimit, 0)
		equal(t, "lowest limit", g.succeed(s.newAgent(dollar/8), long).Header.Get("Creto-Output-Limit"), "4096")
		g.fail(s.newAgent(dollar/20), long, http.StatusBadRequest, "budget_exceeded")
	}
}

// In steady traffic, the settlement of one agent's call is still waiting when the other's arrives.
func finishedCallLowersNoLimit(t *testing.T, s *scenario) {
	g, parent := s.codingGateway(s.startProvider(provider.Options{Key: providerKey}), nil), s.newAgent(12*dollar)
	agents := []*agent{s.newAgent(0, "--parent", parent.name), s.newAgent(0, "--parent", parent.name)}
	var lowest uint64
	for i := range 30 {
		r := g.succeed(agents[i%2], (&codingSession{api: messages}).next(10, "thinking=1 output=2"))
		limit, err := strconv.ParseUint(cmp.Or(r.Header.Get("Creto-Output-Limit"), "128000"), 10, 64)
		must(t, err)
		if i == 0 {
			lowest = limit / 100 * 99
		} else if limit < lowest {
			t.Fatalf("call %d: got an output limit of %d, want at least %d", i, limit, lowest)
		}
	}
}

func providerCountIsAnEstimate(t *testing.T, s *scenario) {
	g := s.codingGateway(s.startProvider(provider.Options{Key: providerKey}), object{"count_tokens": true})
	for api := range codingModels {
		c := &codingSession{api: api}
		c.receive(t, g.succeed(s.newAgent(0), c.next(10, "")))
		resumed := c.next(10_000, "")
		got := s.call(g.succeed(s.newAgent(3*dollar), resumed)).reserved
		if !got.Estimated || got.EstimateReason != "the provider's token count" || got.Bounds[kind.TokensInput] > 13_000 {
			t.Errorf("%s: got reservation %+v, want an estimate from the provider's count", api, got)
		}
		equal(t, "estimated although the bound fits", s.call(g.succeed(s.newAgent(50*dollar), resumed)).reserved.Estimated, false)
	}
}

func unknownFieldIsAnEstimate(t *testing.T, s *scenario) {
	p := s.newProvider()
	g, a := s.newGateway(passThrough(p, object{"forward_unknown": true, "limit_field": "auto"})), s.newAgent(dollar)
	r := g.succeed(a, request{script: "output=500 ignore=max_completion_tokens", fields: object{"new_option": true}})
	equal(t, "reason for the estimate", s.call(r).reserved.EstimateReason, "new_option")
	equal(t, "output tokens", lastCall(p).Tokens.Output, 100)
	if !strings.Contains(string(lastCall(p).Body), `"new_option":true`) || !strings.Contains(string(g.metrics()), `"new_option"`) {
		t.Error("the field is not in both the provider's request and the metrics")
	}
	g.fail(a, request{fields: object{"n_predict": -1}}, http.StatusBadRequest, "unbounded_request")
}
