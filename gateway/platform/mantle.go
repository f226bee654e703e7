package platform

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/lazy/regexp"
)

var publicRuntime = regexp.MustCompile(`^bedrock-runtime\.([a-z0-9-]+)\.amazonaws\.com$`)

// RefusesCount reports whether Bedrock's CountTokens does not serve the model of a Messages request.
// The response stays readable.
func (e Endpoint) RefusesCount(api wire.API, resp *http.Response) (refuses bool) {
	if e.Platform == Bedrock && api == wire.CountTokens && resp.StatusCode == http.StatusBadRequest {
		rewrite(resp, func(body []byte) []byte {
			refuses = bytes.Contains(body, []byte("support counting tokens"))
			return body
		})
	}
	return refuses
}

// MantleCount returns the address and body of a token count on Bedrock's Mantle endpoint, and changes
// c.Header. It reports false unless c.Model names a Claude model.
//
// A private endpoint or a proxy keeps its host, so that the prompt takes no other network path.
func (e Endpoint) MantleCount(c Call) (address string, body []byte, ok bool) {
	names := AnthropicNames(c.Model)
	o, ok := parseObject(c.Body)
	if !ok || names == nil {
		return "", nil, false
	}
	o.set("model", marshal("anthropic."+names[len(names)-1]))
	if flags := e.takeFlags(c, &o); len(flags) > 0 {
		c.Header.Set("Anthropic-Beta", strings.Join(flags, ","))
	}
	host := publicRuntime.ReplaceAllString(e.Base.Host, "bedrock-mantle.$1.api.aws")
	return e.Base.Scheme + "://" + host + versionSuffix.ReplaceAllString(e.Base.EscapedPath(), "") + "/anthropic/v1/messages/count_tokens", o.encode(), true
}

// ExplainMantle adds to CountTokens' refusal why Mantle did not count either.
func ExplainMantle(refusal *http.Response, cause string) {
	rewrite(refusal, func(body []byte) []byte {
		o, _ := parseObject(body)
		return messagesError("invalid_request_error", fmt.Sprintf(
			"%s Bedrock's Mantle endpoint %s. The gateway needs access to it and the IAM action bedrock-mantle:CountTokens.", errorMessage(o), cause))
	})
}
