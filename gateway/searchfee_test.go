package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
)

func TestSearchFeeFollowsTheTool(t *testing.T) {
	list := strings.ReplaceAll(`{
		"gpt-5":      {MODEL, "supports_reasoning": true, "search_context_cost_per_query": 0.01},
		"gpt-5-mini": {MODEL, "supports_reasoning": true, "search_context_cost_per_query": 0.01},
		"gpt-4.1":    {MODEL, "search_context_cost_per_query": {"search_context_size_medium": 0.025, "search_context_size_high": 0.03}},
		"gpt-4o":     {MODEL}}`,
		"MODEL", `"litellm_provider": "openai", "mode": "chat", "input_cost_per_token": 0, "output_cost_per_token": 0`)
	prices, _, err := litellm.Convert([]byte(list), "b", time.Unix(0, 0))
	check(t, err)
	h := newHarness(t, "deployments: [{name: d, ENDPOINT, search_tokens: 100}]", []string{"m"}, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"status":"completed","output":[{"id":"a","type":"web_search_call"}],"usage":{"input_tokens":5,"output_tokens":5}}`)
	})
	h.books.current.Store(&book{Book: prices, hash: nhi.Digest{1}, rates: map[string]rates{}})
	for _, c := range []struct{ model, tools, dim, fee string }{
		{"gpt-4.1", `{"type":"web_search"}`, "web_search", "0.01"},
		{"gpt-4.1", `{"type":"web_search_2025_08_26","search_context_size":"high"}`, "web_search", "0.01"},
		{"gpt-4.1", `{"type":"web_search_preview"}`, "web_search_preview", "0.025"},
		{"gpt-4.1", `{"type":"web_search_preview"},{"type":"web_search"}`, "web_search_preview", "0.025"},
		{"gpt-4o", `{"type":"web_search"}`, "web_search", "0.01"},
		{"gpt-4o", `{"type":"web_search_preview_2025_03_11"}`, "web_search_preview", "0.025"},
		{"gpt-5", `{"type":"web_search"}`, "web_search", "0.01"},
		{"gpt-5", `{"type":"web_search_preview"}`, "web_search_preview", "0.01"},
	} {
		w := h.call("/responses", `{"model":"`+c.model+`","max_tool_calls":1,"tools":[`+c.tools+`]}`)
		if w.Code != http.StatusOK || len(h.settled) != 1 {
			t.Fatalf("%+v: got %s and %d settlements", c, w.Body, len(h.settled))
		}
		s := h.settled[0]
		if got := money.Amount(s.Cost).String(); got != c.fee || s.Dims[genai.DimSearchTool] != c.dim || h.reserved[0].MaxCost != s.Cost {
			t.Errorf("%+v: got the cost %s with %v, after reserving %d", c, got, s.Dims, h.reserved[0].MaxCost)
		}
	}
	// A call without the dimension, as from an older gateway, has the list's fee.
	if fee, err := money.UnitPrice(prices, "llm_web_searches", map[string]string{"model": "gpt-4.1"}); err != nil || fee.String() != "0.025" {
		t.Errorf("got %s, %v without a tool, want 0.025", fee, err)
	}
}
