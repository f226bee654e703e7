package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/gateway/wire"
)

func TestQuote(t *testing.T) {
	prices, _, err := litellm.Convert([]byte(`{
		"plain": {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 1e-6, "output_cost_per_token": 2e-6},
		"free": {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 0, "output_cost_per_token": 0},
		"input-only": {"litellm_provider": "openai", "mode": "embedding", "input_cost_per_token": 1e-6},
		"tiers": {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 1e-6, "output_cost_per_token": 2e-6,
			"input_cost_per_token_priority": 3e-6, "output_cost_per_token_priority": 5e-6},
		"long": {"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 1e-6, "output_cost_per_token": 2e-6,
			"input_cost_per_token_above_200k_tokens": 7e-6, "output_cost_per_token_above_200k_tokens": 9e-6}}`), "list", time.Unix(0, 0).UTC())
	if err != nil {
		t.Fatal(err)
	}
	b := &book{Book: prices, rates: map[string]rates{}}
	for _, c := range []struct {
		model, extra, allowance string
		window                  uint64 // the prompt fills it
		want                    string // maximum cost in billionths, or an error code
	}{
		{model: "plain", window: 1000, want: "1200000"},
		{model: "plain", window: 1000, extra: `"n": 3,`, want: "1600000"},
		{model: "free", window: 1000, want: "0"},
		{model: "tiers", window: 1000, want: "3500000"}, // the provider account can default to priority
		{model: "tiers", window: 1000, extra: `"service_tier": "default",`, want: "1200000"},
		{model: "long", window: 200_000, want: "200200000"},
		{model: "long", window: 200_001, want: "1400907000"},
		{model: "plain", window: 1000, extra: `"web_search_options": {},`, want: "unbounded_request"},
		{model: "plain", window: 1000, extra: `"web_search_options": {},`, allowance: "0.5", want: "501200000"},
		{model: "input-only", window: 1000, want: "model_not_priced"},
		{model: "unlisted", window: 1000, want: "model_not_priced"}, // although the book has a ceiling
	} {
		config := DeploymentConfig{Name: "d", URL: "http://d", ContextWindow: c.window, Allowance: c.allowance}
		if err := config.Complete(); err != nil {
			t.Fatal(err)
		}
		d, err := newDeployment(config)
		if err != nil {
			t.Fatal(err)
		}
		req, err := wire.Parse(wire.Chat, fmt.Appendf(nil, `{"model": "m", %s "max_tokens": 100, "messages": [{"role": "user", "content": %q}]}`,
			c.extra, strings.Repeat("x", int(c.window))))
		if err != nil {
			t.Fatal(err)
		}
		var got string
		if r, refused := b.quote(target{deployment: d, model: c.model}, req, target{deployment: d, model: c.model}.limitsFor(nil)); refused != nil {
			got = refused.Code
		} else {
			got = fmt.Sprint(r.reservation.MaxCost)
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
