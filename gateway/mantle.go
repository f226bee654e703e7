package gateway

import (
	"context"
	"fmt"
	"net/http"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/wire"
)

// countOnMantle repeats a token count that Bedrock's CountTokens refused for its model. If that
// fails too, it returns the refusal: a missing permission for Mantle must not look like an outage.
func (t target) countOnMantle(ctx context.Context, x *exchange, cred cloudauth.Credential, body []byte, refusal *http.Response) *http.Response {
	call := platform.Call{From: x.route, Model: t.upstreamModel(), Header: t.upstreamHeader(x, wire.CountTokens), Body: body}
	if !platform.IsBedrockID(call.Model) { // an application inference profile
		call.Model = t.model
	}
	address, body, ok := t.host().MantleCount(call)
	if !ok {
		return refusal
	}
	var resp *http.Response
	req, err := t.authorizedRequest(ctx, wire.CountTokens, cred, address, call.Header, body)
	if err == nil {
		resp, err = t.transport.RoundTrip(req)
	}
	switch {
	case err != nil:
		platform.ExplainMantle(refusal, "cannot be reached ("+networkCause(err)+")")
	case resp.StatusCode != http.StatusOK:
		resp.Body.Close()
		platform.ExplainMantle(refusal, fmt.Sprintf("answered with status %d", resp.StatusCode))
	default:
		refusal.Body.Close()
		return resp
	}
	return refusal
}
