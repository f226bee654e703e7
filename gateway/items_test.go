package gateway

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/eventstream"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

const itemPrices = `{"id": "b", "currency": "USD", "effective": "2026-01-01T00:00:00Z", "charges": [
	{"id": "a", "meter": "llm_tokens_input", "where": {"model": ["small", "us.openai.gpt-9"]}, "tiers": [{"price": "0.000001"}]},
	{"id": "b", "meter": "llm_tokens_output", "where": {"model": ["small", "us.openai.gpt-9"]}, "tiers": [{"price": "0.000004"}]},
	{"id": "c", "meter": "llm_tokens_cache_read", "tiers": [{"price": "0.0000001"}]},
	{"id": "d", "meter": "llm_tokens_input", "where": {"model": ["large"]}, "tiers": [{"price": "0.000005"}]},
	{"id": "e", "meter": "llm_tokens_output", "where": {"model": ["large"]}, "tiers": [{"price": "0.000025"}]}]}`

func (h *harness) useItemPrices() {
	prices, err := price.ParseBook([]byte(itemPrices))
	check(h.t, err)
	h.books.current.Load().Book = prices
}

func TestEachModelHasItsOwnPrice(t *testing.T) {
	var answer string
	h := newHarness(t, `deployments: [{name: a, ENDPOINT, model: small, allowance: "1"}]`, []string{"small"},
		func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) })
	h.useItemPrices()
	advised := func(model string) string {
		return `{"model":"small","usage":{"input_tokens":2000,"output_tokens":100,"iterations":[{"type":"message","input_tokens":2000,"output_tokens":100},
			{"type":"advisor_message","model":"` + model + `","input_tokens":4000,"output_tokens":400}]}}`
	}
	fallback := func(model string) string {
		return `{"model":"` + model + `","content":[{"type":"fallback","trigger":{"category":"cyber"}}],"usage":{"input_tokens":4000,"output_tokens":400,"iterations":[
			{"type":"message","model":"small","input_tokens":2000,"output_tokens":0},{"type":"fallback_message","model":"` + model + `","input_tokens":4000,"output_tokens":400}]}}`
	}
	for _, c := range []struct {
		answer, reason string
		cost           uint64
		items          int
		held           bool
	}{
		{advised("large"), "small, large", 32_400_000, 2, false},
		{advised("unlisted"), `"unlisted", which has no price`, 0, 0, true},
		{fallback("large"), "large", 30_000_000, 0, false},
		{fallback("unlisted"), "has no price", 0, 0, true},
		{`{"stop_reason":"refusal","stop_details":{"category":"cyber"},"usage":{"input_tokens":9,"output_tokens":0}}`, "does not bill", 0, 0, false},
	} {
		answer = c.answer
		w := h.call("/v1/messages", `{"model":"small","max_tokens":200,"messages":[],"tools":[{"type":"advisor_20260301","model":"large"}]}`, "Creto-Session", "s1")
		if len(h.settled) != 1 {
			t.Fatalf("got %d settlements and %s, want one", len(h.settled), w.Body)
		}
		s := h.settled[0]
		if s.Cost != c.cost || len(s.Items) != c.items || s.Unresolved != c.held || !strings.Contains(s.Reason, c.reason) {
			t.Errorf("got %+v, want %+v", s, c)
		}
		if len(s.Items) == 2 && (s.Items[1].Cost != 30_000_000 || s.Items[1].Dims[kind.DimModel] != "large" || s.Items[1].Dims[kind.DimSession] != "s1") {
			t.Errorf("got %+v, want the advisor's model and cost, and the session", s.Items[1])
		}
	}
}

// The caller uses another name, so only the deployment shows that the model is one of OpenAI's.
func TestConverseStreamChargesCacheOnce(t *testing.T) {
	h := newHarness(t, `deployments: [{name: team, ENDPOINT, apis: [converse], model: us.openai.gpt-9}]`, []string{"small"}, func(w http.ResponseWriter, _ *http.Request) {
		for _, m := range [][2]string{
			{"messageStop", `{"stopReason":"end_turn"}`},
			{"metadata", `{"usage":{"inputTokens":10010,"cacheReadInputTokens":10000,"outputTokens":50,"totalTokens":20060}}`},
		} {
			_ = eventstream.Write(w, eventstream.Message{Type: eventstream.Event, Name: m[0], Payload: []byte(m[1])})
		}
	})
	h.useItemPrices()
	w := h.call("/model/team/converse-stream", `{"messages":[]}`)
	if len(h.settled) != 1 || h.settled[0].Cost != 1_210_000 {
		t.Errorf("got %+v and %q, want a cost of 0.00121", h.settled, w.Body)
	}
}
