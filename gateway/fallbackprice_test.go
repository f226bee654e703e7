package gateway

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/pricebook/litellm"
	"github.com/creto-systems/creto/gateway/telemetry"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

func fallbackPriceBook(t *testing.T) *book {
	t.Helper()
	var entries []string
	for name, unit := range map[string]int{
		"claude-opus-5-5": 40, "claude-sonnet-5": 20, "vertex_ai/claude-opus-5-5": 41, "openrouter/claude-haiku-5": 1,
		"us.anthropic.claude-opus-5-5": 44, "bedrock/us-gov-west-1/anthropic.claude-opus-5-5": 48,
		"azure/gpt-6-sol": 20, "azure/eu/gpt-6-sol": 22, "gemini/gemini-3-pro": 12,
	} {
		entries = append(entries, fmt.Sprintf(`%q: {"input_cost_per_token": %de-9, "output_cost_per_token": 0}`, name, unit))
	}
	prices, _, err := litellm.Convert([]byte("{"+strings.Join(entries, ",")+"}"), "list", time.Unix(0, 0))
	if err == nil {
		err = litellm.AddFallbackPrices(prices)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &book{Book: prices, rates: map[string]rates{}}
}

func TestFallbackPriceOnEachPlatform(t *testing.T) {
	for _, c := range []struct {
		location, model, served string
		unit                    uint64 // billionths per input token; 0 if the call is refused
		entry                   string // that the log says to add; empty for a listed model
	}{
		{"", "claude-opus-5-6", "claude-opus-5-6-20270101", 80, "claude-opus-5-6"},
		{"", "claude-opus-5-5", "claude-opus-5-6", 40, ""},
		{"", "claude-haiku-6", "", 0, ""},
		{"bedrock us-east-1", "us.anthropic.claude-opus-5-6", "claude-opus-5-6", 88, "us.anthropic.claude-opus-5-6"},
		{"bedrock us-gov-west-1", "anthropic.claude-opus-5-6", "", 96, "bedrock/us-gov-west-1/anthropic.claude-opus-5-6"},
		{"bedrock eu-west-1", "eu.anthropic.claude-opus-5-6", "", 0, ""},
		{"vertex global", "claude-opus-5-6", "", 82, "vertex_ai/claude-opus-5-6"},
		{"vertex global", "claude-sonnet-6", "", 0, ""}, // only Anthropic has this family
		{"gemini", "gemini-4-pro", "", 24, "gemini/gemini-4-pro"},
		{"azure", "gpt-6.1-sol", "gpt-6.1-sol-2027-01-01", 40, "azure/gpt-6.1-sol"},
		{"azure eu data_zone", "gpt-6.1-sol", "", 44, "azure/eu/gpt-6.1-sol"},
		{"azure us data_zone", "gpt-6.1-sol", "", 0, ""},
	} {
		t.Run(c.location+" "+c.model, func(t *testing.T) {
			b, to := fallbackPriceBook(t), pricedTarget(t, c.location, c.model, "")
			q, refused := quoteText(t, b, to, wire.Chat)
			if refused != nil || c.unit == 0 {
				if c.unit > 0 || refused == nil || refused.Code != "model_not_priced" {
					t.Fatalf("got the refusal %v, want the unit price %d", refused, c.unit)
				}
				return
			}
			if got, want := q.reservation.Estimated, c.entry != ""; got != want {
				t.Errorf("got estimated %t, want %t", got, want)
			}
			u, err := b.bill(to, genai.Call{Model: c.served, Tokens: genai.Tokens{Input: 1}})
			if err != nil || u.cost != c.unit || u.dims[kind.DimModel] != c.model {
				t.Errorf("got %+v, %v, want the cost %d for the requested model", u, err, c.unit)
			}

			metrics, err := telemetry.New(t.Context(), "")
			if err != nil {
				t.Fatal(err)
			}
			var log bytes.Buffer
			g := &Gateway{log: slog.New(slog.NewTextHandler(&log, nil)), telemetry: metrics, books: new(books)}
			g.books.current.Store(b)
			g.noteFallbackPrice(b, q.fallbackPrice)
			g.noteFallbackPrice(b, q.fallbackPrice)
			want := min(len(c.entry), 1)
			if text := log.String(); strings.Count(text, "\n") != want || strings.Count(text, "add-model "+c.entry+" --from") != want {
				t.Errorf("got the log %q, want %d lines that add %q", text, want, c.entry)
			}
			page := httptest.NewRecorder()
			metrics.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/metrics", nil))
			if line := fmt.Sprintf("fallback_price_calls_total %d\n", 2*want); !strings.Contains(page.Body.String(), line) {
				t.Errorf("the metrics lack %q", line)
			}
		})
	}
}

func TestAdvisorAtFallbackPrice(t *testing.T) {
	h := newHarness(t, `deployments: [{name: a, ENDPOINT, model: claude-sonnet-5, allowance: "1"}]`, []string{"unused"},
		answerWith(`{"usage":{"input_tokens":10,"output_tokens":1,"iterations":[{"type":"message","input_tokens":10,"output_tokens":1},
			{"type":"advisor_message","model":"claude-opus-5-6","input_tokens":100,"output_tokens":1}]}}`))
	b := h.books.current.Load()
	b.Book = fallbackPriceBook(t).Book
	var log bytes.Buffer
	h.log = slog.New(slog.NewTextHandler(&log, nil))
	for range 2 {
		w := h.call("/v1/messages", `{"model":"a","max_tokens":9,"messages":[],"tools":[{"type":"advisor_20260301","model":"claude-opus-5-6"}]}`)
		if len(h.settled) != 1 || len(h.settled[0].Items) != 2 {
			t.Fatalf("got %+v and %s, want one settlement with two items", h.settled, w.Body)
		}
	}
	s := h.settled[0]
	if s.Cost != 10*20+100*80 || !strings.Contains(s.Reason, "claude-opus-5-6 (estimated price)") {
		t.Errorf("got %+v, want the advisor at twice the price of claude-opus-5-5", s)
	}
	if c, err := b.Find(kind.TokensInput, s.Items[1].Dims); err != nil || !price.IsEstimate(c.ID) {
		t.Errorf("got the charge %+v, %v, want one that invoices refuse", c, err)
	}
	if n := strings.Count(log.String(), "add-model claude-opus-5-6"); n != 1 {
		t.Errorf("got the log %q, want one warning", &log)
	}
}
