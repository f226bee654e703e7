package gateway

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"slices"
	"sync/atomic"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/gateway/platform"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/internal/outproxy"
	"github.com/creto-systems/creto/internal/redact"
)

// upstreamModel returns the provider's name for the target's model.
func (t target) upstreamModel() string { return cmp.Or(t.UpstreamModel, t.model) }

// host returns the deployment's platform and its place there.
func (d *deployment) host() platform.Endpoint {
	return platform.Endpoint{Platform: platform.Name(d.Platform), Base: d.base, Project: d.Project, Region: d.Region, BetaFlags: d.BetaFlags}
}

// responseSource describes a response of the target to package wire.
func (t target) responseSource(resp *http.Response) wire.Source {
	return wire.Source{Header: resp.Header, Models: []string{t.model, t.UpstreamModel}, Guardrail: t.Guardrail.HasBedrock()}
}

// post sends a plain body in the target's envelope, and returns a plain response. It follows no
// redirect. If it fails, connected reports whether the provider may have received the request.
func (t target) post(ctx context.Context, x *exchange, api wire.API, cred cloudauth.Credential, body []byte) (resp *http.Response, connected bool, err error) {
	// The transport takes another connection only if the server did not process the request.
	var hasConn atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { hasConn.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { hasConn.Store(true) },
	})
	req, err := t.newRequest(ctx, x, api, cred, body)
	if err != nil {
		return nil, false, err
	}
	if resp, err = t.transport.RoundTrip(req); err != nil {
		return nil, hasConn.Load() && !errors.As(err, new(*outproxy.Error)), err
	}
	if resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden {
		cred.Invalidate()
	}
	t.host().UnwrapResponse(api, resp)
	if t.host().RefusesCount(api, resp) {
		resp = t.countOnMantle(ctx, x, cred, body, resp)
	}
	return resp, true, nil
}

// newRequest returns a request that is authorized and must not change any more.
func (t target) newRequest(ctx context.Context, x *exchange, api wire.API, cred cloudauth.Credential, body []byte) (_ *http.Request, err error) {
	header := t.upstreamHeader(x, api)
	var address string
	switch host := t.host(); {
	case host.Wraps(api):
		call := platform.Call{From: x.route, API: api, Model: t.upstreamModel(), Stream: x.request.Stream && !api.Counts(), Header: header, Body: body}
		if t.SendCallID && x.callID != 0 {
			if call.Body, err = host.WithCallID(call, x.callID); err != nil {
				return nil, err
			}
		}
		if c := t.Guardrail; c.HasBedrock() {
			if call.Body, err = platform.WithGuardrail(call, c.BedrockID, c.BedrockVersion); err != nil {
				return nil, err
			}
		}
		if body, err = host.WrapRequest(call); err != nil {
			return nil, err
		}
		address = host.URL(call)
	case api == x.api:
		address = t.endpoint(api, host.Query(x.r.URL.Query(), x.azureClient()))
	default: // the gateway's own token count
		address = t.endpoint(api, nil)
	}
	req, err := t.authorizedRequest(ctx, api, cred, address, header, body)
	if err == nil {
		x.buffers.protect(req, body)
	}
	return req, err
}

// upstreamHeader returns the header of a request to the target, without its envelope and credential.
func (t target) upstreamHeader(x *exchange, api wire.API) http.Header {
	header := requestHeader(api, x.r.Header)
	t.addTierHeaders(header, x, api)
	t.host().RemoveFlags(header)
	header.Set("Content-Type", "application/json")
	header.Set("User-Agent", "creto")
	for name, value := range api.Vendor().DefaultHeaders {
		header.Set(name, cmp.Or(x.r.Header.Get(name), value))
	}
	return header
}

func (t target) authorizedRequest(ctx context.Context, api wire.API, cred cloudauth.Credential, address string, header http.Header, body []byte) (*http.Request, error) {
	ctx = redact.With(ctx, slices.Concat(cred.Secrets(), t.urlKeys)...)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return nil, redact.WithoutURL(err)
	}
	req.Header = header
	return req, cred.Authorize(req, body, cmp.Or(t.KeyHeader, api.Vendor().KeyHeader))
}
