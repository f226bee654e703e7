package wire

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// OwnError reports whether a response is the provider's own error in the format of its API, which
// means that the provider has ended the call.
func OwnError(status int, body []byte) bool {
	root := trim(body)
	modelHasRun := status == http.StatusFailedDependency // Bedrock's ModelErrorException
	if status < 400 || relayed(status) || modelHasRun || !wellFormed(root) {
		return false
	}
	for first := range root.elements() { // Gemini wraps its error in an array
		root = first
		break
	}
	if u := root.get("usage"); !u.empty() && !allZero(u) {
		return false
	}
	if root.get("object").text() == "error" { // vLLM and SGLang
		return ownError(root)
	}
	return ownError(root.get("error"))
}

// relayed reports whether a proxy can send a status while the provider works on. The last one is
// Cloudflare's timeout.
func relayed(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusBadGateway || status == http.StatusGatewayTimeout || status == 524
}

// ownError reads an error object. Proxies also report timeouts and lost connections in that format.
func ownError(e value) bool {
	if e.get("message").kind() != '"' && e.get("type").kind() != '"' {
		return false
	}
	for _, name := range []string{"type", "code", "status"} {
		text := strings.ToLower(strings.Trim(string(e.get(name)), `"`))
		if status, _ := strconv.Atoi(text); relayed(status) || containsAny(text, "timeout", "deadline", "connection", "gateway") {
			return false
		}
	}
	return !containsAny(strings.ToLower(e.get("message").text()), "timeout", "timed out", "connectionerror")
}

func containsAny(text string, words ...string) bool {
	for _, w := range words {
		if strings.Contains(text, w) {
			return true
		}
	}
	return false
}

// fail notes an error in a response that has a successful status.
func (o *observer) fail(e value) {
	if !e.empty() {
		o.failed, o.doubtful = true, o.doubtful || !ownError(e)
		if RefusesAccount(e.get("message").text()) || IsAccountCode(e.get("code").text()) || IsAccountCode(e.get("type").text()) {
			o.providerFault = FaultAccount
		}
		o.providerFault = cmp.Or(o.providerFault, providerFault(e))
	}
}

// FaultAccount is the [Result.ProviderFault] of a refused account.
const FaultAccount = "the account is refused, as it is without credit or at a limit"

// providerFaults are parts of an error's type or code.
var providerFaults = []string{
	"api_error", "billing", "capacity", "exhausted", "insufficient_quota", "internal", "modelstreamerror",
	"overloaded", "rate_limit", "server_error", "throttling", "timeout", "too_many_requests", "unavailable",
}

// providerFault names an error that blames the provider or the account. It returns "" for any other,
// which can be the request's, so that another deployment would refuse it too.
func providerFault(e value) string {
	for _, name := range []string{"type", "code", "status"} {
		text := strings.ToLower(strings.Trim(string(e.get(name)), `"`))
		if status, _ := strconv.Atoi(text); status >= http.StatusInternalServerError || status == http.StatusTooManyRequests {
			return "code " + strconv.Itoa(status)
		}
		if i := slices.IndexFunc(providerFaults, func(part string) bool { return strings.Contains(text, part) }); i >= 0 {
			return providerFaults[i]
		}
	}
	return ""
}

// accountErrors start the messages, in lower case, with which providers refuse an account as if the
// request were invalid. An error can quote the request, but not at its start.
var accountErrors = []string{
	// Anthropic.
	"you have reached your specified", "your credit balance is too low", "this organization has been disabled",
	"access to anthropic models is not allowed",
	// Bedrock.
	"operation not allowed", "access to bedrock models is not allowed",
	// OpenAI.
	"your organization must be verified",
}

// RefusesAccount reports whether an error's message blames the deployment's account.
func RefusesAccount(message string) bool {
	message = strings.ToLower(message)
	return slices.ContainsFunc(accountErrors, func(start string) bool { return strings.HasPrefix(message, start) })
}

// IsAccountCode reports whether an error's code or type means that the account has no credit, is at
// a spending limit or is restricted. The codes are OpenAI's and Groq's.
func IsAccountCode(code string) bool {
	return strings.HasPrefix(code, "billing_") || strings.HasSuffix(code, "_spend_limit_exceeded") ||
		slices.Contains([]string{"credit_balance_exhausted", "insufficient_quota", "organization_restricted", "organization_usage_limit_exceeded"}, code)
}

// describeFailure fills in what is known about a call without final usage.
func (o *observer) describeFailure(res *Result) {
	if o.problem != "" {
		return
	}
	res.Stopped = o.failed && !o.doubtful && !o.output
	if o.usage == nil || allZero(o.usage) {
		res.Rejected = res.Stopped
	} else if o.request.API.descriptor().earlyUsage {
		res.Partial, _ = o.call()
	}
}
