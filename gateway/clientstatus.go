package gateway

import (
	"net/http"
	"strings"
	"time"

	"github.com/creto-systems/creto/gateway/wire"
)

func isClaudeCode(userAgent string) bool {
	return strings.HasPrefix(userAgent, "claude-cli/") || strings.HasPrefix(userAgent, "claude-code/")
}

// isCodex matches the terminal, exec, editor and desktop forms of Codex.
func isCodex(userAgent string) bool { return strings.HasPrefix(strings.ToLower(userAgent), "codex") }

// isCopilot matches the name that `creto run` gives Copilot CLI, which has none of its own.
func isCopilot(userAgent string) bool { return strings.HasPrefix(userAgent, "copilot-cli/") }

// stopsAgents has the codes of the refusals that a coding agent should show instead of repeating the
// call. invalid_api_key is not among them, because its status makes a client renew its token.
var stopsAgents = map[string]bool{
	"budget_exceeded": true, "quota_exceeded": true, "model_not_priced": true, "model_not_found": true,
	"unbounded_request": true, "unsupported_option": true, "estimates_disabled": true,
	"guardrail_blocked": true, "guardrail_required": true, "tool_call_unchecked": true,
	"policy_denied": true, "permission_denied": true, "kill_switch": true,
	"no_deployment": true, "upstream_error": true,
}

// forClient returns e with the status that makes a coding agent stop and show the message. Gemini CLI
// needs no change.
func forClient(e *wire.Error, userAgent string) *wire.Error {
	if e.Retry || !stopsAgents[e.Code] {
		return e
	}
	stop := *e
	switch {
	case isClaudeCode(userAgent):
		stop.Status = claudeCodeStatus(e)
	case isCodex(userAgent) && e.Status != http.StatusNotFound: // it retries after every other status
		stop.Status = http.StatusBadRequest
	case isCopilot(userAgent): // it reports a 403 as a failed login
		stop.Status = http.StatusBadRequest
	case strings.HasPrefix(userAgent, "opencode/"):
		if e.Status == http.StatusNotFound || e.Status >= http.StatusInternalServerError {
			stop.Status = http.StatusBadRequest
		}
		// With any status, it retries five times if the text has digits such as 429 or 500, as an
		// amount can. That takes a minute unless the response names a delay.
		stop.RetryAfter = time.Second
	}
	return &stop
}

// claudeCodeStatus avoids 403, which Claude Code can take for a failed login and retry for minutes.
// After a 400 or 404, it quickly tries older models, and after a 400 also a simpler request.
func claudeCodeStatus(e *wire.Error) int {
	switch {
	case e.Code == "policy_denied": // a team may be allowed only an older model than the default
		return http.StatusBadRequest
	case e.Status == http.StatusBadRequest, e.Status == http.StatusForbidden:
		return http.StatusPaymentRequired
	}
	return e.Status // a 404 lets it find a model that is served, and it does not retry the rest
}
