package gateway

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
)

// Header names are in lower case. One that ends with a hyphen is a prefix.
var (
	conversationHeaders = []string{"session-id", "session_id", "thread-id", "conversation_id", "x-session-id", "x-session-affinity", "x-client-request-id"}

	// withheldWords mark headers that carry a credential or choose who pays.
	withheldWords = []string{
		"auth", "key", "token", "secret", "cookie", "credential", "attestation",
		"org", "project", "workspace", "account", "tenant", "profile", "billing",
	}
	// choiceWords mark headers and query parameters that can change the price or where a call runs.
	choiceWords = []string{"model", "routing", "tier", "priority", "speed", "fast", "region", "geo", "residency", "fedramp"}

	responseHeaders = []string{
		"content-type", "request-id", "x-request-id", "apim-request-id", "retry-after", "retry-after-ms", "x-should-retry",
		"x-codex-turn-state", "x-reasoning-included", "openai-model", "x-openai-model", "x-ratelimit-", "anthropic-ratelimit-",
		"x-amzn-requestid", "x-amzn-errortype", "x-amzn-bedrock-content-type", "x-amzn-bedrock-invocation-latency",
		"x-amzn-bedrock-input-token-count", "x-amzn-bedrock-output-token-count", "x-amzn-bedrock-service-tier",
		"x-amzn-bedrock-cache-read-input-token-count", "x-amzn-bedrock-cache-write-input-token-count",
	}

	// queryParameters select a version of the protocol. Proxies also take keys and models from the query.
	queryParameters = []string{"beta", "api-version", "client_version"}
)

func listsHeader(list []string, name string) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		return name == entry || strings.HasSuffix(entry, "-") && strings.HasPrefix(name, entry)
	})
}

func containsAny(name string, words []string) bool {
	return slices.ContainsFunc(words, func(word string) bool { return strings.Contains(name, word) })
}

// requestHeader returns the caller's headers that the provider may see.
func requestHeader(api wire.API, caller http.Header) http.Header {
	protocol, out := api.Vendor().Headers, http.Header{}
	for name, values := range caller {
		lower := strings.ToLower(name)
		if (listsHeader(protocol, lower) || listsHeader(conversationHeaders, lower)) &&
			!containsAny(lower, withheldWords) && !containsAny(lower, choiceWords) {
			out[name] = values
		}
	}
	return out
}

// copyResponseHeader copies the provider's headers that the caller may see. None names the account.
func copyResponseHeader(caller, provider http.Header) {
	for name, values := range provider {
		if listsHeader(responseHeaders, strings.ToLower(name)) {
			caller[name] = values
		}
	}
}

// endpoint returns the URL of an API. The deployment's own query parameters override the caller's.
func (d *deployment) endpoint(api wire.API, caller url.Values) string {
	u := d.base.JoinPath(api.Path())
	for _, name := range queryParameters {
		if caller.Has(name) && !d.base.Query().Has(name) {
			u.RawQuery = strings.TrimPrefix(u.RawQuery+"&"+name+"="+url.QueryEscape(caller.Get(name)), "&")
		}
	}
	return u.String()
}
