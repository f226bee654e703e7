package egress

import (
	"fmt"
	"net/http"
	"strconv"

	"github.com/creto-systems/creto/sandbox/kind"
)

// Names of the built-in rules, which flows list in place of policies. No policy ID has a colon.
const (
	ruleInference       = "builtin:inference"
	ruleNetwork         = "builtin:network"
	ruleHostName        = "builtin:host-name"
	rulePrivateAddress  = "builtin:private-address"
	ruleServerName      = "builtin:server-name"
	ruleECH             = "builtin:ech"
	ruleHostHeader      = "builtin:host-header"
	ruleNotHTTP         = "builtin:not-http"
	ruleMethod          = "builtin:method"
	rulePath            = "builtin:path"
	ruleLimit           = "builtin:limit"
	ruleSecretScope     = "builtin:secret-scope"
	ruleSecretExpired   = "builtin:secret-expired"
	ruleSecretPlaintext = "builtin:secret-plaintext"
	ruleRun             = "builtin:run"
	ruleRunToken        = "builtin:run-token"
	rulePush            = "builtin:push"
	ruleUnrecorded      = "builtin:unrecorded"
	ruleStopped         = "builtin:stopped"
)

// A refusal says why a connection or request does not reach its host.
type refusal struct {
	status   int
	message  string
	outcome  string   // empty for a failure, which is not a decision
	rules    []string // that decided
	approval uint64   // the approval request, if there is one
}

func (r *refusal) Error() string { return r.message }

func deny(rule, format string, args ...any) *refusal {
	return &refusal{status: http.StatusForbidden, message: fmt.Sprintf(format, args...), outcome: kind.FlowDenied, rules: []string{rule}}
}

func failure(status int, format string, args ...any) *refusal {
	return &refusal{status: status, message: fmt.Sprintf(format, args...)}
}

func (r *refusal) write(w http.ResponseWriter) {
	outcome := r.outcome
	if outcome == "" {
		outcome = "failed"
	}
	w.Header().Set("Creto-Egress", outcome)
	if r.approval != 0 {
		w.Header().Set("Creto-Approval-Request", strconv.FormatUint(r.approval, 10))
	}
	http.Error(w, "creto egress: "+r.message, r.status)
}
