package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/ports"
)

var smart = request{model: "smart"}

func aliasesFollowWeights(t *testing.T, s *scenario) {
	heavy, light, spare := s.newProvider(), s.newProvider(), s.newProvider()
	g := s.newGateway(object{
		"deployments": []object{
			deployment("heavy", heavy, object{"model": provider.Large, "upstream_model": "my-name", "key_header": "api-key"}),
			deployment("light", light, object{"model": provider.Small}),
			deployment("spare", spare, object{"model": provider.Small}),
		},
		"aliases": []object{{"name": "smart", "deployments": []object{{"name": "light", "weight": 1}, {"name": "heavy", "weight": 4}, {"name": "spare"}}}},
	})
	a := s.newAgent(10 * dollar)
	equal(t, "successful calls", burst(t, 200, a, smart, g)(), 200)
	// The mean is 40. A fair choice leaves this range less than once in a billion runs.
	if n := light.Bill().Requests; n < 8 || n > 78 {
		t.Errorf("got %d of 200 calls at the deployment with a fifth of the weight", n)
	}
	equal(t, "requests at the deployment without a weight", spare.Bill().Requests, 0)
	equal(t, "upstream model", lastCall(heavy).Model, "my-name")
	equal(t, "api-key header", lastCall(heavy).Header.Get("Api-Key"), providerKey)

	g.fail(a, request{model: "other"}, http.StatusNotFound, "model_not_found")
	type model struct{ ID string }
	var list struct{ Data []model }
	must(t, json.Unmarshal(g.succeed(a, request{method: http.MethodGet, api: "/models"}).body, &list))
	if !slices.Contains(list.Data, model{"smart"}) {
		t.Errorf("got models %v, want the alias among them", list.Data)
	}
}

func fallbackFollowsOrder(t *testing.T, s *scenario) {
	overloaded, working, unused := s.newProvider(), s.newProvider(), s.newProvider()
	overloaded.SetScript(provider.Script{Status: 529})
	large := object{"model": provider.Large}
	// The test has reserved this port, and nothing listens on it.
	gone := &provider.Server{URL: fmt.Sprintf("http://127.0.0.1:%d/v1", ports.Block(t))}
	g := s.newGateway(withFallback(
		deployment("gone", gone, large), deployment("overloaded", overloaded, large),
		deployment("working", working, large), deployment("unused", unused, large),
	))
	a := s.newAgent(dollar)

	// A request that the provider rejects would fail everywhere.
	reply := g.send(a, request{model: "smart", script: "status=400"})
	equal(t, "status", reply.StatusCode, http.StatusBadRequest)
	equal(t, "requests after a rejection", working.Bill().Requests, 0)

	equal(t, "deployment", g.succeed(a, request{model: "smart", stream: true}).Header.Get("Creto-Deployment"), "working")
	var attempts []string
	for _, c := range s.calls() {
		attempts = append(attempts, c.reserved.Deployment)
	}
	if want := []string{"gone", "overloaded", "gone", "overloaded", "working"}; !slices.Equal(attempts, want) {
		t.Errorf("got attempts %v, want %v", attempts, want)
	}

	const calls = 30
	for range calls {
		g.succeed(a, smart)
	}
	if n := overloaded.Bill().Requests; n >= calls {
		t.Errorf("got %d requests at the failing deployment, want its circuit breaker to open", n)
	}
	equal(t, "requests at the last deployment", unused.Bill().Requests, 0)
}

func paidFallbackReservesAgain(t *testing.T, s *scenario) {
	free, paid := s.newProvider(), s.newProvider()
	free.SetScript(provider.Script{Status: http.StatusServiceUnavailable})
	g := s.newGateway(withFallback(deployment("free", free, object{"model": provider.Free}), deployment("paid", paid, object{"model": provider.Large})))

	if reply := g.send(s.newAgent(1), smart); reply.StatusCode == http.StatusOK {
		t.Errorf("got %s without a budget, want an error", reply)
	}
	equal(t, "requests at the free deployment", free.Bill().Requests, 1)
	equal(t, "requests at the paid deployment", paid.Bill().Requests, 0)

	c := s.call(g.succeed(s.newAgent(dollar), smart))
	equal(t, "model", c.reserved.Model, provider.Large)
	equal(t, "reservations", len(s.calls()), 3)
}

func noFallbackAfterFirstByte(t *testing.T, s *scenario) {
	first, second := s.newProvider(), s.newProvider()
	large := object{"model": provider.Large}
	g := s.newGateway(withFallback(deployment("first", first, large), deployment("second", second, large)))
	reply := g.startStream(s.newAgent(dollar), request{model: "smart", script: "fail=drop"}, "a")
	first.Release("a")
	// A clean end without an error would make a client accept half an answer.
	if err := reply.finish(); reply.complete() || err == nil && !bytes.Contains(reply.body, []byte(`"error"`)) {
		t.Errorf("got %s, want a broken stream", reply)
	}
	equal(t, "words", reply.words(), 1)
	equal(t, "requests at the fallback", second.Bill().Requests, 0)
}

// regions starts a gateway whose alias tries a deployment in the EU, one in the US, and another in
// the EU.
func regions(s *scenario) (g *gateway, eu, us, eu2 *provider.Server) {
	eu, us, eu2 = s.newProvider(), s.newProvider(), s.newProvider()
	in := func(region string) object { return object{"model": provider.Large, "region": region} }
	return s.newGateway(withFallback(deployment("eu", eu, in("eu")), deployment("us", us, in("us")), deployment("eu2", eu2, in("eu")))), eu, us, eu2
}

func fallbackKeepsResidency(t *testing.T, s *scenario) {
	g, eu, us, eu2 := regions(s)
	confidential := s.newAgent(dollar, "--data-class", "confidential")
	eu.SetScript(provider.Script{Status: http.StatusServiceUnavailable})
	equal(t, "deployment", g.succeed(confidential, smart).Header.Get("Creto-Deployment"), "eu2")
	g.succeed(confidential, request{api: countTokens, model: "smart"})

	eu2.SetScript(provider.Script{Status: http.StatusServiceUnavailable})
	for _, api := range []string{chat, countTokens} {
		if reply := g.send(confidential, request{api: api, model: "smart"}); reply.StatusCode < 500 {
			t.Errorf("got %s while the EU is down, want a retryable error", reply)
		}
	}
	equal(t, "requests in the US", us.Bill().Requests, 0)
	equal(t, "deployment for public data", g.succeed(s.newAgent(dollar, "--data-class", "public"), smart).Header.Get("Creto-Deployment"), "us")
}

func headerOnlyTightensDataClass(t *testing.T, s *scenario) {
	p := s.newProvider()
	g := s.newGateway(passThrough(p, object{"region": "us"}))
	public, confidential := s.newAgent(dollar, "--data-class", "public"), s.newAgent(dollar, "--data-class", "confidential")
	as := func(api, class string) request {
		return request{api: api, header: map[string]string{"Creto-Data-Class": class}}
	}
	for _, api := range []string{chat, countTokens} {
		g.fail(confidential, request{api: api}, http.StatusForbidden, "policy_denied")
		g.fail(confidential, as(api, "public"), http.StatusForbidden, "policy_denied")
		g.fail(public, as(api, "confidential"), http.StatusForbidden, "policy_denied")
		g.fail(public, as(api, "secret"), http.StatusBadRequest, "invalid_request")
	}
	s.checkNothingSent()

	equal(t, "the token's class", s.call(g.succeed(public, request{})).reserved.DataClass, kind.DataPublic)
	equal(t, "a tightened class", s.call(g.succeed(public, as(chat, "internal"))).reserved.DataClass, kind.DataInternal)
	equal(t, "the default class", s.call(g.succeed(s.newAgent(dollar), request{})).reserved.DataClass, kind.DataRestricted)
}
