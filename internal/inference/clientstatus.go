package inference

import (
	"net/http"
	"strings"

	"github.com/creto-systems/creto/internal/inference/wire"
)

func isClaudeCode(userAgent string) bool {
	return strings.HasPrefix(userAgent, "claude-cli/") || strings.HasPrefix(userAgent, "claude-code/")
}

// isCodex matches the terminal, exec, editor and desktop forms of Codex.
func isCodex(userAgent string) bool { return strings.HasPrefix(strings.ToLower(userAgent), "codex") }

// stopsAgents has the codes of the refusals that neither a retry nor a change by the client should
// get around. invalid_api_key is not among them, because its status makes a client renew its token.
var stopsAgents = map[string]bool{
	"budget_exceeded": true, "quota_exceeded": true, "model_not_priced": true, "model_not_found": true,
	"unbounded_request": true, "unsupported_option": true, "estimates_disabled": true,
	"guardrail_blocked": true, "guardrail_required": true, "tool_call_unchecked": true,
	"policy_denied": true, "permission_denied": true, "kill_switch": true,
	"no_deployment": true, "upstream_error": true,
}

// forClient returns e with the status that makes a coding agent stop and show the message.
func forClient(e *wire.Error, userAgent string) *wire.Error {
	if e.Retry || !stopsAgents[e.Code] {
		return e
	}
	stop := *e
	switch {
	case isClaudeCode(userAgent) && (e.Status == http.StatusBadRequest || e.Status == http.StatusForbidden):
		// After a 400, it retries without its reasoning or with another model. After a 403, it
		// reports a failed login and retries for minutes.
		stop.Status = http.StatusPaymentRequired
	case isCodex(userAgent): // it retries after every other status
		stop.Status = http.StatusBadRequest
	}
	return &stop
}
