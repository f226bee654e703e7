package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
)

func streamsAreNotBuffered(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	for i, api := range textAPIs {
		reply := g.startStream(a, request{api: api}, fmt.Sprint(i))
		equal(t, "words before the pause", reply.words(), 1)
		equal(t, "deployment", reply.Header.Get("Creto-Deployment"), mainName(p))
		s.checkBudgets()
		p.Release(fmt.Sprint(i))
		reply.finishStream(t)
		s.cost(reply)
	}
	// The gateway always asks for a Chat stream's usage, but passes it on only if the client did.
	for _, asked := range []bool{false, true} {
		reply := g.succeed(a, request{stream: true, fields: object{"stream_options": object{"include_usage": asked}}})
		equal(t, "words", reply.words(), 16)
		equal(t, "usage in the stream", bytes.Contains(reply.body, []byte("prompt_tokens")), asked)
	}
}

func badRequestsReserveNothing(_ *testing.T, s *scenario) {
	config := passThrough(s.newProvider(), nil)
	config["max_request_bytes"] = 100_000
	g, a := s.newGateway(config), s.newAgent(dollar)
	for _, api := range []string{chat, responses, messages, embeddings, countTokens} {
		valid := string(request{api: api}.encode())
		for _, body := range []string{
			" ", "[]", "null", "{}", valid[:len(valid)-1], valid + "{}", strings.Repeat("[", 50_000),
			`{"model":"fake-free",` + valid[1:],
			`{"mod\u0065l":"fake-free",` + valid[1:],
			strings.Replace(valid, `"fake-large"`, "7", 1),
			strings.Replace(valid, "[[fake", "\xff", 1),
		} {
			g.fail(a, request{api: api, body: body}, http.StatusBadRequest, "invalid_request")
		}
		g.fail(a, request{api: api, size: 100_000}, http.StatusRequestEntityTooLarge, "request_too_large")
	}
	for _, api := range textAPIs {
		valid := string(request{api: api}.encode())
		for _, limit := range []string{"-1", "1.5", `"100"`, "99999999999999999999"} {
			g.fail(a, request{api: api, body: strings.Replace(valid, ":100", ":"+limit, 1)}, http.StatusBadRequest, "invalid_request")
		}
	}
	nested := strings.Replace(string(request{}.encode()), `"content"`, `"content":"","content"`, 1)
	g.fail(a, request{body: nested}, http.StatusBadRequest, "invalid_request")

	defaults := s.newGateway(passThrough(s.newProvider(), nil))
	defaults.fail(a, request{size: 32 << 20}, http.StatusRequestEntityTooLarge, "request_too_large")
	s.checkNothingSent()
}

func unboundedRequestNeedsAllowance(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(10 * dollar)
	unknown := request{fields: object{"n_predict": 100_000}}
	search := request{api: responses, fields: object{"tools": []object{{"type": "web_search"}}}}
	g.fail(a, unknown, http.StatusBadRequest, "unbounded_request")
	g.fail(a, search, http.StatusBadRequest, "unbounded_request")
	s.checkNothingSent()

	g = s.newGateway(passThrough(p, object{"allow_fields": []string{"harmless"}, "allowance": "0.50"}))
	listed := s.call(g.succeed(a, request{fields: object{"harmless": true}})).reserved
	equal(t, "a listed field is outside the guarantee", listed.Estimated, false)
	for _, r := range []request{unknown, search} {
		if got := s.call(g.succeed(a, r)).reserved; !got.Estimated || int64(got.MaxCost) <= dollar/2 {
			t.Errorf("got reservation %+v, want an estimate that includes the allowance", got)
		}
	}
}

func invalidTokensAreRefused(t *testing.T, s *scenario) {
	_, g := s.basic()
	a, usageOnly := s.newAgent(dollar), s.newAgent(0, "--scope", "usage")
	readToken := strings.TrimSpace(string(readFiles(t, s.path("tenant/read-token"))))
	for _, api := range []string{chat, messages, countTokens} {
		for _, token := range []string{"", providerKey, a.token[:len(a.token)-6] + "AAAAAA", readToken} {
			g.fail(&agent{token: token}, request{api: api}, http.StatusUnauthorized, "invalid_api_key")
		}
		g.fail(usageOnly, request{api: api}, http.StatusForbidden, "permission_denied")
	}
	g.fail(&agent{}, request{method: http.MethodGet, api: "/models"}, http.StatusUnauthorized, "invalid_api_key")
	s.checkNothingSent()
}

func killSwitchIsNamed(t *testing.T, s *scenario) {
	g, _, _, _ := regions(s)
	a := s.newAgent(dollar, "--data-class", "public")
	s.run(t, "kill-switch", "set", a.name, "--reason", "drill")
	for _, api := range []string{chat, messages} {
		text := string(g.fail(a, request{api: api, model: "smart"}, http.StatusForbidden, "kill_switch").body)
		if !strings.Contains(text, "a kill switch stops this agent") || !strings.Contains(text, "creto kill-switch clear") || strings.Contains(text, "polic") {
			t.Errorf("got %s, want the kill switch and its remedy, and no policy", text)
		}
	}
	s.checkNothingSent()

	// The gateway tries no fallback, so each request adds one refusal to the log.
	events := s.run(t, "event", "list", "--agent", a.id.String(), "--kind", "inference.reserve", "-q")
	equal(t, "refused reservations", len(strings.Fields(events)), 2)

	s.run(t, "kill-switch", "clear", a.name)
	equal(t, "deployment", g.succeed(a, smart).Header.Get("Creto-Deployment"), "eu")
}

func storedResponsesBelongToOneAgent(t *testing.T, s *scenario) {
	first, second := s.newProvider(), s.newProvider()
	config := object{
		"deployments": []object{deployment("first", first, object{"model": provider.Small}), deployment("second", second, object{"model": provider.Small})},
		"aliases":     []object{{"name": "smart", "deployments": []object{{"name": "first", "weight": 1}, {"name": "second", "weight": 1}}}},
	}
	g, replica := s.newGateway(config), s.newGateway(config)
	owner, other := s.newAgent(dollar), s.newAgent(dollar)
	reply := g.succeed(owner, request{api: responses, model: "smart"})
	var stored struct{ ID string }
	must(t, json.Unmarshal(reply.body, &stored))
	after := func(id string) request {
		return request{api: responses, model: "smart", fields: object{"previous_response_id": id}}
	}
	// Only the provider that stored the response knows its ID.
	for range 8 {
		equal(t, "deployment", replica.succeed(owner, after(stored.ID)).Header.Get("Creto-Deployment"), reply.Header.Get("Creto-Deployment"))
	}
	providerID := strings.Replace(s.call(reply).settled.RequestID, "req_", "resp_", 1)
	for _, id := range []string{stored.ID, providerID} {
		if reply := g.send(other, after(id)); reply.StatusCode/100 != 4 || reply.errorCode() == "" {
			t.Errorf("got %s for another agent's response %s, want a refusal", reply, id)
		}
	}
	equal(t, "requests at the providers", first.Bill().Requests+second.Bill().Requests, 9)
}

func providerKeyIsReloaded(t *testing.T, s *scenario) {
	p, g := s.basic()
	a := s.newAgent(dollar)
	g.succeed(a, request{api: messages, header: map[string]string{"Anthropic-Beta": "feature-1", "Cookie": "a=b"}})
	header := lastCall(p).Header
	equal(t, "Anthropic-Beta at the provider", header.Get("Anthropic-Beta"), "feature-1")
	equal(t, "Cookie at the provider", header.Get("Cookie"), "")

	// The provider's 401 quotes the key. The client must not see it, or blame its own key.
	p.SetKey(providerKey + "-2")
	g.fail(a, request{}, http.StatusBadGateway, "upstream_error")
	writeFile(t, g.path("provider.key"), providerKey+"-2\n")
	waitFor(t, "the gateway to use the new key", func() bool { return g.send(a, request{}).StatusCode == http.StatusOK })
	for _, c := range p.Bill().Calls {
		if strings.Contains(fmt.Sprint(c.Header), a.token) {
			t.Errorf("the provider received the agent's token in request %s", c.RequestID)
		}
	}
}

func redirectsAreNotFollowed(t *testing.T, s *scenario) {
	p, target := s.newProvider(), s.newProvider()
	g := s.newGateway(passThrough(p, nil))
	a := s.newAgent(dollar)
	for _, status := range []int64{302, 307} {
		p.SetScript(provider.Script{Status: status, Location: target.URL + chat})
		equal(t, "Location", g.fail(a, request{}, http.StatusBadGateway, "upstream_error").Header.Get("Location"), "")
	}
	equal(t, "requests at the provider", p.Bill().Requests, 2)
	equal(t, "requests at the redirect's target", target.Bill().Requests, 0)
}
