package gateway

import (
	"strings"
	"testing"
	"time"
)

// TestAgentRefusals in test/clients checks these statuses with the real clients.
func TestStatusForClient(t *testing.T) {
	for _, c := range []struct {
		codes                           string
		retry                           bool
		status, claude, codex, opencode int
	}{
		{"budget_exceeded quota_exceeded model_not_priced unbounded_request", false, 400, 402, 400, 400},
		{"unsupported_option guardrail_blocked guardrail_required", false, 400, 402, 400, 400},
		{"estimates_disabled tool_call_unchecked permission_denied kill_switch", false, 403, 402, 400, 403},
		{"policy_denied", false, 403, 400, 400, 403},
		{"model_not_found", false, 404, 404, 404, 400},
		{"upstream_error", false, 502, 502, 400, 400},
		{"no_deployment", false, 503, 503, 400, 400},
		{"upstream_error", true, 502, 502, 502, 502},
		{"no_deployment", true, 503, 503, 503, 503},
		{"invalid_request", false, 400, 400, 400, 400},
		{"invalid_api_key", false, 401, 401, 401, 401},
		{"websocket_unsupported", false, 426, 426, 426, 426},
	} {
		for userAgent, want := range map[string]int{
			"claude-cli/2.1.358 (external, sdk-cli)":       c.claude,
			"claude-code/2.1.358":                          c.claude,
			"codex_exec/0.177.3 (Debian 12.0.0; x86_64)":   c.codex,
			"Codex Desktop/0.177.3":                        c.codex,
			"opencode/1.19.5 ai-sdk/provider-utils/4.0.46": c.opencode,
			"GeminiCLI-tui/0.72.0":                         c.status,
			"Anthropic/Python 2.25.0":                      c.status,
			"":                                             c.status,
		} {
			for code := range strings.FieldsSeq(c.codes) {
				e := permanent(c.status, code, "No.")
				e.Retry = c.retry
				if got := forClient(e, userAgent); got.Status != want || got.Error() != e.Error() || got.Retry != c.retry {
					t.Errorf("%s for %q: got %+v, want status %d", code, userAgent, *got, want)
				}
				if e.Status != c.status {
					t.Errorf("%s for %q: the original error changed", code, userAgent)
				}
			}
		}
	}
}

func TestRefusalDelayForClient(t *testing.T) {
	e := permanent(400, "budget_exceeded", "The budget is 500 USD.")
	for userAgent, want := range map[string]time.Duration{"opencode/1.19.5": time.Second, "OpenAI/JS 6.49.0": 0} {
		if got := forClient(e, userAgent).RetryAfter; got != want {
			t.Errorf("%s: got a delay of %s, want %s", userAgent, got, want)
		}
	}
}
