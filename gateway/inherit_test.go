package gateway

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// failingMain answers for every deployment but one on Bedrock, or whose key header is X-Down.
func failingMain(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Down") != "" || strings.HasSuffix(r.URL.Path, "/invoke") {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	serveClaude(false)(w, r)
}

func TestBlockedPromptReachesNoFallback(t *testing.T) {
	url, _ := startGuardrail(t)
	const main = "{name: main, ENDPOINT, key_header: X-Down, guardrail: {name: dlp, url: 'SERVICE'}"
	for name, c := range map[string]struct{ settings, models string }{
		"without a model": {"deployments: [" + main + "}, {name: spare, ENDPOINT}]", "m"},
		"of one model":    {"deployments: [" + main + ", model: m}, {name: spare, ENDPOINT, model: m}]", "m spare"},
		"in an alias": {"deployments: [{name: spare, ENDPOINT, model: n}, " + main + ", model: m}]\n" +
			"aliases: [{name: both, deployments: [{name: main}, {name: spare}]}]", "both spare n"},
		"with weights": {"deployments: [{name: spare, ENDPOINT, model: n}, " + main + ", model: m}]\n" +
			"aliases: [{name: both, deployments: [{name: spare, weight: 1}, {name: main, weight: 1}]}]", "both"},
		"after a refusal by policy": {"deployments: [" + main + ", region: far}, {name: spare, ENDPOINT}]", "m"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHarness(t, strings.ReplaceAll(c.settings, "SERVICE", url), []string{"m", "n"}, failingMain)
			h.deniedRegion = "far"
			for model := range strings.FieldsSeq(c.models) {
				for i := range breakerFailures + 1 { // then the fallback is tried first
					w := h.call("/messages", userMessage(model, fmt.Sprint("Hi ", i)))
					if w.Header().Get("Creto-Deployment") != "spare" || h.settled[len(h.settled)-1].Dims["guardrail"] != "dlp:passed" {
						t.Fatalf("%s: got %d %v, want a checked call to the fallback", model, w.Code, w.Header())
					}
					if w = h.call("/messages", userMessage(model, testCard)); !strings.Contains(w.Body.String(), "guardrail_blocked") || len(h.received) > 0 {
						t.Fatalf("%s: got %d %s and %v at the provider, want a block", model, w.Code, w.Body, h.received)
					}
				}
			}
		})
	}
}

func TestOnlyFallbacksInheritAGuardrail(t *testing.T) {
	url, asked := startGuardrail(t)
	h := newHarness(t, `deployments:
  - {name: local, ENDPOINT, model: m}
  - {name: cloud, ENDPOINT, model: m, guardrail: {url: '`+url+`'}}
  - {name: other, ENDPOINT, model: n}`, []string{"m", "n"}, serveClaude(false))
	for _, model := range []string{"m", "n"} {
		if w := h.call("/messages", userMessage(model, testCard)); w.Code != http.StatusOK || len(asked) > 0 {
			t.Errorf("%s: got %d %s after %d checks, want an answer without any", model, w.Code, w.Body, len(asked))
		}
	}
}

func TestFallbackOfABedrockGuardrailNeedsItsOwn(t *testing.T) {
	url, _ := startGuardrail(t)
	const main = "{name: main, ENDPOINT, platform: bedrock, region: us-east-1, model: m, guardrail: {bedrock_id: abc, bedrock_version: 2}}"
	for own, want := range map[string]int{"": http.StatusServiceUnavailable, ", guardrail: {url: '" + url + "'}": http.StatusOK} {
		h := newHarness(t, "deployments: ["+main+", {name: spare, ENDPOINT, model: m"+own+"}]", []string{"m"}, failingMain)
		if w := h.call("/messages", userMessage("m", "Hi")); w.Code != want {
			t.Errorf("%q: got %d %s, want %d", own, w.Code, w.Body, want)
		}
		h.call("/messages/count_tokens", userMessage("m", "Hi")) // which Bedrock cannot guard
		if sent := len(h.received) > 0; sent != (own != "") {
			t.Errorf("%q: got %v at the provider", own, h.received)
		}
	}
}
