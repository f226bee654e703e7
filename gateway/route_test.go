package gateway

import (
	"net/http"
	"testing"

	"github.com/creto-systems/creto/meter/price"

	"github.com/creto-systems/creto/gateway/wire"
)

func TestTargets(t *testing.T) {
	c, err := loadConfig(t, `
deployments:
  - {name: a, url: 'http://a', model: m}
  - {name: b, url: 'http://b', model: m, apis: [messages]}
  - {name: c, url: 'http://c', model: other}
  - {name: any, url: 'http://any'}
aliases:
  - {name: smart, deployments: [{name: c}, {name: a}, {name: b, weight: 1}]}
`)
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRouter(c)
	if err != nil {
		t.Fatal(err)
	}
	check := func(api wire.API, model, denied, want string) {
		t.Helper()
		got := ""
		for _, to := range rank(r.members(api, model, false), "", func(to target) bool { return to.Name == denied }) {
			got += to.Name + ":" + to.model + " "
		}
		if got != want {
			t.Errorf("%s for %s: got %q, want %q", model, api, got, want)
		}
	}
	check(wire.Chat, "m", "", "a:m ")
	check(wire.CountTokens, "m", "", "a:m b:m ")
	check(wire.Chat, "c", "", "c:other ")
	check(wire.Chat, "new", "", "any:new ")
	check(wire.Chat, "line\nbreak", "", "")
	check(wire.Messages, "smart", "", "b:m c:other a:m ")
	check(wire.Messages, "smart", "b", "c:other a:m b:m ")
	for range breakerFailures {
		r.all[2].reportFailure("timeout", false)
	}
	check(wire.Messages, "smart", "", "b:m a:m c:other ")
	r.all[2].reportSuccess()
	check(wire.Messages, "smart", "", "b:m c:other a:m ")
}

func TestContextWindowOfOneModel(t *testing.T) {
	c, err := loadConfig(t, "deployments: [{name: a, url: 'http://a', context_window: 1000, context_windows: {small: 10}}]")
	if err != nil {
		t.Fatal(err)
	}
	d, err := newDeployment(c.Deployments[0])
	if err != nil {
		t.Fatal(err)
	}
	window := func(model, beta string) uint64 {
		return target{deployment: d, model: model}.limitsFor(http.Header{"Anthropic-Beta": {beta}}).ContextWindow
	}
	got := [...]uint64{window("small", ""), window("other", ""), window("small", "tools,context-1m-2025-08-07")}
	if want := [...]uint64{10, 1000, 1000}; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestModelGoesToItsVendor(t *testing.T) {
	c, err := loadConfig(t, `
deployments:
  - {name: openai, url: 'http://a', provider: openai}
  - {name: anthropic, url: 'http://b', provider: anthropic, apis: [messages, embeddings, responses]}
  - {name: any, url: 'http://c'}
`)
	if err != nil {
		t.Fatal(err)
	}
	r, err := newRouter(c)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		api         wire.API
		model, want string
	}{
		{wire.Messages, "claude-opus-5-5", "anthropic "},
		{wire.Chat, "claude-opus-5-5", "any "}, // the vendor's deployment lacks this API
		{wire.Responses, "gpt-6.2-sol", "openai "},
		{wire.Embeddings, "text-embedding-3-small", "openai "},
		{wire.Messages, "llama", "openai anthropic any "},
	} {
		got := ""
		for _, to := range (&book{Book: new(price.Book)}).servers(r.members(c.api, c.model, false)) {
			got += to.Name + " "
		}
		if got != c.want {
			t.Errorf("%s for %s: got %q, want %q", c.model, c.api, got, c.want)
		}
	}
}
